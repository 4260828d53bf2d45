package policy

import (
	"fmt"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/policy/jwt/jwks"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// This file connects a policy's `jwt` section to its keys.

// SetTokenCache replaces the cache that all policies of a process share by default. It is safe for
// concurrent use.
func (p *Policy) SetTokenCache(c *jwt.Cache) {
	if p.identity.JWT != nil {
		p.identity.JWT.Cache.Store(c)
	}
}

// FetchKeys makes f load the keys of the policy's issuers, unless they already have a source. Until
// then, only tokens of issuers with a `jwks_file` can be verified. Nodes and integrations call it
// themselves. It does not wait, and is safe for concurrent use.
func (p *Policy) FetchKeys(f *jwks.Fetcher) {
	if j := p.identity.JWT; j != nil && f.Log != nil && j.Log.Load() == nil {
		j.Log.CompareAndSwap(nil, f.Log.With("policy", p.Name))
	}
	for _, i := range p.Issuers() {
		if i.Source.Load() == nil {
			at := i.Location
			at.SecretFile = p.SecretPath(at.SecretFile)
			i.Source.CompareAndSwap(nil, f.Open(at))
		}
	}
}

// ReviewRejectedTokens verifies the rejected tokens again, if the keys or the `jwt` section have changed.
func (p *Policy) ReviewRejectedTokens(isLast bool) {
	if j := p.identity.JWT; j != nil {
		j.MarkValid()
		j.ReviewMisses(p.Name, isLast)
	}
}

// Issuers returns the entries of `jwt`, in file order.
func (p *Policy) Issuers() []*callers.Issuer {
	if p.identity.JWT == nil {
		return nil
	}
	return p.identity.JWT.Issuers
}

// ValidClaims returns the claims of each valid token of a request, as values for Request.Claims. They
// identify a long request after its token has expired or its key was withdrawn.
func (p *Policy) ValidClaims(r *request.Request, now bucket.Instant) (all [][]byte) {
	if p.identity.JWT == nil {
		return nil
	}
	l := callers.Lookup{Now: now}
	l.Begin(&p.identity, r)
	defer l.End()
	l.EachValidToken(func(text string, _ []jwt.Claim) { all = append(all, jwt.PayloadOf(text)) })
	return all
}

func (m *canonicalWriter) issuers(p *Policy) {
	for _, i := range p.Issuers() {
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
