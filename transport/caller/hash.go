package caller

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"slices"
	"strings"
	"sync"
)

// MaxPart is the longest value, in bytes, that a key contains unhashed. A longer one is probably a
// token that is not marked secret, or an attack.
const MaxPart = 128

// Secrets, and values too long for a key, are hashed at the door, before logs, other members or
// reports see them. A hash is `sha256:` and 16 hex digits.
//
// Values such as email addresses can be guessed, so the hash is HMAC-SHA256 (RFC 2104) if the
// cluster has a hash key. Otherwise it is plain SHA-256, as from `sha256sum`. 64 bits are enough to
// tell callers apart, but too few to check guesses against many of them.

const (
	// HashPrefix begins every hash.
	HashPrefix = "sha256:"
	// HashedLen is the length of a hash, with its prefix.
	HashedLen = len(HashPrefix) + 16
)

// A Hasher hashes with an optional key. It pools the HMAC states to avoid allocations.
type Hasher struct{ keyed *sync.Pool }

// NewHasher returns a hasher for the cluster's hash key, which may be empty.
func NewHasher(hashKey []byte) Hasher {
	if len(hashKey) == 0 {
		return Hasher{}
	}
	hashKey = bytes.Clone(hashKey)
	return Hasher{&sync.Pool{New: func() any { return hmac.New(sha256.New, hashKey) }}}
}

// IsKeyed reports whether its hashes differ from plain SHA-256.
func (h *Hasher) IsKeyed() bool { return h.keyed != nil }

// Of returns the hash of a secret.
func (h *Hasher) Of(secret []byte) string {
	return string(h.Append(bytes.Clone(secret), 0)[len(secret):])
}

// Append appends the hash of dst[from:], and leaves that input in place.
func (h *Hasher) Append(dst []byte, from int) []byte {
	var sum [sha256.Size]byte
	if h.keyed == nil {
		sum = sha256.Sum256(dst[from:])
	} else {
		dst = slices.Grow(dst, len(sum))
		mac := h.keyed.Get().(hash.Hash)
		mac.Reset()
		mac.Write(dst[from:])
		copy(sum[:], mac.Sum(dst)[len(dst):]) // uses dst's spare capacity as scratch space
		h.keyed.Put(mac)
	}
	return hex.AppendEncode(append(dst, HashPrefix...), sum[:8])
}

// AppendPlainHash appends the hash that a cluster without a hash key gives a secret.
func AppendPlainHash(dst, secret []byte) []byte {
	sum := sha256.Sum256(secret)
	return hex.AppendEncode(append(dst, HashPrefix...), sum[:8])
}

// IsHashed reports whether a value is a hash in the form that keys use.
func IsHashed(value string) bool { return value != "" && ShortHash(value) == value }

// IsKeyHash is IsHashed for a value as a key has it. It does not allocate.
func IsKeyHash(value []byte) bool {
	digits, hasPrefix := bytes.CutPrefix(value, []byte(HashPrefix))
	return hasPrefix && len(value) == HashedLen && len(bytes.TrimLeft(digits, "0123456789abcdef")) == 0
}

// ShortHash returns a hash in the form that keys use, or "" if value is not a hash. It also accepts
// uppercase, and all 64 digits as sha256sum prints them.
func ShortHash(value string) string {
	value = strings.TrimSpace(value)
	if digits := len(value) - len(HashPrefix); (digits != 16 && digits != 64) || !isHex(value[len(HashPrefix):]) {
		return ""
	}
	if short := strings.ToLower(value[:HashedLen]); strings.HasPrefix(short, HashPrefix) {
		return short
	}
	return ""
}

func isHex(text string) bool { return strings.Trim(text, "0123456789abcdefABCDEF") == "" }
