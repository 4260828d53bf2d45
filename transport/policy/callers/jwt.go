package callers

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// This file evaluates the source `claim`, a claim of a verified JSON Web Token. jwt_reader.go parses
// the policy's `jwt` section.
//
// The claims of an invalid token are absent, as if there were no token. So are those of a token whose
// key is missing, which is Stint's own failure. If the sender can have prevented the verification,
// they are unclear, because the API may accept the token.

// JWT is the `jwt` section of a policy.
type JWT struct {
	Issuers  []*Issuer  // in file order
	Carriers []*Carrier // in the order of their first issuers
	Claims   []string   // the names of the claims that attributes read
	Cache    atomic.Pointer[jwt.Cache]
	// Results counts the tokens that were evaluated.
	Results [jwt.NumResults]atomic.Uint64
	// Log is told when most tokens are rejected. It may be nil.
	Log              atomic.Pointer[slog.Logger]
	rejections       jwt.Rejections
	warnOfRejections rate.Sometimes
}

// An Issuer is one entry of `jwt`.
type Issuer struct {
	jwt.Issuer
	// From is the header, cookie or query parameter with the issuer's tokens.
	From request.Source
}

// A Carrier is a header, cookie or query parameter that has tokens.
type Carrier struct {
	From     request.Source
	verifier *jwt.Verifier
}

// Text returns a text such as `header Authorization`.
func (c *Carrier) Text() string { return request.SourceKinds[c.From.Kind] + " " + c.From.Name }

// defaultCache is for policies that have not been given a cache.
var defaultCache jwt.Cache

// Compile creates the carriers. Call it after the attributes are read.
func (j *JWT) Compile() {
	j.Cache.Store(&defaultCache)
	j.warnOfRejections.Interval = time.Minute
	j.MarkValid()
	for _, first := range j.Issuers {
		if slices.ContainsFunc(j.Carriers, func(c *Carrier) bool { return sameCarrier(&c.From, &first.From) }) {
			continue
		}
		var issuers []*jwt.Issuer
		for _, i := range j.Issuers {
			if sameCarrier(&i.From, &first.From) {
				issuers = append(issuers, &i.Issuer)
			}
		}
		j.Carriers = append(j.Carriers, &Carrier{From: first.From, verifier: jwt.NewVerifier(issuers, j.Claims)})
	}
}

func sameCarrier(a, b *request.Source) bool { return a.Kind == b.Kind && a.Name == b.Name }

// A Token is the outcome of verifying the token of one request.
type Token struct {
	jwt.Verdict
	Carrier *Carrier // nil without a token, and for claims that the request supplies
	isRead  bool
}

// Token verifies the request's token, once per request. Of several tokens, the first valid one
// applies, or else one that may be valid. The policy must have a `jwt` section.
func (l *Lookup) Token() *Token {
	t := &l.token
	if t.isRead {
		return t
	}
	t.isRead = true
	if l.Request.Claims != nil {
		var err error
		t.Result = jwt.Valid
		t.Claims, err = jwt.ParseClaims(l.Request.Claims, l.JWT.Claims)
		if err != nil {
			t.Result = jwt.Malformed
		}
		return t
	}
	for _, carrier := range l.JWT.Carriers {
		verdict := l.verify(carrier)
		if verdict.Result == jwt.Valid || verdict.Result > t.Result { // tokens that may be valid sort last
			t.Verdict, t.Carrier = verdict, carrier
		}
		if verdict.Result == jwt.Valid {
			break
		}
	}
	if t.Result != jwt.None && l.PendingKey() == nil {
		l.JWT.count(&t.Verdict)
	}
	return t
}

// PendingKey returns the key for which the request should wait, or nil. The token's verdict is then
// provisional, and is neither counted nor recorded.
func (l *Lookup) PendingKey() *jwt.PendingKey {
	if !l.MayAwaitKey {
		return nil
	}
	return l.token.Pending
}

// LacksTokenKey reports whether an attribute has needed a token whose key is missing.
func (l *Lookup) LacksTokenKey() bool { return l.token.Result.LacksKey() }

// MayHaveMissedToken reports whether an attribute has needed a token that other keys or another
// `jwt` section may accept.
func (l *Lookup) MayHaveMissedToken() bool {
	return l.LacksTokenKey() || l.token.Result.SuggestsMisconfiguration()
}

// RecordMiss records a request of a policy for which MayHaveMissedToken is true.
func (l *Lookup) RecordMiss(policy string) {
	l.token.RecordMiss(l.JWT.Cache.Load(), l.token.Carrier.scope(policy), l.Now)
}

// ReviewMisses verifies the recorded tokens of a policy again. See [jwt.Verifier.ReviewMisses].
func (j *JWT) ReviewMisses(policy string, isLast bool) {
	_, isSuspect := j.MostlyRejected() // the node may be restarting with a corrected policy
	for _, c := range j.Carriers {
		c.verifier.ReviewMisses(j.Cache.Load(), c.scope(policy), isLast, isSuspect)
	}
}

func (c *Carrier) scope(policy string) string { return policy + " " + c.Text() }

func (l *Lookup) verify(c *Carrier) jwt.Verdict {
	from := len(l.Text)
	text, result := l.appendToken(l.Text, &c.From)
	l.Text = text[:from]
	if result != jwt.Valid {
		return jwt.Verdict{Result: result}
	}
	cache := l.JWT.Cache.Load()
	if claims, ok := c.verifier.Cached(cache, text[from:], l.Now); ok {
		return jwt.Verdict{Result: jwt.Valid, Claims: claims}
	}
	return c.verifier.Verify(cache, string(text[from:]), l.sender(), l.Now)
}

// appendToken appends the value of a carrier. The result is Valid if there is exactly one.
// A check has no headers, so it supplies the header as an attribute.
func (l *Lookup) appendToken(dst []byte, from *request.Source) ([]byte, jwt.Result) {
	reader := &l.Reader
	if l.Request.Header == nil && from.Kind != request.FromQuery {
		given, ok := l.Request.GivenHeader(from.Header)
		if !ok || given == "" {
			return dst, jwt.None
		}
		if from.Kind == request.FromHeader {
			return append(dst, given...), jwt.Valid
		}
		reader = &request.Reader{Request: &request.Request{Header: func(string) []string { return []string{given} }}}
	}
	text, ok := reader.Read(dst, from, nil)
	switch {
	case ok && len(text) > len(dst):
		return text, jwt.Valid
	case reader.IsSent(from):
		return dst, jwt.Unreadable
	}
	return dst, jwt.None
}

// sender returns the client's address, which is invalid if it is not known.
func (l *Lookup) sender() netip.Addr {
	if given, ok := l.Request.Given("ip"); ok {
		return caller.ParseAddr(strings.TrimSpace(given))
	}
	return l.ClientIP.Address(l.Request)
}

// claimValue returns the value of a source `claim`. It is valid until the next call.
func (l *Lookup) claimValue(s *request.Source) (value []byte, unclear bool) {
	t := l.Token()
	if t.Result != jwt.Valid {
		return nil, t.Result.IsUnclear()
	}
	l.cell = append(l.cell[:0], t.Claims[s.Claim].Text...)
	return l.cell, false
}

// ReadsClaim reports whether an attribute depends on the request's token.
func (p *Config) ReadsClaim(attribute int) bool {
	return p.JWT != nil && slices.ContainsFunc(p.Attributes[attribute].LeafSources, isClaim)
}

func isClaim(s request.Source) bool { return s.Kind == request.FromClaim }

// listItems returns the items of a present attribute, or nil unless it is a claim with a list.
func (l *Lookup) listItems(attribute int) []string {
	if l.scope == namedCaller {
		return l.namedItems(attribute)
	}
	recorded := l.Request.Recorded
	if l.token.Claims == nil && recorded == nil {
		return nil
	}
	a, v := &l.Attributes[attribute], &l.Values[attribute]
	if _, given := l.Request.Given(a.Name); given {
		return nil
	}
	if recorded != nil {
		return recorded.Lists[a.Name]
	}
	if s := &a.Sources[v.source]; s.Kind == request.FromClaim {
		return l.token.Claims[s.Claim].Items
	}
	return nil
}

// namedItems returns the items of a claim that an operator has copied from a key. A key does not say
// whether a value with spaces was a list, so the whole value counts as an item too.
func (l *Lookup) namedItems(attribute int) []string {
	a := &l.Attributes[attribute]
	text, _ := l.Request.Given(a.Name)
	if a.Secret || !slices.ContainsFunc(a.Sources, isClaim) || !strings.ContainsAny(text, " %") {
		return nil
	}
	return append(jwt.ItemsOf(text), text)
}

// itemForm returns how the items of an attribute's list are normalized and hashed.
func (l *Lookup) itemForm(attribute int) (lower, secret bool) {
	a := &l.Attributes[attribute]
	if l.Request.Recorded != nil || l.scope == namedCaller { // it is not known which source had the list
		return a.Lower, a.isAlwaysSecret()
	}
	s := &a.Sources[l.Values[attribute].source]
	return s.Lower, s.Secret
}

// hasItem reports whether a condition names one of the items of its attribute.
func (l *Lookup) hasItem(c *Condition, items []string) (found bool) {
	lower, secret := l.itemForm(c.Attribute)
	for _, item := range items {
		l.withValue(item, lower, secret, func(v AttributeValue) { found = l.hasValue(c, &v) })
		if found {
			return true
		}
	}
	return false
}

// withValue calls f with a text that is normalized and hashed like an attribute's value, unless that
// is empty.
func (l *Lookup) withValue(text string, lower, secret bool, f func(AttributeValue)) {
	end := len(l.Text)
	v := AttributeValue{From: end}
	l.Text = append(l.Text, text...)
	l.finish(&v, lower, secret)
	if v.State == request.Present {
		f(v)
	}
	l.Text = l.Text[:end]
}
