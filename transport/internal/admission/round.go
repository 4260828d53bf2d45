package admission

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// A Round holds the checks of one call and their decisions. All checks go to the Checker in one
// batch, and any refunds in a second one. The result must be the same as if the checks were decided
// one by one. That would not hold if a check counted a hit that is refunded later:
//
//	A: login, keys token and e-mail    token spends, e-mail denies → the token's hit is refunded
//	B: asset, key token                in the same batch it would count A's hit, and could be denied
//
// So a check that shares a key with an earlier group starts a new batch, and A is refunded before B
// is decided. Almost no call has such a pair.
type Round struct {
	Checks    []transport.Check
	Decisions []transport.Decision // one for each of Checks
	Deadline  time.Time
	Waits     bool // a denied check will be retried; see transport.Request

	plans          []*policy.Plan // plans[:used] belong to this call; the rest are kept for reuse
	used           int
	groups         []group             // all-or-nothing groups; checks outside them are independent
	peekPlans      []peekPlan          // the plans that only peek
	refundableKeys map[uint64]struct{} // hashes of the keys in this batch whose hits may be refunded

	latency time.Duration // spent in Decide since Reset

	batch, refunds transport.Request // reused for each batch and for its refunds
}

// A group is Checks[from:to].
type group struct{ from, to int }

type peekPlan struct {
	from int // the plan's checks are Checks[from:]
	plan *policy.Plan
}

// maxPlans bounds the plans kept for reuse, because each retains memory for its keys.
const maxPlans = 64

// NewPlan returns a plan that reuses the memory of an earlier call. It is valid until Reset.
func (r *Round) NewPlan() *policy.Plan {
	if r.used == len(r.plans) {
		r.plans = append(r.plans, new(policy.Plan))
	}
	r.used++
	return r.plans[r.used-1]
}

// Reset empties the round, and keeps its memory.
func (r *Round) Reset() {
	kept := min(len(r.plans), maxPlans)
	clear(r.plans[kept:])
	r.plans, r.used = r.plans[:kept], 0
	clear(r.Checks)
	clear(r.peekPlans)
	clear(r.refunds.Checks)
	r.Checks = r.Checks[:0]
	r.groups = r.groups[:0]
	r.peekPlans = r.peekPlans[:0]
	r.refunds.Checks = r.refunds.Checks[:0]
	r.batch.Checks = nil
	r.batch.Decisions = nil
	r.Waits = false
	r.latency = 0
}

// Add appends the checks of a plan, multiplied by the number of requests, as Checks[from:to]. With
// 0 requests the checks only peek: their decisions say whether one such request would be allowed.
func (r *Round) Add(plan *policy.Plan, requests int64) (from, to int) {
	from = len(r.Checks)
	plan.Looks = requests == 0
	if plan.Looks {
		r.Checks = transport.AppendLooks(r.Checks, plan.Checks)
		r.peekPlans = append(r.peekPlans, peekPlan{from, plan})
		return from, len(r.Checks)
	}
	if requests != 1 {
		plan.Times(requests)
	}
	r.Checks = append(r.Checks, plan.Checks...)
	return from, len(r.Checks)
}

// AllOrNothing makes Checks[from:] a group. If one of them is denied, the others are refunded.
func (r *Round) AllOrNothing(from int) { r.groups = append(r.groups, group{from, len(r.Checks)}) }

// Decide fills in Decisions.
func (r *Round) Decide(c transport.Checker) {
	n := len(r.Checks)
	r.Decisions = slices.Grow(r.Decisions[:0], n)[:n]
	if n == 0 {
		return
	}
	start := time.Since(epoch)
	from, begun := 0, 0 // the next batch starts with Checks[from] and groups[begun]
	next := 0           // the next group
	whole := len(r.groups) == 1 && r.groups[0] == group{0, n}
	for i := 0; i < n && len(r.groups) > 0 && !whole; {
		g, grouped := group{i, i + 1}, next < len(r.groups) && r.groups[next].from == i
		if grouped {
			g = r.groups[next]
		}
		if slices.ContainsFunc(r.Checks[g.from:g.to], r.isRefundable) {
			r.decide(c, from, i, r.groups[begun:next])
			clear(r.refundableKeys)
			from, begun = i, next
		}
		if grouped {
			next++
			r.markRefundable(r.Checks[g.from:g.to])
		}
		i = g.to
	}
	clear(r.refundableKeys)
	r.decide(c, from, n, r.groups[begun:])
	if len(r.peekPlans) > 0 {
		costs := make([]transport.Check, n)
		for _, l := range r.peekPlans {
			copy(costs[l.from:], l.plan.Checks)
		}
		transport.LookCosts(c, costs, r.Decisions, r.Deadline)
	}
	r.latency += time.Since(epoch) - start
}

// decide decides Checks[from:to] in one batch, and refunds what its denied groups spent.
func (r *Round) decide(c transport.Checker, from, to int, groups []group) {
	b := &r.batch
	b.Checks = r.Checks[from:to]
	b.Decisions = r.Decisions[from:to:to]
	b.Deadline = r.Deadline
	b.Waits = r.Waits
	if r.Waits {
		b.Checks = withoutCountDenied(b.Checks)
	}
	known := len(groups) == 1 && groups[0] == group{from, to} && transport.KnownDenied(c, b)
	if !known {
		c.Check(b)
	}
	copy(r.Decisions[from:to], b.Decisions) // needed only if the Checker replaced the slice
	if known {
		return
	}
	refunds := r.refunds.Checks[:0]
	for _, g := range groups {
		if d := r.Decisions[g.from:g.to]; !transport.AllAllowed(d) {
			refunds = transport.AppendGiveBack(refunds, r.Checks[g.from:g.to], d)
			transport.Unrecord(c, r.Checks[g.from:g.to], d)
		}
	}
	r.refunds.Checks = refunds
	if len(refunds) > 0 {
		r.refunds.Deadline, r.refunds.Undo = transport.GiveBackBy(r.Deadline), true
		c.Check(&r.refunds)
	}
}

var keySeed = maphash.MakeSeed()

// hashKey hashes a key. A collision only costs the call one more batch.
func hashKey(key []byte) uint64 { return maphash.Bytes(keySeed, key) }

func (r *Round) markRefundable(checks []transport.Check) {
	if r.refundableKeys == nil {
		r.refundableKeys = map[uint64]struct{}{}
	}
	for i := range checks {
		r.refundableKeys[hashKey(checks[i].Key)] = struct{}{}
	}
}

func (r *Round) isRefundable(k transport.Check) bool {
	_, held := r.refundableKeys[hashKey(k.Key)]
	return held
}
