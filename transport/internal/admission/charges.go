package admission

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// DecideWithCharges is [Driver.Decide] for Envoy's rate limit service. All checks are one group,
// except that those for which isCharge holds report a cost that was already incurred. They are spent
// even if the call is denied.
//
// It waits only until the deadline, because Envoy fails open on a late response. If isBusy, a
// rollback still uses the round and its plans, so they must not be reused.
func (d *Driver) DecideWithCharges(r *Round, isCharge func(check int) bool) (allowed, isBusy bool) {
	n := len(r.Checks)
	r.growDecisions()
	r.recorded = recordedPlans{plans: r.added, isOneRequest: true}
	if n == 0 {
		r.recordAs(d, lifetime.OneRequest, lifetime.Admitted, 0, 0)
		r.recordUnlimited(d, lifetime.Admitted, false)
		return true, false
	}
	start := time.Since(epoch)
	r.isDeadlineStrict = true
	r.AllOrNothing(0)
	sent := r.send(d, r.batchOf(0, n), 0, r.groups)
	r.completePeeks(d)
	r.latency += time.Since(epoch) - start
	ending := endingOf(r.Decisions)
	r.recordAs(d, lifetime.OneRequest, ending, 0, n)
	if ending == lifetime.Admitted {
		r.recordUnlimited(d, lifetime.Admitted, false)
		return true, false
	}

	var overdrafts transport.Request // the charges that were denied
	var indexes []int
	for i := range sent {
		switch k, was := &r.Checks[i], &r.Decisions[i]; {
		case !isCharge(i):
			r.rollback.add(sent[i:i+1], r.Decisions[i:i+1])
		case was.Allowed:
			r.recordAs(d, lifetime.CostOnly, lifetime.Admitted, i, i+1)
		case isDenial(*was) && k.Limits[was.By].Text != transport.Blocked:
			charge := *k
			charge.Op, charge.Each = bucket.Charge, false
			overdrafts.Checks, indexes = append(overdrafts.Checks, charge), append(indexes, i)
			was.Remaining = 0
		}
	}
	if !r.finishByDeadline(d, &overdrafts) {
		return false, true
	}
	for n, i := range indexes {
		if was, now := &r.Decisions[i], &overdrafts.Decisions[n]; now.By >= 0 {
			was.Reset, was.Retry = max(was.Reset, now.Reset), max(was.Retry, now.Reset)
		}
	}
	return false, false
}

// finishByDeadline sends the overdrafts and the rollback, and reports whether they were done in
// time. If not, they continue in the background.
func (r *Round) finishByDeadline(d *Driver, overdrafts *transport.Request) bool {
	if len(overdrafts.Checks) == 0 && r.rollback.isEmpty() {
		return true
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if len(overdrafts.Checks) > 0 {
			overdrafts.Deadline = transport.GiveBackBy(r.Deadline)
			r.bookingAt(d).Ends().Check(overdrafts)
			r.bookingAt(d).Record(&lifetime.Record{Scope: lifetime.Fragment, Checks: overdrafts.Checks, Decisions: overdrafts.Decisions})
		}
		r.rollback.send(d, r)
	}()
	late := time.NewTimer(time.Until(r.Deadline))
	defer late.Stop()
	select {
	case <-done:
		return true
	case <-late.C:
		return false
	}
}
