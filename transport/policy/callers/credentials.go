package callers

import (
	"bytes"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// A source whose name, or whose attribute's name, says that it reads a credential is secret, unless the file says
// otherwise. Its attribute has the same keys as with `secret: true`. But its author may not know that, so the policy itself
// still sees the text: conditions, expressions and numbers work as they do with `secret: false`.

// hideCredentials makes the sources of one attribute secret by default. unstated are the indexes of those
// without the field `secret`.
//
// The other parts of the request follow a credential: [{ header: X-Api-Key }, { query: k }] has one value in two
// places, which must have one key. They do not if the author has chosen which sources are secret.
func hideCredentials(attribute string, sources []request.Source, unstated []int) {
	isNamed := caller.IsNamedAsCredential(attribute)
	for i := range sources {
		// Any client may send X-Acme-Key for api_key, whether or not it is shown. But a gateway sets X-Api-Key-Id.
		s := &sources[i]
		s.IsCredentialHeader = s.IsCredentialHeader || (isNamed && s.Kind == request.FromHeader && strings.HasSuffix(s.Name, "-Key"))
	}
	hasStatedSecret := slices.ContainsFunc(sources, func(s request.Source) bool { return s.Secret })
	hasCredential := slices.ContainsFunc(unstated, func(i int) bool { return !sources[i].Secret && yieldsCredential(&sources[i]) })
	wasShown := !slices.ContainsFunc(sources, func(s request.Source) bool { return s.Secret || yieldsKnownCredential(&s) })
	for _, i := range unstated {
		s := &sources[i]
		follows := hasCredential && !hasStatedSecret && slices.Contains(partsOfRequest, s.Kind)
		followsName := isNamed && !hasStatedSecret && s.Kind != request.FromIP && s.Kind != request.FromCertificate
		if !s.Secret && (follows || followsName || yieldsCredential(s)) {
			s.Secret, s.SecretByDefault, s.WasShown = true, true, wasShown
		}
	}
}

var partsOfRequest = []request.SourceKind{
	request.FromHeader, request.FromQuery, request.FromForm, request.FromJSON, request.FromPath, request.FromBasic, request.FromExpr,
}

// yieldsCredential reports whether the value of a source may have the text of a credential.
func yieldsCredential(s *request.Source) bool {
	return yieldsKnownCredential(s) || yields(s, func(s *request.Source) bool {
		switch s.Kind {
		case request.FromHeader:
			return s.IsCredentialHeader
		case request.FromQuery, request.FromForm, request.FromJSON:
			return caller.IsNamedAsCredential(lastName(s))
		}
		return false
	})
}

// yieldsKnownCredential is yieldsCredential for the fixed list of names.
func yieldsKnownCredential(s *request.Source) bool {
	return yields(s, func(s *request.Source) bool {
		switch s.Kind {
		case request.FromHeader:
			return caller.IsCredentialHeader(s.Name)
		case request.FromCookie:
			return caller.IsCredentialCookie(s.Name)
		case request.FromQuery, request.FromForm, request.FromJSON:
			return caller.IsCredentialParameter(lastName(s))
		case request.FromAttribute:
			return s.AsSent
		}
		return false
	})
}

// yields reports whether a source, or an input in the result of its expression, passes a test.
func yields(s *request.Source, test func(*request.Source) bool) bool {
	if s.Kind != request.FromExpr {
		return test(s)
	}
	for i := range s.Of {
		if s.Expr.Inputs[i].InResult && yields(&s.Of[i], test) {
			return true
		}
	}
	return false
}

func lastName(s *request.Source) string { return s.Name[strings.LastIndexByte(s.Name, '.')+1:] }

// hideAllSources makes an attribute that is secret by default so in all its sources. Some tables need that.
func (a *Attribute) hideAllSources() {
	for i := range a.Sources {
		a.Sources[i].Secret, a.Sources[i].SecretByDefault = true, true
	}
}

// PlainValue is like Value, but returns the text of an attribute that is secret by default. It must not be shown.
func (l *Lookup) PlainValue(attribute int, m *pattern.Pattern) (text []byte, ok bool) {
	text, _, ok = l.Value(attribute, m)
	if v := &l.Values[attribute]; ok && v.raw < v.From && l.Attributes[attribute].SecretByDefault {
		return l.Text[v.raw:v.From], true
	}
	return text, ok
}

// AppendPlainKey appends the key that a request would have if nothing were secret by default. It returns false
// if that is its key anyway, or if a part is absent. The key must not be shown.
func (l *Lookup) AppendPlainKey(dst []byte, parts Key, m *pattern.Pattern) (key []byte, ok bool) {
	return l.appendRevealedKey(dst, parts, m, func(a *Attribute) bool { return a.SecretByDefault })
}

// AppendFormerKey is like AppendPlainKey, for the key that a request had in release 0.12.0.
func (l *Lookup) AppendFormerKey(dst []byte, parts Key, m *pattern.Pattern) (key []byte, ok bool) {
	return l.appendRevealedKey(dst, parts, m, func(a *Attribute) bool { return a.wasShown })
}

func (l *Lookup) appendRevealedKey(dst []byte, parts Key, m *pattern.Pattern, reveals func(*Attribute) bool) ([]byte, bool) {
	if !slices.ContainsFunc(parts, func(part int) bool { return reveals(&l.Attributes[part]) }) {
		return dst, false
	}
	for i, part := range parts {
		a := &l.Attributes[part]
		text, asIs, ok := l.Value(part, m)
		if reveals(a) {
			text, ok = l.PlainValue(part, m)
			asIs = false
		}
		if !ok {
			return dst, false
		}
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendPart(dst, a.Name, text, asIs)
	}
	return dst, true
}

// MayHaveSecret reports whether [Config.ConcealKey] may change a key. It does not allocate.
func (p *Config) MayHaveSecret(key []byte) bool {
	for i := range p.Attributes {
		if a := &p.Attributes[i]; a.Secret && bytes.Contains(key, []byte(a.Name)) {
			return true
		}
	}
	return false
}

// ConcealKey returns a key with the hash of each value that is secret. An operator's record has the
// value itself if it is from a time when the attribute was not secret.
func (p *Config) ConcealKey(key string) string {
	return caller.HashValues(key, &p.Hash, func(name string) bool {
		return slices.ContainsFunc(p.Attributes, func(a Attribute) bool { return a.Secret && a.Name == name })
	})
}
