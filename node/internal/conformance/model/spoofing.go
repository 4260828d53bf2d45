package model

import (
	"slices"
	"strings"
)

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

// keysPassedOver returns the alternatives with a spoofed part that come before the caller's. isStandIn reports whether
// any that was tried has such a part.
func (r evaluation) keysPassedOver(rule *Rule, caller Caller) (passedOver Key, isStandIn bool) {
	isSpoofed := func(alternative string) bool {
		return slices.ContainsFunc(strings.Split(alternative, "+"), r.isSpoofableKey)
	}
	isUnclear := slices.ContainsFunc(caller, func(f Field) bool { return f.Value == unclearText })
	for _, alternative := range r.keyOf(rule) {
		isStandIn = isStandIn || isSpoofed(alternative)
		if own, ok := r.forKeys().callerBy(alternative, isUnclear); ok && slices.Equal(own, caller) {
			break
		}
		if isSpoofed(alternative) {
			passedOver = append(passedOver, alternative)
		}
	}
	return passedOver, isStandIn || (isUnclear && slices.ContainsFunc(r.keyOf(rule), isSpoofed))
}

// standInCharges returns the charges of a request whose key is not believed: one to the stand-in, and one to the account
// that its believed parts name. No response clears the last of them.
func (r evaluation) standInCharges(rule *Rule, standIn Caller, passedOver Key) []charge {
	charges := r.chargeTo(rule, standIn)
	ofStandIn := len(charges)
	for _, alternative := range passedOver {
		if account, ok := r.accountBy(rule, alternative); ok {
			charges = append(charges, r.chargeTo(rule, account)...)
			break
		}
	}
	for i := range charges {
		charges[i].isStandIn = i >= ofStandIn || len(charges) == ofStandIn // beside an account, the stand-in may be cleared
	}
	return charges
}

// accountBy returns the caller of an alternative, with its spoofed parts unclear. ok is false unless a believed part is
// the field of a login, or any name under a rule that counts failures.
func (r evaluation) accountBy(rule *Rule, alternative string) (account Caller, ok bool) {
	countsFailures := rule.Outcomes != nil && (len(rule.Outcomes.Clear) > 0 || !rule.Outcomes.count(200))
	isField := func(s Source) bool { return s.Kind == FromJSON || s.Kind == FromForm }
	isAddress := func(s Source) bool { return s.Kind == FromNetwork }
	for name := range strings.SplitSeq(alternative, "+") {
		if r.isSpoofableKey(name) {
			account = append(account, Field{name, unclearText})
			continue
		}
		part, isPresent := r.callerBy(name, true)
		if !isPresent {
			return nil, false
		}
		account = append(account, part...)
		if a := r.policy.Attribute(name); a != nil && !slices.ContainsFunc(a.Sources, isAddress) {
			isLogin := (name == "email" || name == "user") && slices.ContainsFunc(a.Sources, isField)
			ok = ok || countsFailures || isLogin
		}
	}
	return account, ok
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
