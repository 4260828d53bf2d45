package lint

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/jwt/jwks"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds mistakes in counting callers by their tokens.

// checkJWT reports a `jwt` section that has no effect or merges callers.
func (f *File) checkJWT() {
	config := f.Callers.JWT
	if config == nil {
		return
	}
	if len(config.Claims) == 0 {
		f.At(yamlfile.Warning, f.JWTAt, "attributes: { user: { claim: sub } }", "jwt has no effect: no attribute reads a claim")
		return
	}
	f.checkClaimKeys()
	isOther := func(i *callers.Issuer) bool {
		sharesTenants := strings.Contains(i.Location.Issuer, jwks.TenantID) && !slices.Contains(config.Claims, "tid")
		return sharesTenants || i.Location.Issuer != config.Issuers[0].Location.Issuer
	}
	if slices.ContainsFunc(config.Issuers, isOther) && !slices.Contains(config.Claims, "iss") {
		f.At(yamlfile.Warning, f.JWTAt, "add issuer: { claim: iss } to attributes, and count by issuer+user",
			"callers of different issuers share their counters if their claims are equal")
	}
}

// checkClaimKeys reports the rules that count only requests with a valid token.
func (f *File) checkClaimKeys() {
	id := f.Callers
	onlyFromClaims := func(attribute int) bool {
		return yamlfile.Every(id.Attributes[attribute].LeafSources, func(s *request.Source) bool { return s.Kind == request.FromClaim })
	}
	needsToken := func(k *callers.Key) bool {
		return slices.ContainsFunc(*k, func(part int) bool { return id.ReadsClaim(part) && onlyFromClaims(part) })
	}
	selectsByClaim := func(c callers.Condition) bool { return id.ReadsClaim(c.Attribute) && c.Absent == c.Not }
	for _, r := range f.Policy.Rules {
		if len(r.Keys) > 0 && !r.Unlimited && yamlfile.Every(r.Keys, needsToken) && !slices.ContainsFunc(r.When, selectsByClaim) {
			f.At(yamlfile.Warning, r.At.Name, "end its key with ip", "rule %s counts only by claims, so it does not limit requests "+
				"without a valid token, nor any request while the issuer's keys are missing", yamlfile.Quote(r.Name))
		}
	}
}
