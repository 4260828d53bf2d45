// Package callers identifies who sends a request. It parses and evaluates a policy's attributes,
// the keys by which rules count, and the conditions on attributes. It also parses caller names that
// operators type (caller_name.go).
//
// A source is a part of a request, such as a header. An attribute is present, absent, or unclear:
// something was sent for it, but its value cannot be determined.
package callers

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file evaluates attributes. An attribute takes the value of its first source that is present.
// It is evaluated at most once per request, and only if a matching rule needs it.
//
// An empty value counts as absent. So do conflicting values (package request), and a value in a
// body that the door did not see or cannot parse (request/body_values.go). If an attribute is absent, the rule
// falls back to its next key. Authors order keys so that a later one is never more permissive.
// conditions.go covers the case in which no key is left.

// Config is the part of a policy that identifies callers.
type Config struct {
	ClientIP   request.ClientIP
	Attributes []Attribute     // `ip` first, then those of the file in order
	JWT        *JWT            // nil without a `jwt` section
	Tables     []*table.Table  // those that attributes read
	IgnoreCase yamlfile.Switch // see pattern.Pattern.Match
	// MethodOverride is Off if the application ignores headers such as X-HTTP-Method-Override.
	MethodOverride yamlfile.Switch
	// Overridable has the paths on which such a header could change a plan. On others, it is not looked up.
	Overridable     pattern.Initials
	Hash            caller.Hasher
	Names           request.BodyFields
	descriptors     descriptorNode   // the rules' descriptors, as a tree
	descriptorNames []string         // all entry names in that tree
	hasEveryoneKey  bool             // a rule has the key `everyone`
	identityHeaders []request.Source // the gateway's headers that rules count by
}

// An AttributeValue is the evaluation of one attribute for one request.
type AttributeValue struct {
	State    request.ValueState
	raw      int                // Lookup.Text[raw:From] is the plaintext of a hashed secret
	sent     request.ValueState // for an absent value: whether anything was sent (see Lookup.IsUnclear)
	asIs     bool               // an address or a hash, which is not quoted in a key
	From, to int                // the value is Lookup.Text[From:to]
	assumed  bool               // supplied by an operator rather than read from the request
	source   int                // index of the source that supplied it
}

// IsUnclear reports whether an expression depends on something that cannot be read.
func (v *AttributeValue) IsUnclear() bool { return v.sent == request.Present }

// A Lookup evaluates the attributes of one request. It is part of a Plan, and is reused with it.
type Lookup struct {
	*Config
	request.Reader
	Values    []AttributeValue
	Hashed    bool             // the descriptor comes from a key, so its secrets are already hashed
	Parts     []DescriptorPart // the descriptor of the matching rule, or nil
	Entries   []readEntry      // the request's descriptor
	scope     scope            // how much is known of the request (scope.go)
	knownBits int              // how many bits of the address an operator has named
	Text      []byte           // the buffer that Values point into
	Now       bucket.Instant   // for expressions
	SeesEnd   bool             // the integration settles the request when it has ended
	// MayAwaitKey means that the request is planned again if its token has a pending key.
	MayAwaitKey bool
	// MessageSize is the value of message.size, which only the costs of messages read.
	MessageSize int64
	// TablesWithRow and TablesWithoutRow are the results of the lookups so far. An empty table is in neither. End leaves them set.
	TablesWithRow, TablesWithoutRow TableSet

	cell     []byte // the last value from a token
	rows     table.Finder
	names    []byte          // the list in which a lookalike is being searched
	versions []chosenVersion // by table
	token    Token
	address  netip.Addr       // the client's; invalid until it is read
	ignored  []request.Source // the headers that are hidden from Request (application.go)
	asSent   *request.Request // Request with those headers, if there are any
}

// Begin resets the Lookup for a request. Call End when the request is planned.
func (l *Lookup) Begin(p *Config, r *request.Request) {
	l.Config = p
	l.Request = r
	l.ignored = p.ignoredHeaders(r)
	if len(l.ignored) > 0 {
		l.Request, l.asSent = withoutGatewayHeaders(r, l.ignored), r
	}
	l.Reader.BodyFields = &p.Names
	l.ReadTargets(r, p.Overridable)
	l.Values = slices.Grow(l.Values[:0], len(p.Attributes))[:len(p.Attributes)]
	clear(l.Values)
	l.versions = slices.Grow(l.versions[:0], len(p.Tables))[:len(p.Tables)]
	clear(l.versions)
	if cap(l.Text) > request.MaxKeptText {
		l.Text, l.rows = nil, table.Finder{}
	}
	l.Text, l.address = l.Text[:0], netip.Addr{}
	l.scope, l.SeesEnd, l.MayAwaitKey = wholeRequest, false, false
	l.token = Token{}
	l.TablesWithRow, l.TablesWithoutRow = 0, 0
}

// End drops the references to the request.
func (l *Lookup) End() {
	l.Parts, l.Hashed, l.asSent = nil, false, nil
	clear(l.versions) // an idle plan must not keep a replaced version in memory
	l.Reader.End()
}

// Value returns an attribute's value, and whether it is present. m is the pattern of the rule that
// matched, or nil if the rule has none. The text is valid until the next call. An absent value is empty.
func (l *Lookup) Value(attribute int, m *pattern.Pattern) (text []byte, asIs, ok bool) {
	v := &l.Values[attribute]
	if v.State == request.Unread || (l.Attributes[attribute].DependsOnPath && !v.assumed) {
		*v = AttributeValue{State: request.Absent}
		l.ReadAttribute(v, &l.Attributes[attribute], m)
		v.to = len(l.Text)
	}
	if v.State != request.Present { // if no source was read, From would be 0, where the values of other attributes begin
		v.raw, v.From = v.to, v.to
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

// ReadAttribute evaluates a into v, without caching. A value that the check supplies by name takes
// precedence over the sources.
func (l *Lookup) ReadAttribute(v *AttributeValue, a *Attribute, m *pattern.Pattern) {
	if given, ok := l.Request.Given(a.Name); ok && !a.Computed && !a.IsNetwork() {
		v.From = len(l.Text)
		l.Text = append(l.Text, given...)
		l.finish(v, a.Lower, a.Secret)
		return
	}
	if l.Request.Recorded != nil && l.readRecorded(v, a) {
		return
	}
	for i := range a.Sources {
		s := &a.Sources[i]
		if l.isWithheld(a, s) {
			continue
		}
		value, unclear := l.compute(a, s, m)
		if unclear {
			v.sent = request.Present
			if l.HasUnloadedTable() && l.UnloadedTableIn(a.Sources[i:i+1], m) != "" { // the next source is for callers without a row
				v.From = len(l.Text)
				return
			}
			continue
		}
		v.From = len(l.Text)
		ok := true
		switch s.Kind {
		case request.FromExpr, request.FromTable, request.FromClaim:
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
	// A check may supply any text as ip, because the application decides what it counts.
	if given, ok := l.Request.Given("ip"); ok && a.Name == "ip" {
		l.Text = append(l.Text, strings.TrimSpace(given)...)
		l.finish(v, false, false)
	}
}

// finish turns l.Text[v.From:] into the attribute's value, by normalizing and hashing it as
// requested. An empty value stays absent.
func (l *Lookup) finish(v *AttributeValue, lower, secret bool) {
	if lower {
		l.Text = append(l.Text[:v.From], request.NormalizeLower(l.Text[v.From:])...)
	}
	if len(l.Text) == v.From {
		return
	}
	v.State, v.raw = request.Present, v.From
	if l.Request.Recorded != nil && caller.IsHashed(string(l.Text[v.From:])) {
		v.asIs = true
	} else if secret {
		from := v.From
		v.From, v.asIs = len(l.Text), true
		l.Text = l.Hash.Append(l.Text, from)
	}
	v.to = len(l.Text)
}

// An Attribute is a named property of a caller, with the sources that it is read from.
type Attribute struct {
	Name        string
	Sources     []request.Source
	LeafSources []request.Source // Sources, with expressions and tables resolved to their inputs
	// Computed marks the anonymous boolean attribute behind a `when` expression.
	Computed      bool
	UsedAsInput   bool // an expression or a table reads it
	Compared      bool // it selects limits: a condition compares it, or it supplies a limit's count
	DependsOnPath bool // a source depends on the pattern that matched
	// Spoofable means that callers can choose the value, because it comes from a part of the
	// request that no gateway sets or verifies. Plain headers and Envoy's descriptors count as set
	// by a gateway; secret ones count as sent by the caller.
	Spoofable bool
	// SetByGateway means that the value comes only from a header that a gateway sets (see IsUntrusted).
	// API keys are excluded, because the API verifies them itself.
	SetByGateway bool
	// Secret means that at least one source is secret. Values supplied by name and values in
	// conditions are then hashed too.
	Secret bool
	// SecretByDefault means that it is Secret, although the file does not say so (credentials.go).
	SecretByDefault bool
	wasShown        bool // see request.Source.WasShown
	Lower           bool
	Sizes           request.PrefixLengths // of `ip`, and of attributes that are the client's network
}

// IsNetwork reports whether the value is the client's address or network, which is always present
// and cannot be spoofed.
func (a *Attribute) IsNetwork() bool { return a.Sizes != request.PrefixLengths{} }

// SetIPv6Prefix resets the attributes to the built-in `ip`, which groups IPv6 addresses by a prefix
// of this length. Call it before the file's attributes are added.
func (p *Config) SetIPv6Prefix(bits int) {
	ip := request.Source{Kind: request.FromIP, PrefixLengths: request.PrefixLengths{IPv4: 32, IPv6: bits}}
	p.Attributes = []Attribute{p.NewAttribute("ip", []request.Source{ip})}
}

// NewAttribute returns an attribute with the properties that follow from its sources. It also links
// JSON and form sources as each other's AlternateFormats.
func (p *Config) NewAttribute(name string, sources []request.Source) Attribute {
	a := Attribute{Name: name, Sources: sources, LeafSources: p.leafSources(sources)}
	if len(sources) == 1 && !sources[0].Secret {
		a.Sizes = sources[0].PrefixLengths
	}
	hasExpr := false
	for i := range sources {
		s, leafSources := &sources[i], p.leafSources(sources[i:i+1])
		if s.Kind == request.FromTable { // whoever sends a row's key is that customer
			for _, part := range s.Of {
				by := &p.Attributes[part.Attribute]
				a.DependsOnPath = a.DependsOnPath || by.DependsOnPath
				a.Spoofable = a.Spoofable || (by.Spoofable && !by.Secret)
				a.SetByGateway = a.SetByGateway || by.SetByGateway
			}
			leafSources = nil
		}
		for _, s := range leafSources {
			a.DependsOnPath = a.DependsOnPath || s.Kind == request.FromPath || (s.Kind == request.FromRequest && isSpoofable(&s))
			a.Spoofable = a.Spoofable || isSpoofable(&s)
			a.SetByGateway = a.SetByGateway || isSetByGateway(&s)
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
	a.SecretByDefault = a.Secret && yamlfile.Every(sources, func(s *request.Source) bool { return s.SecretByDefault == s.Secret })
	a.wasShown = slices.ContainsFunc(sources, func(s request.Source) bool { return s.WasShown })
	// A client can invent an API key too, but that makes no gateway's header beside it a credential.
	a.Spoofable = a.Spoofable || slices.ContainsFunc(sources, func(s request.Source) bool { return s.SecretByDefault && s.IsCredentialHeader })
	return a
}

func isSpoofable(s *request.Source) bool {
	switch s.Kind {
	case request.FromRequest:
		return s.Name != "now" && s.Name != "source.address"
	case request.FromCertificate, request.FromClaim, request.FromApplication:
		return false
	case request.FromHeader, request.FromDescriptor:
		return (s.Secret && !s.SecretByDefault) || slices.Contains(clientControlledHeaders, s.Name)
	}
	return s.Kind != request.FromIP
}

func isSetByGateway(s *request.Source) bool {
	return s.Kind == request.FromHeader && !isSpoofable(s) && !s.IsCredentialHeader
}

// GatewayHeader returns the first header of the attribute that a gateway must set. Without a
// gateway, callers could spoof it.
func (a *Attribute) GatewayHeader() string {
	return a.LeafSources[slices.IndexFunc(a.LeafSources, func(s request.Source) bool { return isSetByGateway(&s) })].Name
}

// clientControlledHeaders are written wholly or partly by the client, so no gateway uses them to
// identify the caller.
var clientControlledHeaders = []string{
	"Accept", "Accept-Encoding", "Accept-Language", "Authorization", "Content-Encoding", "Content-Length",
	"Content-Type", "Cookie", "Forwarded", "Host", "Origin", "Range", "Referer", "Upgrade", "User-Agent",
	"X-Forwarded-For",
}

// Origin returns the source that supplied an attribute's value, such as `form email`. It returns ""
// if the attribute has only one source.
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

// Describe formats an attribute for display: `plan=free`, `plan is absent` or `plan cannot be read`.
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

// IsMarkedSecret reports whether the file says that the attribute is secret. The policy then has only its hash.
func (a *Attribute) IsMarkedSecret() bool { return a.Secret && !a.SecretByDefault }
