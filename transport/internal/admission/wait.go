package admission

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine"
)

// This file makes a request wait for its turn. The holder of a key keeps the queue and predicts the turn
// (transport.Waiter). The request repeats its checks until they pass, and spends nothing before.
//
// A request stands in one queue at a time, that of the rule with the longest wait. If it stood in several,
// it would keep hits from others that it cannot use yet, and two requests could wait for each other.

const (
	// pollInterval is the longest pause between two checks of a waiter. They keep its place, and find
	// out whether a waiter ahead has left.
	pollInterval = 250 * time.Millisecond
	// turnGrace is how long past its time a request still waits, if it was predicted to pass. Its turn
	// may come at the very end, and each request ahead of it takes its own a little late.
	turnGrace = 50 * time.Millisecond
)

// A wait is the state of one request that may wait.
type wait struct {
	gate   *Gate
	round  *Round
	of     group   // the request's checks in the round
	groups []group // of, if they are all-or-nothing; otherwise empty
	// queueOf returns the queue for a limit of one of the round's checks. ok is false if the request does
	// not wait for that limit.
	queueOf func(check, limit int) (queue engine.Wait, ok bool)
	// onDenial prepares the checks for another attempt. It may be nil.
	onDenial func()
	timeout  time.Duration // of each attempt; with 0, the round's deadline stands

	// The client has left if gone is closed or hasLeft returns true. Both may be nil.
	gone    <-chan struct{}
	hasLeft func() bool
	// isOutdated reports whether the request must be planned again. It may be nil.
	isOutdated func() bool

	id      uint64
	arrived time.Time
	triedAt time.Time
	// line names the queue in which the request stands. It is "" until that is known, and the request
	// then asks for a place in all of them.
	line string
	// hasSlept means that the request has been in a queue. Until then it is denied by any limit that it
	// does not wait for.
	hasSlept bool
	local    *waiter // its place among the integration's own waiters, or nil
}

func (w *wait) checks() []transport.Check       { return w.round.Checks[w.of.from:w.of.to] }
func (w *wait) decisions() []transport.Decision { return w.round.Decisions[w.of.from:w.of.to] }

// try checks the request once, and reports whether it is allowed. If not, it has spent nothing.
func (w *wait) try() (allowed bool) {
	w.triedAt = time.Now()
	w.round.Deadline = w.deadline()
	w.round.tryBatch(w.gate, w.of.from, w.of.to, w.groups)
	w.round.latency += time.Since(w.triedAt)
	return transport.AllAllowed(w.decisions())
}

func (w *wait) deadline() time.Time {
	if w.timeout == 0 {
		return w.round.Deadline
	}
	return time.Now().Add(w.timeout)
}

// tryEarly is try for a request that may wait if it is denied. That denial counts no attempt, so a
// request that cannot wait after all must call try.
func (w *wait) tryEarly() (allowed bool) {
	w.round.mayRetry = true
	allowed = w.try()
	w.round.mayRetry = false
	if !allowed && w.onDenial != nil {
		w.onDenial()
	}
	return allowed
}

// hasLockout reports whether a denial of the request may be a violation.
func (w *wait) hasLockout() bool {
	return slices.ContainsFunc(w.checks(), func(k transport.Check) bool {
		return slices.ContainsFunc(k.Limits, func(l transport.Limit) bool { return l.LocksOut() })
	})
}

// peekAll returns the outlook of the request without sending its real checks.
func (w *wait) peekAll() outlook {
	r := transport.Request{Checks: transport.AppendLooks(nil, w.checks()), Deadline: w.deadline()}
	for i := range r.Checks {
		r.Checks[i].Each = true
	}
	w.gate.Checker.Check(&r)
	transport.LookCosts(w.gate.Checker, w.checks(), r.Decisions, r.Deadline)
	return w.outlook(r.Decisions)
}

// run decides the request, and waits if it can pass in time. Unless the client has left, the server is
// stopping or the checks are outdated, the round then has its final decisions.
func (w *wait) run() (result WaitResult, isDecided bool) {
	w.id = cmp.Or(w.id, rand.Uint64(), 1)
	defer func() { w.gate.Queues.leave(w.local) }()
	next, allowed := w.ask()
	for !allowed && next.mayWait && w.joinLocally(&next) {
		w.hasSlept = true
		if ended := w.awaitTurn(&next); ended != NotQueued {
			w.leaveQueues(-1)
			return ended, false
		}
		next, allowed = w.ask()
	}
	if !allowed {
		w.leaveQueues(-1)
		allowed = w.try()
	}
	switch {
	case !w.hasSlept:
		return NotQueued, true
	case allowed:
		return WaitAllowed, true
	}
	return WaitDenied, true
}

// ask checks the request as a waiter. If it is denied and may wait, it has a place in the queue that the
// outlook names, and in no other.
func (w *wait) ask() (next outlook, allowed bool) {
	for isFirst := true; ; isFirst = false {
		checks, isInOneQueue := w.checks(), true
		for i := range checks {
			checks[i].Waiter = w.waiterOf(w.of.from + i)
			checks[i].Each = checks[i].Each || len(checks[i].Limits) > 1 // any limit may rule out waiting
		}
		allowed = w.tryEarly()
		for i := range checks {
			checks[i].Waiter = nil
		}
		if next = w.outlook(w.decisions()); allowed || !next.mayWait {
			return next, allowed
		}
		for queue := range w.queues {
			isInOneQueue = isInOneQueue && w.standsIn(queue) == (queue.Line == next.queue.Line)
		}
		w.line = next.queue.Line
		if isInOneQueue {
			return next, false
		}
		if !isFirst { // the waits are changing, so the next attempt settles it
			w.leaveQueues(next.check)
			return next, false
		}
	}
}

// queues yields the queue of each limit that the request would wait for.
func (w *wait) queues(yield func(engine.Wait) bool) {
	for i := w.of.from; i < w.of.to; i++ {
		for limit := range w.round.Checks[i].Limits {
			if queue, ok := w.queueOf(i, limit); ok && !yield(queue) {
				return
			}
		}
	}
}

func (w *wait) standsIn(queue engine.Wait) bool { return w.line == "" || w.line == queue.Line }

// timeLeft returns how much longer the request may wait for a limit.
func (w *wait) timeLeft(queue engine.Wait, k *transport.Check, l *transport.Limit) time.Duration {
	left := queue.Most - time.Since(w.arrived)
	if w.hasSlept && isPredictable(k, l) {
		left += turnGrace
	}
	return left
}

// waiterOf returns the waiter for one of the round's checks. A check that stands in no queue has one too,
// so that the request goes before those that arrived later.
func (w *wait) waiterOf(check int) *transport.Waiter {
	k, waiter := &w.round.Checks[check], &transport.Waiter{ID: w.id, Waited: time.Since(w.arrived)}
	for limit := range k.Limits {
		if queue, ok := w.queueOf(check, limit); ok && w.standsIn(queue) {
			waiter.Left = max(waiter.Left, w.timeLeft(queue, k, &k.Limits[limit]))
		} else {
			waiter.Except |= 1 << limit
		}
	}
	return waiter
}

// leaveQueues gives up the places that the last attempt got, except that of the round's check `kept`.
func (w *wait) leaveQueues(kept int) {
	r := transport.Request{Deadline: transport.GiveBackBy(w.deadline()), Unrecorded: true}
	for i := w.of.from; i < w.of.to; i++ {
		if d := &w.round.Decisions[i]; d.Turn == bucket.Queued && i != kept {
			d.Turn = bucket.Refused
			r.Checks = transport.AppendLooks(r.Checks, w.round.Checks[i:i+1])
			peek := &r.Checks[len(r.Checks)-1]
			peek.Waiter, peek.Each = &transport.Waiter{ID: w.id}, false
		}
	}
	if len(r.Checks) > 0 {
		w.gate.Checker.Check(&r)
	}
}

// awaitTurn blocks until the request should be checked again, and then returns NotQueued. Any other
// result ends the wait; see sleep.
func (w *wait) awaitTurn(next *outlook) WaitResult {
	k := &w.round.Checks[next.check]
	// A real check before its turn would take hits from the request's other keys for a moment, or be a
	// violation.
	peeksFirst := w.hasLockout() || (len(w.checks()) > 1 && !isPredictable(k, &k.Limits[next.limit]))
	due, atHead := time.Now().Add(next.wait), w.local.atHead
	if w.local.isHead() {
		atHead = nil
	}
	for {
		left := w.timeLeft(next.queue, k, &k.Limits[next.limit])
		// A holder of an earlier release keeps no queue. Only the first of this node's waiters then asks.
		isBehind := !next.hasPlace && atHead != nil
		pause := min(time.Until(due), pollInterval)
		if isBehind {
			pause = min(left, pollInterval)
		}
		if ended := w.sleep(pause, atHead); ended != NotQueued {
			return ended
		}
		if atHead != nil && w.local.isHead() {
			atHead, isBehind = nil, false
		}
		isDue := !time.Now().Before(due)
		switch {
		case isBehind && pause == left:
			return NotQueued
		case isBehind:
			continue
		case isDue && !peeksFirst:
			return NotQueued
		}
		// If no node decides the peek, the failure mode applies at the predicted turn, not earlier.
		wait, isKnown := w.peekTurn(next)
		if (isKnown && wait == 0) || (!isKnown && isDue) {
			return NotQueued
		}
		if isKnown && (next.hasPlace || isDue) { // without a place, the peek is for one hit
			due = time.Now().Add(wait)
		}
	}
}

// peekTurn keeps the request's place, and returns the time until its turn. That is 0 if the turn has come,
// if it would come too late, or if only a real check can tell what has become of it.
func (w *wait) peekTurn(next *outlook) (wait time.Duration, isKnown bool) {
	r := transport.Request{Checks: transport.AppendLooks(nil, w.round.Checks[next.check:next.check+1]), Deadline: w.deadline()}
	peek := &r.Checks[0]
	limits := peek.Limits
	peek.Waiter, peek.Limits, peek.Each = w.waiterOf(next.check), nil, false
	for i, l := range limits {
		if peek.Waiter.Except&(1<<i) == 0 {
			peek.Limits = append(peek.Limits, l)
		}
	}
	peek.Waiter.Except = 0
	w.gate.Checker.Check(&r)
	d := &r.Decisions[0]
	switch {
	case d.By < 0:
		return 0, false
	case d.Blocked || d.Turn == bucket.Refused:
		return 0, true
	case d.Turn == bucket.NoQueue && d.Allowed:
		return 0, false
	}
	// The limit in the way may have changed, and with it the grace.
	by := &peek.Limits[d.By]
	if wait = waitFor(by, d.Retry, d.Turn); wait > w.timeLeft(next.queue, &w.round.Checks[next.check], by) {
		return 0, true
	}
	return wait, true
}

// sleep waits until wake is closed or the pause is over. It returns NotQueued if the wait goes on,
// WaitCanceled if the client has left, WaitDenied if the server is stopping, or outdated.
func (w *wait) sleep(pause time.Duration, wake <-chan struct{}) WaitResult {
	over := time.NewTimer(pause)
	defer over.Stop()
	select {
	case <-wake:
	case <-over.C:
	case <-w.gone:
	case <-w.gate.Stopping:
		return WaitDenied
	}
	if isClosed(w.gone) || (w.hasLeft != nil && w.hasLeft()) {
		return WaitCanceled
	}
	if w.isOutdated != nil && w.isOutdated() {
		return outdated
	}
	return NotQueued
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// withoutCountDenied returns the checks with `count_denied` turned off. A waiting request is one
// attempt, however often it is checked.
func withoutCountDenied(checks []transport.Check) []transport.Check {
	counts := func(l transport.Limit) bool { return l.CountDenied }
	if !slices.ContainsFunc(checks, func(k transport.Check) bool { return slices.ContainsFunc(k.Limits, counts) }) {
		return checks
	}
	checks = slices.Clone(checks)
	for i := range checks {
		limits := slices.Clone(checks[i].Limits)
		for k := range limits {
			limits[k].CountDenied = false
		}
		checks[i].Limits = limits
	}
	return checks
}
