package callers

import (
	"slices"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// IsUntrusted reports whether an attribute comes from a header that only a gateway may
// set, such as X-Plan, but an untrusted peer has sent it to the edge.
//
// A request with such a header must never get more than it would without it, so it is evaluated
// both ways:
//
//   - A condition that limits holds if it holds with or without the header. One that exempts must
//     hold both ways (Holds).
//   - `match: otherwise` also applies if the other rules match only because of the header or an
//     unreadable value (Policy.Plan).
//   - The cost is the larger of the two (Cost.Assess).
//
// Keys are taken from the request without the header, so that it spends nothing of the caller that it names (AsBelieved).
func (l *Lookup) IsUntrusted(a *Attribute) bool {
	if !a.SetByGateway || l.trustsHeaders(l.Request) {
		return false
	}
	isRecorded := l.Request.Recorded != nil // an access log does not say which headers were sent
	return l.readsHeader(a, func(s *request.Source) bool { return isRecorded || l.IsSent(s) })
}

// trustsHeaders reports whether the gateway's headers in r are known to come from a gateway.
func (p *Config) trustsHeaders(r *request.Request) bool {
	switch {
	case !r.Edge:
		return true
	case r.UntrustedPeer:
		return false
	case p.isAnyAttributeInDoubt(r):
		return false // a trusted proxy strips only the headers that it sets itself
	}
	return p.ClientIP.Trusts(caller.PlainAddr(r.Peer), 1)
}

// readsHeader reports whether an attribute depends on a gateway's header that passes a test. A value
// that is supplied by name depends on none, and neither does what is derived from it.
func (l *Lookup) readsHeader(a *Attribute, test func(*request.Source) bool) bool {
	if _, given := l.Request.Given(a.Name); given && !a.Computed {
		return false
	}
	for i := range a.Sources {
		if s := &a.Sources[i]; !l.isWithheld(a, s) && l.sourceReadsHeader(s, test) {
			return true
		}
	}
	return false
}

func (l *Lookup) sourceReadsHeader(s *request.Source, test func(*request.Source) bool) bool {
	switch s.Kind {
	case request.FromAttribute:
		return l.readsHeader(&l.Attributes[s.Attribute], test)
	case request.FromExpr, request.FromTable:
		for i := range s.Of {
			if l.sourceReadsHeader(&s.Of[i], test) {
				return true
			}
		}
	}
	return isSetByGateway(s) && test(s)
}

// KeyIsUntrusted reports whether a part of a key is untrusted. A policy without trusted_proxies
// does not say what is in front of it, so its keys and overrides take a peer on a private network for
// a gateway. Otherwise all customers behind a gateway would share one limit.
func (l *Lookup) KeyIsUntrusted(parts ...int) bool {
	r := l.Request
	if !r.Edge || yamlfile.Every(parts, func(a *int) bool { return !l.IsUntrusted(&l.Attributes[*a]) }) {
		return false
	}
	return l.ClientIP.Configured || r.UntrustedPeer || request.IsPublic(r.Peer)
}

// IsOnlyAnUntrustedHeader reports whether a part of a key is absent once the untrusted headers are hidden. It may
// be absent in other cases too.
func (l *Lookup) IsOnlyAnUntrustedHeader(attribute int) bool {
	sources := l.Attributes[attribute].Sources
	return len(sources) == 1 && isSetByGateway(&sources[0]) && l.KeyIsUntrusted(attribute)
}

// AsBelieved calls f while the untrusted headers on which the parts of a key depend are hidden from the request.
func (l *Lookup) AsBelieved(parts Key, f func()) {
	var hidden []request.Source
	for _, part := range parts {
		if !l.KeyIsUntrusted(part) {
			continue
		}
		sources := l.Attributes[part].LeafSources
		// An access log has the value, but not its source. If there is another, that has probably supplied it.
		if l.Request.Recorded == nil || yamlfile.Every(sources, isSetByGateway) {
			hidden = append(hidden, sources...)
		}
	}
	if len(hidden) == 0 {
		f()
		return
	}
	l.withoutHeaders(hidden, f)
}

// AppendBelievedParts is AppendKey with a question mark for each part that is untrusted or unreadable.
func (l *Lookup) AppendBelievedParts(dst []byte, a *Alternative, m *pattern.Pattern) ([]byte, bool) {
	from := len(dst)
	for i, part := range a.Parts {
		if i > 0 {
			dst = append(dst, ',')
		}
		var ok bool
		if l.KeyIsUntrusted(part) {
			dst = appendPart(dst, l.Attributes[part].Name, unclearValue, true)
		} else if dst, ok = l.AppendKey(dst, &Alternative{Parts: a.Parts[i : i+1]}, m, true); !ok {
			return dst[:from], false
		}
	}
	return l.shorten(dst, from), true
}

// HoldsOnlyByUntrustedHeader reports whether conditions that hold would not without the headers that keys do not accept.
func (l *Lookup) HoldsOnlyByUntrustedHeader(when []Condition, m *pattern.Pattern) bool {
	for i := range when {
		c, holds := &when[i], true
		if l.IsOnlyAnUntrustedHeader(c.Attribute) {
			holds = c.Absent != c.Not
		} else if l.KeyIsUntrusted(c.Attribute) {
			l.AsBelieved(Key{c.Attribute}, func() { holds = l.HoldsAsSent(c, m, Possibly) })
		}
		if !holds {
			return true
		}
	}
	return false
}

// IsSendersOwn reports whether a key has a part that no other client can state: an address, a secret or a verified value.
func (p *Config) IsSendersOwn(parts Key) bool {
	return slices.ContainsFunc(parts, func(part int) bool { return !p.Attributes[part].Spoofable || p.Attributes[part].Secret })
}

// An expression can yield anything when a header is absent. To learn what a request would get
// without its untrusted headers (see IsUntrusted), the expression must be evaluated again without them.

// WithoutUntrusted calls f while the gateway headers that a depends on are hidden from the request.
func (l *Lookup) WithoutUntrusted(a *Attribute, f func()) { l.withoutHeaders(a.LeafSources, f) }

func (l *Lookup) withoutHeaders(sources []request.Source, f func()) {
	sent, readings := l.Request, l.Values
	defer func() { l.Request, l.Values = sent, readings }()

	l.Request, l.Values = withoutGatewayHeaders(sent, sources), make([]AttributeValue, len(readings))
	f()
}

// withoutGatewayHeaders returns a request without those of the sources that a gateway sets.
func withoutGatewayHeaders(sent *request.Request, sources []request.Source) *request.Request {
	stripped := *sent
	stripped.Recorded = nil // its values were computed with the headers
	stripped.Header = func(name string) []string {
		isHidden := func(s request.Source) bool { return s.Name == name && isSetByGateway(&s) }
		if sent.Header == nil || slices.ContainsFunc(sources, isHidden) {
			return nil
		}
		return sent.Header(name)
	}
	return &stripped
}

// IsExpression reports whether one of the attribute's sources is an expression.
func (a *Attribute) IsExpression() bool {
	return slices.ContainsFunc(a.Sources, func(s request.Source) bool { return s.Kind == request.FromExpr })
}

// holdsBothWays is Holds for an expression that depends on an untrusted header.
func (l *Lookup) holdsBothWays(c *Condition, m *pattern.Pattern, sure certainty) bool {
	holds := l.HoldsAsSent(c, m, sure)
	if holds != bool(sure) { // the result as sent is already the stricter one
		return holds
	}
	l.WithoutUntrusted(&l.Attributes[c.Attribute], func() { holds = l.HoldsAsSent(c, m, sure) })
	return holds
}
