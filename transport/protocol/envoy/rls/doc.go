// Package rls implements version 3 of Envoy's rate limit service (RLS), which Envoy calls for
// routes with `rate_limits`.
//
// The request's domain selects the policy, and each descriptor is matched against the policy's
// rules. A call is all or nothing: if one descriptor is over its limit, the others are refunded.
// The exception is a descriptor with more than one hit, which reports a cost that was already
// incurred and is always charged. Usage reports mark the hits of a denied one as assumed, unless
// its rule has lately had enough calls with 0 hits.
//
// A call can say what it means in quota_mode. CHECK asks whether its hits would be allowed, and spends
// and records nothing. CONSUME charges them, and counts as served.
//
// By default Envoy waits 20ms for a response and then fails open. The service therefore responds
// within three quarters of the call's deadline, at most one second, or within [Timeout] if the call
// has none. It applies the failure mode to anything still undecided.
package rls
