package admission

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine"
	"github.com/stint-limiter/stint/transport/policy"
)

// WaitOptions say how long the requests of a round may wait for their turns.
type WaitOptions struct {
	// They may wait for Most from Arrived, one after another. With 0, none blocks.
	Arrived time.Time
	Most    time.Duration
	// Timeout is how long the nodes may take for each attempt.
	Timeout time.Duration
	// HasLeft reports whether the wait must end, as when the client has disconnected. It may be nil.
	HasLeft func() bool
	// PolicyOf returns the policy that has planned the request that starts with a check, or nil. If its
	// limits change while it waits, Replan must add it to the round again, under the latest policy.
	PolicyOf func(check int) *policy.Policy
	Replan   func(check int, latest *policy.Policy)
}

// DecideWaiting is [Round.Decide] for requests that may wait under any of their limits. It returns how
// long each check has waited.
//
// A group whose checks have a Waiter does not block, because its client repeats it. If it has a place,
// all its decisions are bucket.Queued.
func (r *Round) DecideWaiting(g *Gate, p WaitOptions) (waited []time.Duration) {
	r.growDecisions()
	planned := len(r.Checks) // any further ones are of requests that were planned again
	waited = make([]time.Duration, planned)
	from, firstGroup := 0, 0 // of the checks that are not decided yet
	for i, nextGroup := 0, 0; i < len(r.Checks); {
		w := wait{gate: g, round: r, of: group{i, i + 1}, arrived: p.Arrived, hasLeft: p.HasLeft, hasSlept: i >= planned}
		groupsBefore := r.groups[firstGroup:nextGroup]
		if nextGroup < len(r.groups) && r.groups[nextGroup].from == i {
			w.of, w.groups = r.groups[nextGroup], r.groups[nextGroup:nextGroup+1]
			nextGroup++
		}
		i = w.of.to
		waiter := w.checks()[0].Waiter
		isRepeated := waiter != nil && len(w.groups) > 0
		if !slices.ContainsFunc(w.checks(), mayBeDenied) || (p.Most == 0 && !isRepeated) {
			continue
		}
		r.tryInBatches(g, group{from, w.of.from}, groupsBefore)
		from, firstGroup = w.of.to, nextGroup
		if isRepeated {
			w.askFor(waiter)
		} else if w.block(p) {
			waited[w.of.from] = time.Since(p.Arrived)
			waited = append(waited, make([]time.Duration, len(r.Checks)-len(waited))...)
		}
	}
	r.tryInBatches(g, group{from, len(r.Checks)}, r.groups[firstGroup:])
	r.completePeeks(g)
	r.recordAll(g)
	return waited
}

func mayBeDenied(k transport.Check) bool {
	return k.Op.Asks() && (k.Hits > 0 || k.Op == bucket.Reserve)
}

// block waits for the request's turn, and reports whether that took any time.
func (w *wait) block(p WaitOptions) (hasWaited bool) {
	w.timeout = p.Timeout
	w.waitForAllLimits(p.Most)
	w.id = uint64(w.checks()[0].Job) // the checks of one job count once, so they share a place
	policies := []*policy.Policy{p.PolicyOf(w.of.from)}
	if policies[0] != nil {
		defer w.watchLimits(policies)()
	}
	if w.hasLockout() && !w.peekAll().mayWait {
		w.try()
	} else if result, _ := w.run(); result == WaitCanceled {
		w.withdraw()
	} else if result == outdated {
		w.withdraw()
		p.Replan(w.of.from, w.gate.latest(policies)[0])
		w.round.growDecisions()
	}
	w.round.Deadline = w.deadline()
	return w.hasSlept
}

// withdraw keeps the checks of a request that has left its queue without a verdict out of the records.
// It makes them peeks.
func (w *wait) withdraw() {
	for i := range w.checks() {
		k := &w.checks()[i]
		k.Op, k.Job, k.Hits = bucket.Ask, 0, 0
	}
}

// askFor makes one attempt for a client that waits by itself.
func (w *wait) askFor(waiter *transport.Waiter) {
	w.id, w.arrived = waiter.ID, time.Now().Add(-waiter.Waited)
	w.waitForAllLimits(waiter.Waited + waiter.Left)
	switch next, allowed := w.ask(); {
	case allowed:
	case next.mayWait && next.hasPlace:
		for i := range w.decisions() {
			w.decisions()[i].Turn = bucket.Queued
		}
	default:
		w.leaveQueues(-1)
		w.try()
	}
}

// waitForAllLimits gives each rule and key of the request a queue.
func (w *wait) waitForAllLimits(most time.Duration) {
	w.queueOf = func(check, limit int) (engine.Wait, bool) {
		k := &w.round.Checks[check]
		l := &k.Limits[limit]
		line := l.Policy + "\x00" + l.Rule + "\x00" + string(k.Key)
		if k.Tenant != nil {
			line += "\x00" + string(k.Tenant.Name)
		}
		return engine.Wait{Line: line, Most: most, Places: maxWaiting}, !l.Shadow && !l.LocksOut()
	}
}
