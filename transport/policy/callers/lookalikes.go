package callers

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/diagnosis/evidence"
	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// This file finds the header or the field that an absent attribute was probably meant to read.

// A Search looks for the lookalikes of one attribute. It also serves a later load of the same policy.
type Search struct {
	attribute *Attribute
	// names are those of its sources, without the path to a JSON field or a claim.
	names []string
	// likelyHeaders are tried if a request cannot list its headers.
	likelyHeaders []string
	// isCredential means that callers are told apart by it, and that it is a secret from a header.
	isCredential bool
	// isLogin means that it is one of loginFields.
	isLogin                   bool
	inBody, inCookie, inToken bool
}

// leafOf returns plan for a JSON field or a claim such as org.plan, custom:plan or https://example.com/plan. It keeps
// org.id whole, because that is unrelated to user.id.
func leafOf(kind request.SourceKind, name []byte) []byte {
	leaf := name[bytes.LastIndexAny(name, ".:/")+1:]
	if (kind != request.FromJSON && kind != request.FromClaim) || evidence.IsGenericName(leaf) {
		return name
	}
	return leaf
}

// loginFields are the names of an account in a login form.
var loginFields = []string{"email", "identifier", "login", "user", "username"}

// credentialHeaders are those in which clients most often send an API key.
var credentialHeaders = []string{"Api-Key", "Authorization", "X-Access-Token", "X-Api-Key", "X-Api-Token", "X-Auth-Token", "X-Session-Token"}

// NewSearch returns nil for an attribute that reads no named part of a request. identifies says whether it is a part of
// the key of a rule or a table.
func (p *Config) NewSearch(attribute int, identifies bool) *Search {
	s := &Search{attribute: &p.Attributes[attribute]}
	for _, source := range s.attribute.Sources {
		switch source.Kind {
		case request.FromIP, request.FromExpr, request.FromTable, request.FromCertificate, request.FromPath:
			continue
		}
		name := string(leafOf(source.Kind, []byte(cmp.Or(source.Name, s.attribute.Name))))
		s.names = append(s.names, name)
		s.inBody = s.inBody || source.Kind == request.FromJSON || source.Kind == request.FromForm
		s.inCookie = s.inCookie || source.Kind == request.FromCookie
		s.inToken = s.inToken || source.Kind == request.FromClaim
		isSecretHeader := source.Kind != request.FromCookie && source.Header != "" && (source.Secret || source.IsCredentialHeader)
		s.isCredential = s.isCredential || (identifies && isSecretHeader)
		s.isLogin = s.isLogin || (identifies && s.inBody && slices.Contains(loginFields, name))
	}
	if len(s.names) == 0 {
		return nil
	}
	s.likelyHeaders = slices.Clone(credentialHeaders)
	for _, name := range append([]string{s.attribute.Name}, s.names...) {
		bare := strings.TrimPrefix(pattern.CanonicalHeader(strings.ReplaceAll(name, "_", "-")), "X-")
		s.likelyHeaders = append(s.likelyHeaders, bare, "X-"+bare, "X-"+bare+"-Id")
	}
	return s
}

// AppendLookalike appends a text such as "the header X-Plan" if the request has something that resembles a source of
// the attribute, and that the policy does not read for another.
func (l *Lookup) AppendLookalike(dst []byte, s *Search) (out []byte, found bool) {
	what, name := l.findLookalike(s)
	if name == nil {
		return dst, false
	}
	dst = append(dst, what...)
	if what != inHeader {
		return append(dst, name...), true
	}
	for i, c := range name { // Envoy has headers in lower case
		if (i == 0 || name[i-1] == '-') && 'a' <= c && c <= 'z' {
			c &^= 0x20
		}
		dst = append(dst, c)
	}
	if s.reads(request.FromHeader, name) {
		dst = append(dst, " in another form"...) // such as another scheme
	}
	return dst, true
}

const inHeader = "the header "

// findLookalike returns a nil name if there is none. The name is valid until the next call.
func (l *Lookup) findLookalike(s *Search) (what string, name []byte) {
	switch {
	case s.inBody:
		var kind request.SourceKind
		l.names, kind = l.AppendBodyNames(l.names[:0])
		what, name = sourceNouns[kind], l.findName(s, kind)
	case s.inCookie:
		l.names = l.AppendCookieNames(l.names[:0])
		what, name = sourceNouns[request.FromCookie], l.findName(s, request.FromCookie)
	case s.inToken && l.token.Result == jwt.Valid && l.token.Carrier != nil:
		l.names = l.AppendClaimNames(l.names[:0], &l.token.Carrier.From)
		what, name = sourceNouns[request.FromClaim], l.findName(s, request.FromClaim)
	}
	if name == nil {
		l.names = l.AppendGivenNames(l.names[:0])
		what, name = "the attribute ", l.findName(s, request.FromApplication)
	}
	if name != nil || s.inToken || s.attribute.ComesFromApplication() { // what a client sends cannot stand for those
		return what, name
	}
	l.names = l.AppendHeaderNames(l.names[:0], s.likelyHeaders)
	if name = l.findName(s, request.FromHeader); name != nil {
		return inHeader, name
	}
	l.names = l.AppendCookieNames(l.names[:0])
	for line := range bytes.Lines(l.names) { // a site has many cookies, so only the very name counts
		if name = line[:len(line)-1]; !s.inCookie && bytes.EqualFold([]byte(s.names[0]), name) && !l.isReadByOther(s.attribute, request.FromCookie, name) {
			return sourceNouns[request.FromCookie], name
		}
	}
	if !s.isCredential && !s.attribute.Spoofable { // /signup?plan=pro does not stand for a gateway's X-Plan
		return "", nil
	}
	l.names = l.AppendQueryNames(l.names[:0])
	return sourceNouns[request.FromQuery], l.findName(s, request.FromQuery)
}

// findName returns the name in l.names that resembles the attribute's, or nil. Of several it returns the last in the
// alphabet, so that requests agree whatever the order of their headers.
func (l *Lookup) findName(s *Search, kind request.SourceKind) (best []byte) {
	for line := range bytes.Lines(l.names) {
		name := line[:len(line)-1]
		switch {
		case !s.resembles(kind, name) || l.isReadByOther(s.attribute, kind, name):
		case kind != request.FromHeader && s.names[0] == string(name): // it is in another place
			return name
		case s.isPathMisspelled(kind, name):
			return name
		case bytes.Compare(name, best) > 0:
			best = name
		}
	}
	return best
}

// isPathMisspelled reports whether the whole path of a JSON field or a claim is nearly that of a source. For
// realm_access.role, that holds for realm_access.roles, and not for resource_access.account.roles.
func (s *Search) isPathMisspelled(kind request.SourceKind, path []byte) bool {
	for i := range s.attribute.Sources {
		if own := &s.attribute.Sources[i]; own.Kind == kind && bytes.ContainsRune(path, '.') && evidence.IsSpelledAlike(own.Name, path) {
			return true
		}
	}
	return false
}

func (s *Search) resembles(kind request.SourceKind, name []byte) bool {
	isOwn := s.reads(kind, name)
	name = leafOf(kind, name)
	isName := func(other string) bool { return bytes.EqualFold([]byte(other), name) }
	switch {
	case kind == request.FromHeader && s.isCredential && slices.ContainsFunc(credentialHeaders, isName):
		return true
	case kind == request.FromHeader && slices.ContainsFunc(clientControlledHeaders, isName):
		return false
	case isOwn: // it is empty or repeated
		return false
	case s.isLogin && (kind == request.FromJSON || kind == request.FromForm) && slices.ContainsFunc(loginFields, isName):
		return true
	case evidence.IsSameName(s.attribute.Name, name):
		return true
	}
	return slices.ContainsFunc(s.names, func(own string) bool {
		// Parameters such as page and per_page are unrelated.
		return evidence.IsSameName(own, name) || (kind != request.FromQuery && evidence.IsQualifiedName(own, name))
	})
}

func (s *Search) reads(kind request.SourceKind, name []byte) bool {
	return readsName(s.attribute.Sources, kind, name)
}

func (l *Lookup) isReadByOther(own *Attribute, kind request.SourceKind, name []byte) bool {
	for i := range l.Attributes {
		a := &l.Attributes[i]
		isGiven := kind == request.FromApplication && a.Name == string(name)
		if a.Name != own.Name && (isGiven || (!l.dependsOnAttribute(a, own) && readsName(a.LeafSources, kind, name))) {
			return true
		}
	}
	isCarrier := func(c *Carrier) bool {
		return kind == request.FromHeader && bytes.EqualFold([]byte(c.From.Header), name)
	}
	return l.JWT != nil && slices.ContainsFunc(l.JWT.Carriers, isCarrier)
}

// dependsOnAttribute reports whether a table or an expression of a reads another attribute.
func (p *Config) dependsOnAttribute(a, input *Attribute) bool {
	for i := range a.Sources {
		for k := range a.Sources[i].Of {
			if of := &a.Sources[i].Of[k]; of.Kind == request.FromAttribute {
				if other := &p.Attributes[of.Attribute]; other.Name == input.Name || p.dependsOnAttribute(other, input) {
					return true
				}
			}
		}
	}
	return false
}

// readsName takes FromHeader for all sources in a header, and FromApplication for all that are given by name.
func readsName(sources []request.Source, kind request.SourceKind, name []byte) bool {
	for i := range sources {
		switch s := &sources[i]; {
		case kind == request.FromHeader:
			if bytes.EqualFold([]byte(s.Header), name) {
				return true
			}
		case s.Kind == kind, kind == request.FromApplication && s.Kind == request.FromDescriptor:
			if s.Name == string(name) {
				return true
			}
		}
	}
	return false
}

// SourcesText says where an attribute is read, such as "the header X-Plan or the query parameter plan".
func (a *Attribute) SourcesText() string {
	var texts []string
	for i := range a.Sources {
		switch s := &a.Sources[i]; {
		case s.Kind == request.FromApplication:
			texts = append(texts, "the application")
		case s.WantedScheme() != "":
			texts = append(texts, inHeader+s.Name+" with the scheme "+s.WantedScheme())
		case sourceNouns[s.Kind] != "":
			texts = append(texts, sourceNouns[s.Kind]+s.Name)
		}
	}
	return strings.Join(texts, " or ")
}

var sourceNouns = map[request.SourceKind]string{
	request.FromHeader: inHeader, request.FromQuery: "the query parameter ", request.FromCookie: "the cookie ",
	request.FromJSON: "the JSON field ", request.FromForm: "the form field ", request.FromClaim: "the claim ",
	request.FromDescriptor: "the descriptor entry ",
}

// ValueSoFar returns the value of an attribute without evaluating it. ok is false if nothing has needed it, if it is
// unclear, or if it is a list. An absent value is empty.
func (l *Lookup) ValueSoFar(attribute int) (text []byte, ok bool) {
	switch v := &l.Values[attribute]; v.State {
	case request.Present:
		return l.Text[v.From:v.to], l.listItems(attribute) == nil
	case request.Absent:
		return nil, !v.IsUnclear()
	}
	return nil, false
}

// ItemsSoFar is like ValueSoFar, for a claim with a list. It returns nil for any other value.
func (l *Lookup) ItemsSoFar(attribute int) []string {
	if l.Values[attribute].State != request.Present {
		return nil
	}
	return l.listItems(attribute)
}

// TokenSoFar returns the verdict on the request's token, or jwt.None if nothing has needed it. End leaves it set.
func (l *Lookup) TokenSoFar() jwt.Result { return l.token.Result }

// AppendIdentity appends what tells callers apart by an attribute, without evaluating it: a header as it was sent, which
// may be a secret, or else the value so far.
func (l *Lookup) AppendIdentity(dst []byte, attribute int) []byte {
	sources := l.Attributes[attribute].Sources
	for i := range sources {
		if sources[i].Header == "" {
			continue
		}
		if out, ok := l.Read(dst, &sources[i], nil); ok {
			return out
		}
	}
	value, _ := l.ValueSoFar(attribute)
	return append(dst, value...)
}
