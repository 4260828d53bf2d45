package policy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/internal/engine/callers"
	"github.com/stint-limiter/stint/transport/internal/engine/jwt"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
	"github.com/stint-limiter/stint/transport/jwks"
	"github.com/stint-limiter/stint/transport/policy/internal/bridge"
)

// This file connects a policy's `jwt` section to its keys, and reports on it.

// A TokenCache remembers verified JSON Web Tokens in bounded memory, and bounds the CPU time for
// invalid ones. The zero value is ready to use.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type TokenCache = jwt.Cache

// SetTokenCache replaces the cache that all policies of a process share by default. It is safe for
// concurrent use.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) SetTokenCache(c *TokenCache) {
	if p.identity.JWT != nil {
		p.identity.JWT.Cache.Store(c)
	}
}

// FetchKeys makes f load the keys of the policy's issuers, unless they already have a source. Until
// then, only tokens of issuers with a `jwks_file` can be verified. Nodes and integrations call it
// themselves. It does not wait, and is safe for concurrent use.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) FetchKeys(f *jwks.Fetcher) {
	if j := p.identity.JWT; j != nil && f.Log != nil && j.Log.Load() == nil {
		j.Log.CompareAndSwap(nil, f.Log.With("policy", p.Name))
	}
	for _, i := range p.issuers() {
		if i.Source.Load() == nil {
			i.Source.CompareAndSwap(nil, f.Open(i.Location))
		}
	}
}

// WaitForKeys waits until the first attempt to load each issuer's keys has ended, or ctx is done.
// [Policy.Issuers] reports the outcome.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) WaitForKeys(ctx context.Context) {
	for _, i := range p.issuers() {
		if source := i.Source.Load(); source != nil {
			select {
			case <-source.Attempted():
			case <-ctx.Done():
			}
		}
	}
}

// ReviewRejectedTokens implements [bridge.Policy].
func (p policyHooks) ReviewRejectedTokens(isLast bool) {
	if j := p.identity.JWT; j != nil {
		j.MarkValid()
		j.ReviewMisses(p.Name, isLast)
	}
}

func (p *Policy) issuers() []*callers.Issuer {
	if p.identity.JWT == nil {
		return nil
	}
	return p.identity.JWT.Issuers
}

// An IssuerStatus describes the keys of one issuer of JSON Web Tokens.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type IssuerStatus struct {
	Issuer string
	// Keys is the number of keys in use.
	Keys int
	// Err says why the last attempt to load the keys failed, or is nil. It has no secrets.
	Err error
	// HasSecretFile reports that the keys are shared secrets.
	HasSecretFile bool
}

// Issuers returns the status of each entry of `jwt`, in file order.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) Issuers() []IssuerStatus {
	var list []IssuerStatus
	for _, i := range p.issuers() {
		status := IssuerStatus{Issuer: i.Location.Issuer, HasSecretFile: i.SecretFile != ""}
		if keys := i.Keys(); keys != nil {
			status.Keys = len(keys.Keys)
		}
		if source := i.Source.Load(); source != nil {
			status.Err = source.Err()
		}
		list = append(list, status)
	}
	return list
}

// TokenStats returns how many tokens had each result, such as valid or expired. It returns nil
// without a `jwt` section. The counts restart from zero when the policy is reloaded.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) TokenStats() map[string]uint64 {
	if p.identity.JWT == nil {
		return nil
	}
	counts := map[string]uint64{}
	for result := jwt.Valid; result < jwt.NumResults; result++ {
		counts[result.String()] = p.identity.JWT.Results[result].Load()
	}
	return counts
}

// RejectedTokens implements [bridge.Policy].
func (p policyHooks) RejectedTokens() *bridge.RejectedTokens {
	j := p.identity.JWT
	if j == nil {
		return nil
	}
	m, ok := j.MostlyRejected()
	if !ok {
		return nil
	}
	return &bridge.RejectedTokens{
		Rejected: m.Rejected, Valid: m.Valid, Result: m.Commonest.Result.String(),
		Have: callers.StatedText(m.Commonest.Stated), Expected: j.ExpectedText(),
	}
}

// ValidClaims implements [bridge.Policy].
func (p policyHooks) ValidClaims(r *Request, now bucket.Instant) (all [][]byte) {
	if p.identity.JWT == nil {
		return nil
	}
	l := callers.Lookup{Now: now}
	l.Begin(&p.identity, r)
	defer l.End()
	l.EachValidToken(func(text string, _ []jwt.Claim) { all = append(all, jwt.PayloadOf(text)) })
	return all
}

// checkClaims returns an error if the claims of a sample request cannot be used.
func (p *Policy) checkClaims(claims []byte) error {
	if claims == nil {
		return nil
	}
	if p.identity.JWT == nil {
		return errors.New("claims have no effect, because the policy has no jwt section")
	}
	_, err := jwt.ParseClaims(claims, nil)
	return err
}

// explainToken writes a line that says whether the request's token is valid, and if not, why.
func (t *Trial) explainToken(r *Request, prefix string, w io.Writer) {
	if t.policy.identity.JWT == nil {
		return
	}
	l := callers.Lookup{Now: t.node.Now}
	l.Begin(&t.policy.identity, r)
	defer l.End()
	token := l.Token()
	switch {
	case token.Result == jwt.None:
		fmt.Fprintf(w, "%sno token in %s: all claims are absent\n", prefix, t.policy.carriersText())
	case token.Carrier == nil:
		fmt.Fprintf(w, "%sthe given claims stand for a valid token\n", prefix)
	default:
		fmt.Fprintf(w, "%stoken in %s: %s: %s%s\n", prefix, token.Carrier.Text(), token.Result, token.Result.Reason(), effectOf(token.Result))
	}
	if token.Result == jwt.WrongIssuer || token.Result == jwt.WrongAudience {
		fmt.Fprintf(w, "%sit has %s; the policy expects %s\n", prefix, callers.StatedText(token.Stated), t.policy.identity.JWT.ExpectedText())
	}
}

func effectOf(result jwt.Result) string {
	switch {
	case result == jwt.Valid:
		return ""
	case result.LacksKey():
		return ", so failure_mode applies; if it allows, all claims are absent"
	case result.IsUnclear():
		return ", so all claims are unclear"
	}
	return ", so all claims are absent"
}

func (p *Policy) carriersText() string {
	return yamlfile.Printable(yamlfile.Join(p.identity.JWT.Carriers, " or ", func(c **callers.Carrier) string { return (*c).Text() }))
}

// issuerLine returns a text such as `tokens of https://id.example.com/ for api in header
// Authorization, with keys from jwks.json`.
func issuerLine(i *callers.Issuer) string {
	keys := "OpenID Connect discovery"
	switch {
	case i.URL != "":
		keys = jwks.Host(i.URL)
	case i.File != "":
		keys = i.File
	case i.SecretFile != "":
		keys = i.SecretFile
	}
	return yamlfile.Printable(fmt.Sprintf("tokens of %s for %s in %s %s, with keys from %s",
		i.Location.Issuer, strings.Join(i.Audiences, " or "), request.SourceKinds[i.From.Kind], i.From.Name, keys))
}

// claimSources returns the headers that a source `claim` depends on.
func (p *Policy) claimSources(attribute string, s *request.Source) []Source {
	var list []Source
	for _, c := range p.identity.JWT.Carriers {
		list = append(list, Source{Attribute: attribute, Text: "claim: " + s.Name + ", in " + c.Text(), Header: c.From.Header})
	}
	return list
}

func (m *canonicalWriter) issuers(p *Policy) {
	for _, i := range p.issuers() {
		m.line("jwt", i.Location.Issuer, request.SourceKinds[i.From.Kind], i.From.Name)
		m.line(" audience", i.Audiences...)
		m.line(" keys", i.URL, i.SecretFile, i.Algorithm)
		// A default adds no line, so that a policy has the same digest as in earlier releases.
		if i.Leeway != jwt.DefaultLeeway {
			m.line(" leeway", i.Leeway.String())
		}
		if i.Signer != "" {
			m.line(" signer", i.Signer)
		}
		if i.File != "" {
			m.line(" key set", fmt.Sprintf("%x", i.Keys().Fingerprint))
		}
	}
}

// lintJWT reports a `jwt` section that has no effect or merges callers, and tokens that are counted
// instead of their users.
func (d *parser) lintJWT() {
	config := d.p.identity.JWT
	if config == nil {
		d.lintBearerKeys()
		return
	}
	if len(config.Claims) == 0 {
		d.At(Warning, d.JWTAt, "attributes: { user: { claim: sub } }", "jwt has no effect: no attribute reads a claim")
		return
	}
	d.lintClaimKeys()
	isOther := func(i *callers.Issuer) bool {
		sharesTenants := strings.Contains(i.Location.Issuer, jwks.TenantID) && !slices.Contains(config.Claims, "tid")
		return sharesTenants || i.Location.Issuer != config.Issuers[0].Location.Issuer
	}
	if slices.ContainsFunc(config.Issuers, isOther) && !slices.Contains(config.Claims, "iss") {
		d.At(Note, d.JWTAt, "add issuer: { claim: iss } to attributes, and count by issuer+user",
			"callers of different issuers share their counters if their claims are equal")
	}
}

// lintClaimKeys reports the rules that count only requests with a valid token.
func (d *parser) lintClaimKeys() {
	id := &d.p.identity
	onlyFromClaims := func(attribute int) bool {
		return yamlfile.Every(id.Attributes[attribute].LeafSources, func(s *request.Source) bool { return s.Kind == request.FromClaim })
	}
	needsToken := func(k *callers.Key) bool {
		return slices.ContainsFunc(*k, func(part int) bool { return id.ReadsClaim(part) && onlyFromClaims(part) })
	}
	selectsByClaim := func(c callers.Condition) bool { return id.ReadsClaim(c.Attribute) && c.Absent == c.Not }
	for _, r := range d.p.rules {
		if len(r.keys) > 0 && !r.unlimited && yamlfile.Every(r.keys, needsToken) && !slices.ContainsFunc(r.when, selectsByClaim) {
			d.At(Warning, r.at.name, "end its key with ip", "rule %s counts only by claims, so it does not limit requests "+
				"without a valid token, nor any request while the issuer's keys are missing", yamlfile.Quote(r.name))
		}
	}
}

func (d *parser) lintBearerKeys() {
	isBearer := func(s request.Source) bool {
		return s.Kind == request.FromBearer || (s.Kind == request.FromHeader && strings.EqualFold(s.Scheme, "Bearer"))
	}
	for index := range d.p.identity.Attributes {
		a := &d.p.identity.Attributes[index]
		isKey := slices.ContainsFunc(d.p.rules, func(r *rule) bool { return r.keyWith(index) >= 0 })
		if isKey && slices.ContainsFunc(a.Sources, isBearer) {
			d.At(Note, d.NameAt[index], "for JWTs, add a jwt section and count by user: { claim: sub }",
				"%s is a bearer token, so a refreshed token starts a new count", a.Name)
		}
	}
}
