package ledger

import (
	"net/http"
	"slices"
	"time"
)

// This file says what docs/reference/failures.md allows a request that has met a fault (exposure_test.go). It allows
// the others nothing.

// appliedBy returns when an operator's command had taken effect, if it ever did.
func (a *audit) appliedBy(e event) time.Duration {
	if result := a.commands[e]; result.hasFailed {
		return result.returned + 2*checkTimeout // its messages may still be on their way
	}
	return a.commands[e].returned + messageTime
}

// failedClosed reports whether the failure mode denied a request.
func (a *audit) failedClosed(e *entry) bool {
	lostVerdict := a.mayLoseReport(e) && slices.ContainsFunc(a.rulesOf(e.Path), func(r *rule) bool { return r.Delay > 0 })
	return !e.wasServed && e.status == http.StatusServiceUnavailable && ((a.FailClosed && e.wasUnavailable) || lostVerdict)
}

// reported returns what the usage report has of a number that belongs to a request.
func (a *audit) reported(e *entry, n span) span {
	if a.mayBeUnreported(e) {
		n.low = 0
	}
	return n
}

// hasSlotAtHolder reports whether a request's slot was at the key's only holder for as long as it ran.
func (a *audit) hasSlotAtHolder(r *rule, e *entry) bool {
	return !e.wasUnavailable && !a.diedWithNode(e) && !a.mayLoseReport(e) && !a.meetsFailover(a.life(r, e))
}

// mayLoseSlot reports whether a renewal may have been refused. One that gets no answer is no reason.
func (a *audit) mayLoseSlot(e *entry) bool {
	return slices.ContainsFunc(a.rulesOf(e.Path), func(r *rule) bool {
		w, renewsEvery := a.life(r, e), r.slotTime()/3
		switch {
		case r.Concurrent == 0 || (e.lastMoment()-e.served < renewsEvery && e.Door != ticketDoor): // each report renews
			return false
		case a.has(unplugged): // the holder keeps the slot until it expires
			return a.meetsFailover(w) && a.Faults[len(a.Faults)-1].end()-a.Faults[0].At.duration()+renewsEvery+2*checkTimeout >= r.slotTime()
		case !a.meetsFailover(w) && !a.mayLoseReport(e) && !(e.Door == ticketDoor && a.meetsFailover(route{reportsTo(e.Node), w.holder, false, w.from, w.until})):
			return false
		case e.Door == proxyDoor || e.Door == embeddedDoor || e.Door == envoyDoor: // a node takes a free slot if its own is gone
			return a.rivals(r, e) >= r.Concurrent
		}
		return true
	})
}

// rivals returns how many other requests have the key of a request.
func (a *audit) rivals(r *rule, e *entry) (n int) {
	for _, o := range a.entries {
		if o != e && o.Path == e.Path && r.keyOf(&o.request) == r.keyOf(&e.request) {
			n++
		}
	}
	return n
}

// copies returns how many holders may have decided a request.
func (a *audit) copies(r *rule, e *entry) int {
	if a.meetsFailover(a.admission(r, e)) {
		return 2
	}
	return 1
}

// ownCopy returns what an attempt of o may have spent before the request e was denied. Only a
// request's own attempt at the previous holder counts here.
func (a *audit) ownCopy(r *rule, o, e *entry) span {
	if o != e {
		return exactly(0)
	}
	return span{0, (a.copies(r, e) - 1) * r.reserved()}
}

// mayStillHold reports whether the end of request o may not have reached the holder of request e.
func (a *audit) mayStillHold(r *rule, o, e *entry) bool {
	isLate := a.meetsLoss(a.life(r, o)) || a.mayLoseReport(o)
	return a.mayLoseEnd(r, o) || a.meetsFailover(a.admission(r, e)) || (isLate && a.meetsAnyFault(e.sent, e.sent))
}

// mayLoseEnd reports whether a crash may have lost the end of a request: with its node, or as a rollback that
// its holder had not replicated. A settlement is sent again.
func (a *audit) mayLoseEnd(r *rule, e *entry) bool {
	w := a.life(r, e)
	if a.mayBeUnreplicated(w) && (!e.wasServed || w.startsAt(w.holder)) {
		return true
	}
	at, ok := a.crashOf(e.Node)
	return a.diedWithNode(e) || (ok && w.holder == e.Node && !w.overClient && at <= w.until+unreplicatedTime)
}

// lostEnds returns how many slots of an account may stay taken.
func (a *audit) lostEnds(c *account) (n int) {
	for _, e := range c.entries {
		if a.mayLoseEnd(c.rule, e) {
			n++
		}
	}
	return n
}

// settles reports whether the rule's hits are reserved and then settled.
func (r *rule) settles() bool { return (r.Outcome != 0 && !r.NoReserve) || r.Estimate > 0 || r.BySize }

// countedIfEnforced returns what a request has left in the counter of a rule. Without faults, that is its cost.
func (a *audit) countedIfEnforced(r *rule, e *entry) span {
	n, w := a.cost(r, e), a.spending(r, e)
	reserved, hasID := exactly(r.reserved()), r.settles() || r.Concurrent > 0
	if r.Distinct && a.meetsFailover(w) && a.sharesValue(r, e) {
		return span{0, 1} // only the holder that has seen several checks of a value can undo them
	}
	if a.mayLoseEnd(r, e) || (a.meetsLoss(w) && !e.wasServed && !hasID) { // a refund without an ID is not retried
		n = n.or(reserved)
	}
	if a.meetsFailover(w) && (!r.settles() || a.mayLoseEnd(r, e)) { // otherwise its settlement makes it count once
		n.high = 2 * max(n.high, reserved.high)
	}
	if (e.wasUnavailable && a.mayLackHolder(a.admission(r, e))) || a.mayBeUnreplicated(w) || !a.wasServedAlive(e) {
		n.low = 0
	}
	if r.Count >= 1000 && !r.settles() {
		n = a.withLeases(n, w, e)
	}
	return n
}

// withLeases adds what a fault may do to the lease that a request of a hot key has used or asked for.
func (a *audit) withLeases(n span, w route, e *entry) span {
	w.from, w.until = w.from-leaseTime, w.until+leaseTime
	if a.mayBeUnreplicated(w) {
		n.low = 0
	}
	if at, ok := a.crashOf(e.Node); a.meetsLoss(w) || (ok && at <= w.until+messageTime) {
		n.high += leaseShare
	}
	return n
}

// leaseShare is how many leased hits may be lost for each request of a hot key.
const leaseShare = 8

// sharesValue reports whether another request has the same key and the same distinct value.
func (a *audit) sharesValue(r *rule, e *entry) bool {
	return slices.ContainsFunc(a.entries, func(o *entry) bool {
		return o != e && o.Path == e.Path && o.User == e.User && r.keyOf(&o.request) == r.keyOf(&e.request)
	})
}

// resetIsCertain reports whether a reset has removed what an earlier request spent.
func (a *audit) resetIsCertain(r *rule, e *entry, reset event) bool {
	w, at := a.life(r, e), reset.At.duration()
	isLate := a.meetsLoss(w) || a.mayLoseReport(e)
	chargedLate := isLate && (r.NoReserve || r.Estimate > 0 || r.BySize || e.lastMoment()+2*checkTimeout > at)
	return !chargedLate && !a.commands[reset].hasFailed && !a.mayBeUnreplicated(route{holder: w.holder, from: at, until: a.appliedBy(reset)})
}
