// Package callers finds out who sends a request: the attributes that a policy names, the keys under
// which rules count, and the conditions on them. A person names a caller in the same words
// (name.go).
package callers

import (
	"bytes"
	"net/netip"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/internal/pattern"
	"github.com/stint-limiter/stint/transport/policy/internal/request"
	"golang.org/x/text/unicode/norm"
)

// This file reads attributes, which describe the caller of a request. The value of an attribute is
// that of its first source that is present. It is read once for each request, and only if a
// matching rule needs it. An empty value counts as absent. So does a value that was sent twice in
// different forms (package request), and a value in a body that the door did not see or that cannot
// be read (body.go). If an attribute is absent, the next key in the rule's list counts. Its author
// lists the keys so that a later one is never looser. If there is none, conditions.go decides.

// Config says how requests name who sends them.
type Config struct {
	ClientIP   request.ClientIP
	Attributes []Attribute // `ip`, and then those of the file in its order
	IgnoreCase bool
	// MethodOverride says that the application honours headers such as X-HTTP-Method-Override.
	MethodOverride  bool
	Hash            secretHash
	Names           request.BodyFields
	descriptors     descriptorNode // those of the rules, as a tree
	descriptorNames []string       // all names in it
	secrets         *secretIndexes // nil: no table is looked up by a secret
	hasEveryoneKey  bool           // there is a key for everyone
}

type AttributeValue struct {
	State    request.ValueState
	raw      int                // text[raw:from] is the secret of which the value is the hash
	sent     request.ValueState // of an absent value: whether something was sent for it (conditions.go)
	asIs     bool               // an address or a hash, which has no quotes in a key
	From, to int                // the value is Lookup.Text[From:to]
	assumed  bool               // an operator has named the value, so it is not read
	source   int                // index of the source that has it
}

// IsUnclear reports whether an expression depends on something that cannot be read.
func (v *AttributeValue) IsUnclear() bool { return v.sent == request.Present }

// A Lookup reads the attributes of one request. It is part of a Plan, which keeps its memory.
type Lookup struct {
	*Config
	request.Reader
	Values    []AttributeValue
	Hashed    bool             // the descriptor comes from a key, in which secrets are hashes
	Parts     []DescriptorPart // the rule's for the request's descriptor; nil: none
	Entries   []readEntry      // of the descriptor
	scope     scope            // how much is known of the request (scope.go)
	knownBits int              // how many bits of the address an operator has named
	Text      []byte           // the values of all readings
	Now       bucket.Instant   // for expressions
	cell      []byte           // the last value from a table
	address   netip.Addr       // the client's; invalid until it is read
}

func (l *Lookup) Begin(p *Config, r *request.Request) {
	l.Config = p
	l.Request = r
	l.Reader.BodyFields = &p.Names
	l.ReadTargets(r, p.MethodOverride)
	l.Values = slices.Grow(l.Values[:0], len(p.Attributes))[:len(p.Attributes)]
	clear(l.Values)
	if cap(l.Text) > request.MaxKeptText {
		l.Text = nil
	}
	l.Text, l.address = l.Text[:0], netip.Addr{}
	l.scope = wholeRequest
}

func (l *Lookup) End() {
	l.Parts, l.Hashed = nil, false
	l.Reader.End()
}

// Value returns an attribute's value, and whether it is present. m is the pattern of the rule that
// matched, or nil if the rule has none. The text is valid until the next call.
func (l *Lookup) Value(attribute int, m *pattern.Pattern) (text []byte, asIs, ok bool) {
	v := &l.Values[attribute]
	if v.State == request.Unread || (l.Attributes[attribute].DependsOnPath && !v.assumed) {
		*v = AttributeValue{State: request.Absent}
		l.ReadAttribute(v, &l.Attributes[attribute], m)
		v.to = len(l.Text)
	}
	return l.Text[v.From:v.to], v.asIs, v.State == request.Present
}

func (l *Lookup) appendNetwork(s request.PrefixLengths) bool {
	if given, ok := l.Request.Given("ip"); ok {
		l.address = caller.ParseAddr(strings.TrimSpace(given)) // it may be a part of X-Forwarded-For with a space
	} else if l.scope != namedCaller {
		l.address = l.ClientIP.Address(l.Request)
	} else if s.Of(l.address) > l.knownBits {
		return false
	}
	if l.address.IsValid() {
		l.Text = request.AppendNetwork(l.Text, s.Network(l.address))
	}
	return l.address.IsValid()
}

func (l *Lookup) ReadAttribute(v *AttributeValue, a *Attribute, m *pattern.Pattern) {
	if given, ok := l.Request.Given(a.Name); ok && !a.Computed && !a.IsNetwork() {
		v.From = len(l.Text)
		l.Text = append(l.Text, given...)
		l.finish(v, a.Lower, a.Secret)
		return
	}
	for i := range a.Sources {
		s := &a.Sources[i]
		value, unclear := l.compute(a, s, m)
		if unclear {
			v.sent = request.Present
			continue
		}
		v.From = len(l.Text)
		ok := true
		switch s.Kind {
		case request.FromExpr, request.FromTable:
			l.Text = append(l.Text, value...)
		case request.FromIP:
			ok = l.appendNetwork(s.PrefixLengths)
		default:
			l.Text, ok = l.Read(l.Text, s, m)
		}
		if ok {
			l.finish(v, s.Lower, s.Secret)
			v.asIs = v.asIs || s.Kind == request.FromIP
			v.source = i
			if v.State == request.Present {
				return
			}
		}
		l.Text = l.Text[:v.From]
	}
	// any text is accepted, because the application decides what it counts
	if given, ok := l.Request.Given("ip"); ok && a.Name == "ip" {
		l.Text = append(l.Text, strings.TrimSpace(given)...)
		l.finish(v, false, false)
	}
}

// finish turns text[v.from:] into the attribute's value: it trims it, changes it to lower case or
// hashes it, or marks it absent.
func (l *Lookup) finish(v *AttributeValue, lower, secret bool) {
	if lower {
		l.Text = append(l.Text[:v.From], normalizeLower(l.Text[v.From:])...)
	}
	if len(l.Text) == v.From {
		return
	}
	v.State, v.raw = request.Present, v.From
	if secret {
		from := v.From
		v.From, v.asIs = len(l.Text), true
		l.Text = l.Hash.append(l.Text, from)
	}
}

// normalizeLower trims a value and changes it to lower case. It writes é in one way, because that is one
// letter or a letter and an accent.
func normalizeLower(b []byte) []byte {
	b = bytes.TrimSpace(b)
	for i, c := range b {
		if c >= utf8.RuneSelf {
			return norm.NFC.Bytes(bytes.ToLower(norm.NFC.Bytes(b)))
		}
		if c-'A' < 26 {
			b[i] = c | 0x20
		}
	}
	return b
}

type Attribute struct {
	Name        string
	Sources     []request.Source
	LeafSources []request.Source // where the sources read in the end: an expression may name several
	// Computed: it is an expression that is true or false, and that has no name.
	Computed      bool
	UsedAsInput   bool // an expression or a table reads it
	Compared      bool // it chooses limits: a condition compares it, or it has a COUNT
	DependsOnPath bool // a source depends on the pattern that matched
	// Spoofable says that callers can invent the value: it comes from a part of the request that no
	// gateway sets or checks. A plain header counts as set by a gateway, as Envoy's descriptors do,
	// and a secret one as sent by the caller.
	Spoofable bool
	// SetByGateway says that the value is in a header that a gateway sets, and nowhere else
	// (conditions.go). An API verifies its keys itself.
	SetByGateway bool
	// one of its sources is secret; then values given by name, and values to compare with, are
	// hashed, too
	Secret bool
	Lower  bool
	Sizes  request.PrefixLengths // of `ip`, and of attributes that are the client's network
}

// IsNetwork reports whether the value is the client's address or network. It is always there, and
// no caller can invent it.
func (a *Attribute) IsNetwork() bool { return a.Sizes != request.PrefixLengths{} }

// SetIPv6Prefix makes the attribute ip, in which so many bits of an IPv6 address name a caller. It
// comes before those of the file.
func (p *Config) SetIPv6Prefix(bits int) {
	p.Attributes = []Attribute{p.NewAttribute("ip", []request.Source{{Kind: request.FromIP, PrefixLengths: request.PrefixLengths{IPv4: 32, IPv6: bits}}})}
}

// NewAttribute returns an attribute whose sources know each other.
func (p *Config) NewAttribute(name string, sources []request.Source) Attribute {
	a := Attribute{Name: name, Sources: sources, LeafSources: p.leafSources(sources)}
	if len(sources) == 1 && !sources[0].Secret {
		a.Sizes = sources[0].PrefixLengths
	}
	hasExpr := false
	for i := range sources {
		s, leafSources := &sources[i], p.leafSources(sources[i:i+1])
		if s.Kind == request.FromTable { // a caller that sends the key of a row is that customer
			by := &p.Attributes[s.Attribute]
			a.DependsOnPath = a.DependsOnPath || by.DependsOnPath
			a.Spoofable = a.Spoofable || (by.Spoofable && !by.Secret)
			a.SetByGateway = a.SetByGateway || by.SetByGateway
			leafSources = nil
			if by.Secret && p.secrets == nil {
				p.secrets = new(secretIndexes)
			}
		}
		for _, s := range leafSources {
			a.DependsOnPath = a.DependsOnPath || s.Kind == request.FromPath || (s.Kind == request.FromRequest && isSpoofable(&s))
			a.Spoofable, a.SetByGateway = a.Spoofable || isSpoofable(&s), a.SetByGateway || isSetByGateway(&s)
		}
		a.Secret = a.Secret || s.Secret
		a.Lower = a.Lower || s.Lower
		hasExpr = hasExpr || s.Kind == request.FromExpr
		for _, other := range sources {
			if (s.Kind == request.FromJSON && other.Kind == request.FromForm) || (s.Kind == request.FromForm && other.Kind == request.FromJSON) {
				s.AlternateFormats = append(s.AlternateFormats, other)
			}
		}
	}
	a.SetByGateway = a.SetByGateway && (hasExpr || !a.Spoofable)
	return a
}

func isSpoofable(s *request.Source) bool {
	switch s.Kind {
	case request.FromRequest:
		return s.Name != "now" && s.Name != "source.address"
	case request.FromHeader, request.FromDescriptor:
		return s.Secret || slices.Contains(clientControlledHeaders, s.Name)
	}
	return s.Kind != request.FromIP
}

func isSetByGateway(s *request.Source) bool {
	return s.Kind == request.FromHeader && !isSpoofable(s) && !slices.Contains(SecretHeaders, s.Name)
}

// GatewayHeader returns the header that a gateway sets, and by which callers could choose their own
// value.
func (a *Attribute) GatewayHeader() string {
	return a.LeafSources[slices.IndexFunc(a.LeafSources, func(s request.Source) bool { return isSetByGateway(&s) })].Name
}

// clientControlledHeaders are headers that no gateway sets to name the caller. The caller writes them, or a
// part of them. Most say what the API is to do.
var clientControlledHeaders = []string{"Accept", "Accept-Encoding", "Accept-Language", "Authorization", "Content-Encoding", "Content-Length", "Content-Type", "Cookie", "Forwarded", "Host",
	"Origin", "Range", "Referer", "Upgrade", "User-Agent", "X-Forwarded-For"}

var SecretHeaders = []string{"Api-Key", "Authorization", "Cookie", "Proxy-Authorization", "X-Access-Token", "X-Api-Key", "X-Api-Token", "X-Auth-Token", "X-Session-Token"}

// Origin returns where the value of an attribute was found, such as `form email`. It returns "" if
// there is only one place for it.
func (l *Lookup) Origin(attribute int) string {
	if l.Attributes[attribute].IsNetwork() {
		_, header := l.ClientIP.Find(l.Request)
		return header
	}
	a, v := &l.Attributes[attribute], &l.Values[attribute]
	if len(a.Sources) < 2 || v.State != request.Present {
		return ""
	}
	s := &a.Sources[v.source]
	if s.Scheme != "" {
		return s.Scheme + " in " + s.Name
	}
	return request.SourceKinds[s.Kind] + " " + s.Name
}

// Describe returns the value of an attribute for people: plan=free, `plan is absent` or `plan cannot
// be read`.
func (l *Lookup) Describe(attribute int, m *pattern.Pattern) string {
	a := &l.Attributes[attribute]
	if a.Computed {
		return l.DescribeInputs(&a.Sources[0], m)
	}
	if text, asIs, ok := l.Value(attribute, m); ok {
		return string(appendPart(nil, a.Name, text, asIs))
	} else if l.IsUnclear(attribute) {
		return a.Name + " cannot be read"
	}
	return a.Name + " is absent"
}
