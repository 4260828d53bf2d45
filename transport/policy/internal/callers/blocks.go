package callers

import (
	"slices"

	"github.com/stint-limiter/stint/transport/policy/internal/jwt"
	"github.com/stint-limiter/stint/transport/policy/internal/pattern"
	"github.com/stint-limiter/stint/transport/policy/internal/request"
)

// This file builds the keys by which an operator may have blocked a request, whether or not a rule
// counts by them.

// AppendParts appends the attributes with these names. It returns false if one does not exist.
func (p *Config) AppendParts(parts Key, names []string) (Key, bool) {
	for _, name := range names {
		i := slices.IndexFunc(p.Attributes, func(a Attribute) bool { return a.Name == name })
		if i < 0 {
			return parts, false
		}
		parts = append(parts, i)
	}
	return parts, true
}

// NeedsBody reports whether an attribute is in the body, and no rule has read it.
func (l *Lookup) NeedsBody(attribute int) bool {
	if l.Values[attribute].State != request.Unread {
		return false
	}
	a := &l.Attributes[attribute]
	if _, given := l.Request.Given(a.Name); given {
		return false
	}
	return l.needBody(a.Sources)
}

func (l *Lookup) needBody(sources []request.Source) bool {
	for i := range sources {
		switch s := &sources[i]; s.Kind {
		case request.FromJSON, request.FromForm:
			return true
		case request.FromExpr:
			if l.needBody(s.Of) {
				return true
			}
		case request.FromAttribute, request.FromTable:
			if l.NeedsBody(s.Attribute) {
				return true
			}
		}
	}
	return false
}

// FindKey appends the request's key with these parts to dst, and reports whether wanted accepts it.
// If a single attribute was sent with several values, it tries each, because the API may use any.
func (l *Lookup) FindKey(dst []byte, parts Key, m *pattern.Pattern, wanted interface{ Blocked(key []byte) bool }) (key []byte, found bool) {
	dst, ok := l.AppendKey(dst, &Alternative{Parts: parts}, m, false)
	if ok {
		return dst, wanted.Blocked(dst)
	}
	if len(parts) > 1 || !l.IsUnclear(parts[0]) {
		return dst, false
	}
	a := &l.Attributes[parts[0]]
	try := func(text []byte) {
		if !found {
			dst = l.appendValue(append(append(dst[:0], a.Name...), '='), text, a.Secret && isHashed(string(text)))
			found = wanted.Blocked(dst)
		}
	}
	l.eachSentValue(a, try)
	l.eachSentClaim(a, try)
	return dst, found
}

// eachSentClaim calls f with an attribute's value in each valid token of a request that has
// conflicting tokens. It is for blocks: the API may read one token and ignore the others.
func (l *Lookup) eachSentClaim(a *Attribute, f func(text []byte)) {
	if !l.token.Result.IsUndetermined() { // not only Unreadable, because another carrier's result may hide that
		return
	}
	for _, carrier := range l.JWT.Carriers {
		for _, token := range jwt.Candidates(l.headerLines(carrier.From.Header), MaxSent) {
			claims, result := carrier.verifier.Verify(l.JWT.Cache.Load(), token, l.sender(), l.Now)
			if result != jwt.Valid {
				continue
			}
			for i := range a.Sources {
				if s := &a.Sources[i]; s.Kind == request.FromClaim {
					l.withValue(claims[s.Claim].Text, s.Lower, s.Secret, f)
				}
			}
		}
	}
}

// headerLines returns the values of a header. A check supplies it as an attribute.
func (l *Lookup) headerLines(name string) []string {
	if l.Request.Header != nil {
		return l.Request.Header(name)
	}
	given, _ := l.Request.GivenHeader(name)
	return []string{given}
}
