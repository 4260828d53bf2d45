package ledger

import (
	"cmp"
	"slices"
	"time"
)

// This file audits the rules with a delay. Each is a token bucket that holds, and gains each second, Count hits.

// turnTime is how long after its turn a waiter may reach the backend.
const turnTime = 50*time.Millisecond + messageTime

func (a *audit) checkWaiting(c *account) {
	if c.Delay == 0 {
		return
	}
	served := slices.DeleteFunc(slices.Clone(c.entries), func(e *entry) bool {
		w := a.admission(c.rule, e)
		// In a window this short, the other side may admit the same hits again whatever on_split says.
		return !e.wasServed || e.wasUnavailable || a.diedWithNode(e) || a.meetsFailover(w) || a.meetsMerge(w)
	})
	slices.SortFunc(served, func(e, o *entry) int { return cmp.Compare(e.served, o.served) })
	a.checkRate(c, served)
	for _, e := range c.entries {
		if waited := e.decidedBy() - e.sent; waited > a.longestDelay(e)+turnTime && !a.isDisturbed(e) {
			a.report("delay: %+v waited for %v, want at most %v", e.request, waited, a.longestDelay(e))
		}
	}
	if a.hasPredictableTurns(c) {
		a.checkTurns(c, served)
	}
}

func (a *audit) longestDelay(e *entry) time.Duration {
	return slices.MaxFunc(a.rulesOf(e.Path), func(r, o *rule) int { return cmp.Compare(r.Delay, o.Delay) }).Delay.duration()
}

// refillTime returns the time in which a rule's bucket gains some hits.
func (r *rule) refillTime(hits int) time.Duration {
	return time.Duration(hits) * time.Second / time.Duration(r.Count)
}

// checkRate requires that no period has more requests than a full bucket and its refill.
func (a *audit) checkRate(c *account, served []*entry) {
	if len(a.resetsOf(c)) > 0 {
		return
	}
	for i, first := range served {
		began := first.served
		for n, last := range served[i:] {
			if a.isDisturbed(last) { // it may have had its hit long before its other checks were decided
				began = min(began, last.sent)
			}
			if took := last.served - began; took+turnTime < c.refillTime(n+1-c.Count) {
				a.report("delay: %v served %d requests in %v, want at most %d and as many a second", c, n+1, took, c.Count)
				return
			}
		}
	}
}

// checkTurns requires that requests pass in their order of arrival, and as soon as the bucket allows.
func (a *audit) checkTurns(c *account, served []*entry) {
	for i, e := range served {
		if turn := a.latestTurn(c, e); e.served > turn+turnTime {
			a.report("delay: %+v was served at %v, and its turn was at %v at the latest", e.request, e.served, turn)
		}
		for _, o := range served[:i] {
			if o.sent > e.sent+messageTime && o.served+turnTime < e.served {
				a.report("delay: %+v has overtaken %+v", o.request, e.request)
			}
		}
	}
}

// hasPredictableTurns reports whether an account's requests wait for nothing but its bucket, in one queue.
func (a *audit) hasPredictableTurns(c *account) bool {
	hasOtherQueue := slices.ContainsFunc(a.rulesOf(c.Path), func(r *rule) bool { return r != c.rule && r.Delay > 0 })
	return c.Concurrent == 0 && !hasOtherQueue && !a.hasRegions && !slices.ContainsFunc(c.entries, a.isDisturbed)
}

// latestTurn returns when the bucket has a hit for a request, if all that can be ahead of it are.
func (a *audit) latestTurn(c *account, e *entry) (turn time.Duration) {
	isAlone := len(a.rulesOf(c.Path)) == 1 // otherwise a denied request may hold a hit until its rollback
	ahead := slices.DeleteFunc(slices.Clone(c.entries), func(o *entry) bool {
		hasLeftQueue := o.wasDenied() && !a.mayBeBlocked(o) && o.ended+messageTime < e.sent
		return o.sent > e.sent+messageTime || (isAlone && hasLeftQueue)
	})
	// The bucket was last full when one of them arrived.
	for _, first := range ahead {
		since := 0
		for _, o := range ahead {
			if o.sent >= first.sent {
				since++
			}
		}
		turn = max(turn, first.sent+messageTime+c.refillTime(since-c.Count))
	}
	return max(turn, e.sent)
}
