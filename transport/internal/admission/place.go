package admission

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/admission/machine"
	"github.com/stint-limiter/stint/transport/internal/engine"
)

// The holder of a key keeps the queue and predicts the turn (transport.Waiter). A waiting request repeats
// its checks until they pass.
//
// A request stands in one queue at a time, that of the rule with the longest wait. If it stood in several,
// it would keep hits from others that it cannot use yet, and two requests could wait for each other.

// turnGrace is how long past its time a request still waits, if it was predicted to pass. Its turn
// may come at the very end, and each request ahead of it takes its own a little late.
const turnGrace = 50 * time.Millisecond

// A place is where a request waits, and what may end its sleep.
type place struct {
	id uint64
	// line names the queue in which the request stands. It is "" until that is known, and the request
	// then asks for a place in all of them.
	line  string
	next  outlook // from the last attempt
	local *waiter // its place among the integration's own waiters, or nil

	// The holder sends on wake. woken is its other end, or nil if the client waits by itself.
	wake  chan<- struct{}
	woken <-chan struct{}
	// The client has left if gone is closed or hasLeft returns true. Both may be nil.
	gone    <-chan struct{}
	hasLeft func() bool
	changes *changes // nil if the request cannot be planned again
}

// open prepares the place of a request that waits in this process. id is 0 unless the place is shared.
func (p *place) open(id uint64) {
	wake := make(chan struct{}, 1)
	p.id, p.wake, p.woken = cmp.Or(id, rand.Uint64(), 1), wake, wake
}

func (p *place) hasClientLeft() bool {
	select {
	case <-p.gone:
		return true
	default:
		return p.hasLeft != nil && p.hasLeft()
	}
}

// takeWake reports whether the request was woken since the last call.
func (p *place) takeWake() bool {
	select {
	case <-p.woken:
		return true
	default:
		return false
	}
}

// howToWait returns the result of planning for a request that may wait.
func (l *life) howToWait(mustQueue bool) machine.Plan {
	switch {
	case mustQueue:
		return machine.MustQueue
	case l.hasLockout():
		return machine.MayWaitOrLockOut
	}
	return machine.MayWait
}

// hasLockout reports whether a denial of the request may be a violation.
func (l *life) hasLockout() bool {
	return slices.ContainsFunc(l.checks(), func(k transport.Check) bool {
		return slices.ContainsFunc(k.Limits, func(l transport.Limit) bool { return l.LocksOut() })
	})
}

// peekAll returns the decisions that the request's checks would get, for every limit.
func (l *life) peekAll() []transport.Decision {
	r := transport.Request{Checks: transport.AppendLooks(nil, l.checks()), Deadline: l.deadline()}
	for i := range r.Checks {
		r.Checks[i].Each = true
	}
	l.driver.decider.Check(&r)
	transport.LookCosts(l.driver.decider, l.checks(), r.Decisions, r.Deadline)
	return r.Decisions
}

// ask checks the request as a waiter. If it is denied and may wait, it has a place in one queue.
func (l *life) ask() machine.Outlook {
	p := &l.place
	p.takeWake() // this attempt sees the room that it has announced
	p.next = l.askForOnePlace()
	if !p.next.mayWait {
		return machine.Outlook{}
	}
	k, now := &l.round.Checks[p.next.check], l.age()
	limit := &k.Limits[p.next.limit]
	o := machine.Outlook{
		MayWait:    true,
		Due:        now + p.next.wait,
		GiveUp:     now + l.timeLeft(p.next.queue, k, limit),
		HasPlace:   p.next.hasPlace,
		PeeksFirst: l.hasLockout() || (len(l.checks()) > 1 && !isPredictable(k, limit)),
	}
	if p.woken != nil {
		o.MayWait, o.IsBehind = l.joinLocally(&p.next)
	}
	return o
}

func (l *life) askForOnePlace() outlook {
	for isFirst := true; ; isFirst = false {
		checks, isInOneQueue := l.checks(), true
		for i := range checks {
			checks[i].Waiter = l.waiterOf(l.of.from + i)
			checks[i].Each = checks[i].Each || len(checks[i].Limits) > 1 // any limit may rule out waiting
		}
		l.tryEarly()
		for i := range checks {
			checks[i].Waiter = nil
		}
		next := l.outlook(l.decisions())
		if !next.mayWait {
			return next
		}
		for queue := range l.queues {
			isInOneQueue = isInOneQueue && l.standsIn(queue) == (queue.Line == next.queue.Line)
		}
		l.place.line = next.queue.Line
		if isInOneQueue {
			return next
		}
		if !isFirst { // the waits are changing, so the next attempt settles it
			l.giveUp(l.takePlaces(next.check))
			return next
		}
	}
}

// queues yields the queue of each limit that the request would wait for.
func (l *life) queues(yield func(engine.Wait) bool) {
	for i := l.of.from; i < l.of.to; i++ {
		for limit := range l.round.Checks[i].Limits {
			if queue, ok := l.subject.queueOf(i, limit); ok && !yield(queue) {
				return
			}
		}
	}
}

func (l *life) standsIn(queue engine.Wait) bool {
	return l.place.line == "" || l.place.line == queue.Line
}

// timeLeft returns how much longer the request may wait for a limit.
func (l *life) timeLeft(queue engine.Wait, k *transport.Check, limit *transport.Limit) time.Duration {
	left := queue.Most - l.age()
	if l.hasWaited() && isPredictable(k, limit) {
		left += turnGrace
	}
	return left
}

// waiterOf returns the waiter for one of the round's checks. A check that stands in no queue has one too,
// so that the request goes before those that arrived later.
func (l *life) waiterOf(check int) *transport.Waiter {
	k, waiter := &l.round.Checks[check], &transport.Waiter{ID: l.place.id, Waited: l.age(), Wake: l.place.wake}
	for limit := range k.Limits {
		if queue, ok := l.subject.queueOf(check, limit); ok && l.standsIn(queue) {
			waiter.Left = max(waiter.Left, l.timeLeft(queue, k, &k.Limits[limit]))
		} else {
			waiter.Except |= 1 << limit
		}
	}
	return waiter
}

// leaveQueue gives up the request's place, at the holder and in the integration.
func (l *life) leaveQueue() {
	l.giveUp(l.takePlaces(-1))
	l.leaveLocally()
}

func (l *life) leaveLocally() {
	l.driver.queues.leave(l.place.local)
	l.place.local, l.place.line = nil, ""
}

// closePlace frees what a wait has in the integration, also after a panic.
func (l *life) closePlace() {
	l.driver.queues.leave(l.place.local)
	l.place.changes.stop()
}

// takePlaces forgets the places that the last attempt got, except that of the round's check `kept`. It returns
// the peeks that give them up.
func (l *life) takePlaces(kept int) (peeks []transport.Check) {
	for i := l.of.from; i < l.of.to; i++ {
		if d := &l.round.Decisions[i]; d.Turn == bucket.Queued && i != kept {
			d.Turn = bucket.Refused
			peeks = transport.AppendLooks(peeks, l.round.Checks[i:i+1])
			peek := &peeks[len(peeks)-1]
			peek.Waiter, peek.Each = &transport.Waiter{ID: l.place.id}, false
		}
	}
	return peeks
}

// giveUp sends the peeks from takePlaces.
func (l *life) giveUp(peeks []transport.Check) {
	if len(peeks) > 0 {
		l.driver.decider.Check(&transport.Request{Checks: peeks, Deadline: transport.GiveBackBy(l.deadline())})
	}
}

// peekTurn keeps the request's place, and returns the time until its turn. That is 0 if the turn has come,
// if it would come too late, or if only a real check can tell what has become of it.
func (l *life) peekTurn() (wait time.Duration, isKnown bool) {
	next := &l.place.next
	r := transport.Request{Checks: transport.AppendLooks(nil, l.round.Checks[next.check:next.check+1]), Deadline: l.deadline()}
	peek := &r.Checks[0]
	limits := peek.Limits
	peek.Waiter, peek.Limits, peek.Each = l.waiterOf(next.check), nil, false
	for i, limit := range limits {
		if peek.Waiter.Except&(1<<i) == 0 {
			peek.Limits = append(peek.Limits, limit)
		}
	}
	peek.Waiter.Except = 0
	l.driver.decider.Check(&r)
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
	if wait = waitFor(by, d.Retry, d.Turn); wait > l.timeLeft(next.queue, &l.round.Checks[next.check], by) {
		return 0, true
	}
	return wait, true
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
