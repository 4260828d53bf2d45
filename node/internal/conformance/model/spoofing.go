package model

import "slices"

// GatewayHeaders are the headers in generated requests that only a gateway may set.
var GatewayHeaders = []string{"X-User-Id", "X-Plan", "X-Quota", "X-Org", "X-Cost", "X-Billing-Day"}

// isFromUntrustedClient reports whether the gateway headers of the request may be spoofed.
func (r evaluation) isFromUntrustedClient() bool {
	if r.hasSilentCallback() {
		return true
	}
	return (r.via == Proxy || r.via == BeginEnd) && !r.policy.ClientIP.trusts(r.request.Peer, 1)
}

// withoutSpoofed returns the evaluation without the headers that may be spoofed. Each condition,
// cost and quota is evaluated with and without them, and the stricter result applies.
func (r evaluation) withoutSpoofed() evaluation {
	if r.isFromUntrustedClient() {
		for _, header := range GatewayHeaders {
			r.request.Headers = r.request.Headers.Without(header)
		}
	}
	return r
}

// variantsForKeys returns the evaluations from which keys are taken. Without `trusted_proxies`,
// keys accept the headers of any client.
func (r evaluation) variantsForKeys() []evaluation {
	if r.policy.ClientIP == nil {
		return []evaluation{r}
	}
	return []evaluation{r, r.withoutSpoofed()}
}

// isSpoofableKey reports whether an untrusted client could choose this attribute of its key.
func (r evaluation) isSpoofableKey(name string) bool {
	if r.policy.ClientIP == nil || !r.isFromUntrustedClient() {
		return false
	}
	isSent := func(header string) bool { return r.request.Headers.Get(header) != "" }
	return slices.ContainsFunc(r.gatewayHeadersOf(name), isSent)
}

// KnownToQuotaPage returns the parts of r by which the quota page identifies its caller.
func (p *Policy) KnownToQuotaPage(r Request, via Integration) Request {
	r.Query = nil
	r.JSON = nil
	r.Form = nil
	r.MalformedJSON = false
	if p.ClientIP == nil {
		return r
	}
	return evaluation{policy: p, request: r, via: via}.withoutSpoofed().request
}
