package callers

import (
	"slices"

	"github.com/stint-limiter/stint/transport/policy/internal/pattern"
	"github.com/stint-limiter/stint/transport/policy/internal/request"
)

// An expression can yield anything when a header is absent. To learn what a request would get
// without its untrusted headers (see IsUntrusted), the expression must be evaluated again without them.

// WithoutUntrusted calls f while the gateway headers that a depends on are hidden from the request.
func (l *Lookup) WithoutUntrusted(a *Attribute, f func()) {
	sent, readings := l.Request, l.Values
	defer func() { l.Request, l.Values = sent, readings }()

	l.Request, l.Values = withoutGatewayHeaders(sent, a.LeafSources), make([]AttributeValue, len(readings))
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
