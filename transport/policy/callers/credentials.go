package callers

import (
	"bytes"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// A source whose name, or whose attribute's name, says that it reads a credential is secret, unless the file says otherwise. Its attribute has the same
// keys as with `secret: true`. But its author may not know that, so the policy itself still sees the text: conditions,
// expressions and numbers work as they do with `secret: false`.

// hideCredentials makes the sources of one attribute secret by default. unstated are the indexes of those
// without the field `secret`.
//
// The other parts of the request follow a credential: [{ header: X-Api-Key }, { query: k }] has one value in two
// places, which must have one key. They do not if the author has chosen which sources are secret.
func (p *Config) hideCredentials(attribute string, sources []request.Source, unstated []int) {
	isNamed := caller.IsNamedAsCredential(attribute)
	for i := range sources {
		// Any client may send X-Acme-Key for api_key, whether or not it is shown. But a gateway sets X-Api-Key-Id.
		s := &sources[i]
		s.IsCredentialHeader = s.IsCredentialHeader || (isNamed && s.Kind == request.FromHeader && strings.HasSuffix(s.Name, "-Key"))
	}
	hasStatedSecret := slices.ContainsFunc(sources, func(s request.Source) bool { return s.Secret })
	hasCredential := slices.ContainsFunc(unstated, func(i int) bool { return !sources[i].Secret && p.yieldsCredential(&sources[i]) })
	for _, i := range unstated {
		s := &sources[i]
		follows := hasCredential && !hasStatedSecret && slices.Contains(partsOfRequest, s.Kind)
		followsName := isNamed && !hasStatedSecret && s.Kind != request.FromIP && s.Kind != request.FromCertificate
		if !s.Secret && (follows || followsName || p.yieldsCredential(s)) {
			s.Secret, s.SecretByDefault = true, true
		}
	}
}

var partsOfRequest = []request.SourceKind{
	request.FromHeader, request.FromQuery, request.FromForm, request.FromJSON, request.FromPath, request.FromBasic, request.FromExpr,
}

// yieldsCredential reports whether the value of a source may have the text of a known credential.
func (p *Config) yieldsCredential(s *request.Source) bool {
	switch s.Kind {
	case request.FromHeader:
		return s.IsCredentialHeader
	case request.FromCookie:
		return caller.IsCredentialCookie(s.Name)
	case request.FromQuery, request.FromForm, request.FromJSON:
		name := s.Name[strings.LastIndexByte(s.Name, '.')+1:]
		return caller.IsCredentialParameter(name) || caller.IsNamedAsCredential(name)
	case request.FromAttribute:
		return s.AsSent
	case request.FromExpr:
		for i := range s.Of {
			if s.Expr.Inputs[i].InResult && p.yieldsCredential(&s.Of[i]) {
				return true
			}
		}
	}
	return false
}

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
	if !slices.ContainsFunc(parts, func(part int) bool { return l.Attributes[part].SecretByDefault }) {
		return dst, false
	}
	for i, part := range parts {
		text, ok := l.PlainValue(part, m)
		if !ok {
			return dst, false
		}
		if i > 0 {
			dst = append(dst, ',')
		}
		a := &l.Attributes[part]
		dst = appendPart(dst, a.Name, text, l.Values[part].asIs && !a.SecretByDefault)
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
