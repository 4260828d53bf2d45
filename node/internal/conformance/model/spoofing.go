package model

import "slices"

// GatewayHeaders are the headers in generated requests that only a gateway may set.
var GatewayHeaders = []string{"X-User-Id", "X-Plan", "X-Quota", "X-Org", "X-Cost", "X-Billing-Day"}

// isFromUntrustedClient reports whether the gateway headers of the request may be spoofed.
func (r evaluation) isFromUntrustedClient() bool {
	if r.hasSilentCallback() {
		return true
	}
	mayBeClient := r.via == Proxy || r.via == Middleware || r.via == BeginEnd
	return mayBeClient && !r.policy.ClientIP.trusts(r.request.Peer, 1)
}

func (r evaluation) hasPublicPeer() bool {
	return !r.request.Peer.IsPrivate() && !r.request.Peer.IsLoopback()
}

// keysTrustPeer reports whether keys accept the headers of a peer that is not listed. They do so from a private
// address, unless the policy has `trusted_proxies`.
func (r evaluation) keysTrustPeer() bool { return r.policy.ClientIP == nil && !r.hasPublicPeer() }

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

// forKeys returns the evaluation from which keys are taken.
func (r evaluation) forKeys() evaluation {
	if r.keysTrustPeer() {
		return r
	}
	return r.withoutSpoofed()
}

// isSendersOwn reports whether a key has a part that no other client can state.
func (r evaluation) isSendersOwn(caller Caller) bool {
	isPublic := func(s Source) bool {
		return slices.Contains([]SourceKind{FromQuery, FromPath, FromJSON, FromForm}, s.Kind)
	}
	return slices.ContainsFunc(caller, func(f Field) bool {
		i := slices.IndexFunc(r.policy.Attributes, func(a Attribute) bool { return a.Name == f.Name })
		return i < 0 || !slices.ContainsFunc(r.policy.Attributes[i].Sources, isPublic)
	})
}

// isSpoofableKey reports whether an untrusted client could choose this attribute of its key.
func (r evaluation) isSpoofableKey(name string) bool {
	if r.keysTrustPeer() || !r.isFromUntrustedClient() {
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
	e := evaluation{policy: p, request: r, via: via}
	if e.keysTrustPeer() {
		return r
	}
	return e.withoutSpoofed().request
}
