package callers

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"slices"
	"strings"
	"sync"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/internal/pattern"
	"github.com/stint-limiter/stint/transport/policy/internal/request"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
	"go.yaml.in/yaml/v4"
)

// This file writes the key of a caller, in the form that package caller has. Hashes have no quotes.
// They stand for secrets, and for values over MaxPart bytes. The client's address is only in `ip`,
// a name that no attribute can have.

// bytes of a value in clear; a longer one is probably a token that is not marked secret, or an
// attack
const MaxPart = 128

// appendPart appends one pair. value must not be a part of dst. A hashed value needs no quotes.
func appendPart(dst []byte, name string, value []byte, asIs bool) []byte {
	return caller.AppendValue(append(append(dst, name...), '='), value, asIs)
}

// shorten replaces dst[from:], a key that is too long, by its hash. That happens with eight
// attributes full of control characters. A hash without a name in front of it equals no other key.
func (h *secretHash) shorten(dst []byte, from int) []byte {
	if len(dst)-from <= transport.MaxKey {
		return dst
	}
	end := len(dst)
	dst = h.append(dst, from)
	copy(dst[from:], dst[end:])
	return dst[:from+hashedLen]
}

// Keys reads a list such as `[user+seller, user, ip]`. The first key counts whose parts are all
// present.
func (d *Reader) Keys(n *yaml.Node) (keys []Key, at []*yaml.Node) {
	at = []*yaml.Node{}
	for item, s := range d.Texts(n, "key", "key: [ip], or key: everyone for one counter shared by all callers") {
		var k Key
		pos, ok := 0, true
		for part := range strings.SplitSeq(s, "+") {
			word := strings.TrimSpace(part)
			begin := pos + strings.Index(part, word)
			pos += len(part) + 1
			a, found := d.attribute(word)
			switch {
			case word == "":
				ok = d.Fault(item, "key: ", yamlfile.Fault{At: begin, N: 1, Msg: "missing attribute next to +"})
			case !found && s == Everyone:
				d.Callers.hasEveryoneKey = true
			case !found:
				ok = d.Fault(item, "key: ", yamlfile.Fault{At: begin, N: len(word), Msg: "unknown attribute " + yamlfile.Quote(word), Hint: d.unknownAttributeHint("key", word)})
			case slices.Contains(k, a):
				ok = d.Fault(item, "key: ", yamlfile.Fault{At: begin, N: len(word), Msg: yamlfile.Quote(word) + " appears twice in this key"})
			default:
				k = append(k, a)
			}
		}
		if !ok {
			continue
		}
		for i, before := range keys {
			if Subset(before, k) {
				d.At(yamlfile.Warning, item, "put the longer key first", "key %s is never used: %s comes first and is always present when it is", yamlfile.Quote(s), yamlfile.Quote(d.Callers.KeyText(keys[i])))
				break
			}
		}
		keys, at = append(keys, k), append(at, item)
	}
	return keys, at
}

func (d *Reader) Attribute(n *yaml.Node, what string) (a int, found bool) {
	a, found = d.attribute(n.Value)
	if !found {
		d.Errorf(n, d.unknownAttributeHint(what, n.Value), "%s: unknown attribute %s", what, yamlfile.Quote(n.Value))
	}
	return a, found
}

func (d *Reader) attribute(name string) (int, bool) {
	for i := range d.Callers.Attributes {
		if d.Callers.Attributes[i].Name == name && !d.Callers.Attributes[i].Computed {
			d.Used[i] = true
			return i, true
		}
	}
	return 0, false
}

// unknownAttributeHint returns a hint for a name that no attribute has. what is the field that has it.
func (d *Reader) unknownAttributeHint(what, name string) string {
	names := d.Callers.AttributeNames()
	if what == "key" {
		names = append(names, Everyone)
	}
	switch hint := yamlfile.DidYouMean(name, names); {
	case name == Everyone:
		return "everyone is a complete key and cannot be combined with attributes"
	case hint != "":
		return hint
	case name == "method" || name == "path" || name == "host" || name == "route" || name == "endpoint":
		if what == "exempt" {
			return "exempt: GET /healthz"
		}
		return "write a separate rule for each " + name + ", using match"
	default:
		own := yamlfile.LikelyName(name, "_", 32)
		if own == "" || slices.Contains(request.SourceKinds, own) {
			own = "user"
		}
		return "attributes: { " + own + ": " + likelySource(name) + " }"
	}
}

// likelySource returns the source that a word means, if it is the name of a header. Else it returns
// one to begin with.
func likelySource(word string) string {
	switch {
	case strings.HasPrefix(word, "ip/"):
		return "{ ip: 24/48 }"
	case strings.EqualFold(word, "Authorization"):
		return "{ bearer: Authorization }"
	case len(word) > 2 && strings.EqualFold(word[:2], "X-") && yamlfile.LikelyName(word, "-", 64) == strings.ToLower(word):
		return "{ header: " + word + " }"
	}
	return "{ header: X-User-Id }"
}

// Names returns those of the attributes that a person may name.
func (p *Config) AttributeNames() (names []string) {
	for _, a := range p.Attributes {
		if !a.Computed {
			names = append(names, a.Name)
		}
	}
	return names
}

func (p *Config) KeyText(k Key) string {
	return cmp.Or(yamlfile.Join(k, "+", func(a *int) string { return p.Attributes[*a].Name }), Everyone)
}

func Subset(a, b Key) bool {
	return yamlfile.Every(a, func(part *int) bool { return slices.Contains(b, *part) })
}

// A Key has the indexes of its attributes. Without any it is the same for all callers, and its text
// is Everyone.
type Key []int

const Everyone = "everyone"

const IPAttribute = 0

// An Alternative is one entry of a rule's key list.
type Alternative struct {
	Parts     Key
	Whole     bool // the whole descriptor; parts are the attributes in it
	Spoofable bool // callers can invent one of its parts
}

// Secrets are hashed at the door, before logs, other members and reports see them. They become
// `sha256:` and 16 hex digits. So does a value that is too long for a key. An e-mail address can be
// guessed. So if the cluster has a hash key, the hash is HMAC-SHA256 (RFC 2104) with this key, and
// without one plain SHA-256, as from `sha256sum`. 64 bits are enough to tell callers apart, but too
// few to check guesses against many of them.

const (
	HashPrefix = "sha256:"
	hashedLen  = len(HashPrefix) + 16
)

// A secretHash hashes with one key, or with none. The pool has hashes to use again, so that they
// allocate nothing.
type secretHash struct{ keyed *sync.Pool }

func NewSecretHash(hashKey []byte) secretHash {
	if len(hashKey) == 0 {
		return secretHash{}
	}
	hashKey = bytes.Clone(hashKey)
	return secretHash{&sync.Pool{New: func() any { return hmac.New(sha256.New, hashKey) }}}
}

// Of returns the hash of a secret.
func (h *secretHash) Of(secret []byte) string {
	return string(h.append(bytes.Clone(secret), 0)[len(secret):])
}

// append appends the hash of dst[from:], which stays where it is.
func (h *secretHash) append(dst []byte, from int) []byte {
	var sum [sha256.Size]byte
	if h.keyed == nil {
		sum = sha256.Sum256(dst[from:])
	} else {
		dst = slices.Grow(dst, len(sum))
		mac := h.keyed.Get().(hash.Hash)
		mac.Reset()
		mac.Write(dst[from:])
		copy(sum[:], mac.Sum(dst)[len(dst):]) // the space behind dst is free
		h.keyed.Put(mac)
	}
	return hex.AppendEncode(append(dst, HashPrefix...), sum[:8])
}

// AppendKey appends the key of an alternative, or nothing if a part is absent. With unclear, an
// unreadable part becomes a question mark.
func (l *Lookup) AppendKey(dst []byte, a *Alternative, m *pattern.Pattern, unclear bool) ([]byte, bool) {
	if a.Whole {
		return l.appendDescriptor(dst, l.Parts), true
	}
	from := len(dst)
	if len(a.Parts) == 0 {
		return append(dst, Everyone...), true
	}
	for i, attribute := range a.Parts {
		text, asIs, ok := l.Value(attribute, m)
		if !ok && unclear && l.IsUnclear(attribute) && !l.IsUnknown(attribute) {
			text = unclearValue
			asIs = true
			ok = true
		}
		if !ok {
			return dst[:from], false
		}
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = l.appendValue(append(append(dst, l.Attributes[attribute].Name...), '='), text, asIs)
	}
	return l.Hash.shorten(dst, from), true
}

// appendValue appends a value as a key has it. A long one is hashed.
func (l *Lookup) appendValue(dst, value []byte, asIs bool) []byte {
	if !asIs && len(value) > MaxPart {
		end := len(l.Text)
		hashed := l.Hash.append(append(l.Text, value...), end)
		l.Text = hashed[:end]
		value = hashed[len(hashed)-hashedLen:]
		asIs = true
	}
	return caller.AppendValue(dst, value, asIs)
}
