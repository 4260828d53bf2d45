package transport

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// AppendPeeks appends a peek (a check of 0 hits) for each check. It clears Op and Job, because a
// reservation takes a concurrency slot even with 0 hits.
func AppendPeeks(to, checks []Check) []Check {
	from := len(to)
	to = append(to, checks...)
	for i := range to[from:] {
		k := &to[from+i]
		k.Op = bucket.Ask
		k.Job = 0
		k.Hits = 0
		k.Refundable = bucket.RefundableHits
	}
	return to
}

// PeekCosts corrects the results of peeks for checks that cost more than one hit, since a peek only
// reports whether one hit would be allowed. checks hold their cost in Hits. decisions hold the
// results of the peeks and are updated in place. No hits remain spent.
//
// Only the holder can compute the retry time for a cost that does not fit, so PeekCosts sends the
// real check when it expects a denial. If a concurrent refund lets that check through, its hits are
// refunded. Under a lockout the check is a reservation, because hits that look final until then would
// turn another request's denial into a violation. So it is under a concurrency limit, where a plain refund
// would free the slot of another request.
func PeekCosts(c Checker, checks []Check, decisions []Decision, deadline time.Time) {
	again := Request{Deadline: deadline, Unrecorded: true}
	var indexes []int
	for i := range checks {
		d := &decisions[i]
		// What remains of a fair limit may be kept for other tenants.
		fits := d.Allowed && int64(d.Remaining) >= checks[i].Hits && checks[i].Tenant == nil
		if checks[i].Hits <= 1 || d.By < 0 || d.Via == ViaUnavailable || fits {
			continue
		}
		again.Checks, indexes = append(again.Checks, probeOf(checks[i])), append(indexes, i)
	}
	if indexes == nil {
		return
	}
	c.Check(&again)
	for n, i := range indexes {
		// The second check ignores lockouts, so that it does not count as a violation. The lockout
		// that the peek saw may be the longer wait.
		peek, full := &decisions[i], &again.Decisions[n]
		locked := !peek.Allowed && checks[i].Limits[peek.By].LocksOut()
		returnsAttempts := peek.LockedOut && checks[i].Limits[peek.By].Lockout.Resets()
		waitsLonger := !full.Allowed && (full.Never || full.Retry > peek.Retry)
		switch {
		case peek.Allowed && full.Allowed: // the peek has the state before the hits
		case returnsAttempts && full.By == peek.By && !full.Never: // the hits that the second check saw are reset first
		case locked && waitsLonger && full.By == peek.By:
			peek.Retry, peek.Never = full.Retry, full.Never // nothing remains during the lockout
		case !locked || waitsLonger:
			*peek = *full
		}
	}
	if refunds := refundsOfProbes(&again); len(refunds) > 0 {
		c.Check(&Request{Checks: refunds, Deadline: RefundDeadline(deadline), Unrecorded: true})
	}
}

// probeOf returns a check that gets the decision of k, but is no attempt and no demand of its tenant.
func probeOf(k Check) Check {
	k.Op, k.Job, k.Refundable = bucket.Ask, 0, bucket.RefundableHits
	if slices.ContainsFunc(k.Limits, func(l Limit) bool { return l.LocksOut() || l.Unit == bucket.Slots }) {
		k.Op, k.Job, k.Refundable = bucket.Reserve, bucket.JobID(max(rand.Uint64(), 1)), bucket.RefundableAll
	}
	k.Limits = WithoutAttempts(k.Limits)
	if k.Tenant != nil {
		probe := *k.Tenant
		probe.Probe, k.Tenant = true, &probe
	}
	return k
}

// refundsOfProbes returns the checks that take back what probes have spent. A reservation without a
// decision may have taken a concurrency slot, or may still do so. A settlement cancels it either way.
func refundsOfProbes(r *Request) []Check {
	refunds := AppendRefunds(nil, r.Checks, r.Decisions)
	for i, k := range r.Checks {
		if k.Op == bucket.Reserve && r.Decisions[i].Via == ViaUnavailable {
			k.Op, k.Hits, k.Each, k.Waiter = bucket.Settle, 0, false, nil
			refunds = append(refunds, k)
		}
	}
	return refunds
}

// WithoutAttempts returns limits with CountDenied and Lockout cleared, for a check that must not
// count as an attempt. It does not modify its argument.
func WithoutAttempts(limits []Limit) []Limit {
	if !slices.ContainsFunc(limits, func(l Limit) bool { return l.CountDenied || l.LocksOut() }) {
		return limits
	}
	limits = slices.Clone(limits)
	for i := range limits {
		limits[i].CountDenied, limits[i].Lockout = false, bucket.Lockout{}
	}
	return limits
}
