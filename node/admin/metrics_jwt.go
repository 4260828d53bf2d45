package admin

import "github.com/stint-limiter/stint/transport/policy/tokens"

// collectJWT reports on the tokens and keys of the policies that have a `jwt` section.
func (a *api) collectJWT(to scrape) {
	hasJWT := false
	for _, p := range a.activePolicies() {
		results := p.TokenStats()
		if results == nil {
			continue
		}
		hasJWT = true
		keys, failing := map[string]int{}, map[string]bool{}
		for _, i := range p.Issuers() { // an issuer may have several entries: report the worst
			if n, seen := keys[i.Issuer]; !seen || i.Keys < n {
				keys[i.Issuer] = i.Keys
			}
			failing[i.Issuer] = failing[i.Issuer] || i.Err != nil
		}
		to := to.withLabels(p.Name)
		to.metric("jwt_tokens_total",
			"JSON Web Tokens that a policy evaluated. result is valid, or why the token has no claims: malformed, unsigned, "+
				"wrong-issuer, wrong-audience, expired, not-yet-valid, wrong-algorithm, bad-signature, unreadable, unknown-key, "+
				"no-keys or throttled.", results, "policy", "result")
		to.metric("jwt_keys", "Keys with which this node verifies the tokens of an issuer.", keys, "policy", "issuer")
		to.metric("jwt_keys_failing",
			"1 if the last attempt to load the keys of an issuer failed. The last good keys stay in use.", failing, "policy", "issuer")
		if r := tokens.MostlyRejected(p); r != nil {
			to.withLabels(p.Name, r.Result, r.Have, r.Expected).metric("jwt_mostly_rejected",
				"1 while a policy rejects most well-formed tokens, and otherwise absent. "+
					"have is the issuer and audience of most of them, and expected those of the policy.",
				true, "policy", "result", "have", "expected")
		}
	}
	if hasJWT {
		to.metric("jwt_cache_bytes", "Estimated memory of the cache of verified tokens.", a.TokenCacheBytes())
	}
}
