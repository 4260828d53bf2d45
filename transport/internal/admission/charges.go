package admission

import (
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// A call of Envoy's rate limit service has two kinds of checks. Some ask whether a request may pass.
// The others are charges: they report a cost that was already incurred, such as the tokens of a response.
// If the call is denied, the first kind is rolled back as usual, but every charge must count, unless no
// counter has denied it (mayOverdraw).
//
// For example, a call has three checks, and the last one denies it:
//
//	check           remaining  decision  then
//	1 request       10         allowed   rolled back, so 10 remain
//	charge of 200   1000       allowed   stays spent, so 800 remain
//	charge of 500   300        denied    sent again as an overdraft, so the limit is exceeded by 200

// DecideWithCharges is [Driver.Decide] for Envoy's rate limit service. All checks are one group, but
// those for which isCharge holds are spent even if the call is denied.
//
// It waits only until the deadline, because Envoy fails open on a late response. If isRollingBack,
// that work still uses the round and its plans, so they must not be reused.
func (d *Driver) DecideWithCharges(r *Round, isCharge func(check int) bool) (allowed, isRollingBack bool) {
	r.growDecisions()
	r.recorded = recordedPlans{plans: r.added, isOneRequest: true}
	var sent []transport.Check
	if len(r.Checks) > 0 {
		sent = r.sendAsOneGroup(d)
	}
	n := len(r.Checks)
	ending := endingOf(r.Decisions[:n])
	r.recordAs(d, lifetime.OneRequest, ending, 0, n)
	if ending == lifetime.Admitted {
		const isFree = false
		r.recordUnlimited(d, lifetime.Admitted, isFree)
		return true, false
	}
	isDone := r.keepOnlyCharges(d, sent, isCharge)
	return false, !isDone
}

// sendAsOneGroup decides all checks within the round's deadline, and returns them as they were sent.
func (r *Round) sendAsOneGroup(d *Driver) (sent []transport.Check) {
	start := time.Since(epoch)
	r.isDeadlineStrict = true
	const first = 0 // of the checks
	r.AllOrNothing(first)
	sent = r.send(d, r.batchOf(first, len(r.Checks)), first, r.groups)
	r.completePeeks(d)
	r.latency += time.Since(epoch) - start
	return sent
}

// keepOnlyCharges makes the charges of a denied call count, and rolls back its other checks. It reports
// whether that was done by the deadline. If not, it continues in the background.
func (r *Round) keepOnlyCharges(d *Driver, sent []transport.Check, isCharge func(check int) bool) (isDone bool) {
	var denied overdrafts
	for i := range sent {
		check, decision := &r.Checks[i], &r.Decisions[i]
		switch {
		case !isCharge(i):
			r.rollback.add(sent[i:i+1], r.Decisions[i:i+1])
		case decision.Allowed:
			r.recordAs(d, lifetime.CostOnly, lifetime.Admitted, i, i+1)
		case mayOverdraw(check, decision):
			denied.add(check, decision)
		}
	}
	if denied.isEmpty() && r.rollback.isEmpty() {
		return true
	}
	isDone = runUntil(r.Deadline, func() {
		denied.send(d, r)
		r.rollback.send(d, r)
	})
	if isDone {
		denied.extendDenials() // the overdrafts have postponed the time to retry
	}
	return isDone
}

// runUntil runs work in the background, and reports whether it has finished by the deadline.
func runUntil(deadline time.Time, work func()) (isDone bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	late := time.NewTimer(time.Until(deadline))
	defer late.Stop()
	select {
	case <-done:
		return true
	case <-late.C:
		return false
	}
}
