package model

import "time"

// A Span is a duration that the manual determines only within bounds.
type Span struct {
	Min, Max time.Duration
}

// A State is the state of one limit for a caller.
type State struct {
	Rule   *Rule
	Caller Caller
	Limit  Limit
	// Value is the request's value under a distinct limit.
	Value string

	Used, Remaining int64
	// Reset is the time until Remaining next increases.
	Reset Span

	// Denies is set if the limit does not allow the request.
	Denies bool
	// Never is set if it will never do so.
	Never bool
	// IsRefusal is set if that is because the request's cost is unreadable.
	IsRefusal bool
	// Wait is the time until it does.
	Wait Span
	// IsHint is set if Wait only suggests when to retry, because other requests have to end first.
	IsHint bool
	// IsShared is set if the limit is fair and has other tenants. Remaining is then an upper bound.
	IsShared bool
	// MayDeny is set if fairness may be what denies the request.
	MayDeny bool
}

// minRemaining returns the lower bound of Remaining.
func (s State) minRemaining() int64 {
	if s.IsShared {
		return 0
	}
	return s.Remaining
}

// retryHint is the longest wait for a request that is denied only by requests in flight.
const retryHint = time.Second

func (d limitRequest) state(now time.Time, isAllowed bool) State {
	s := d.untilAttemptsReturn(d.plainState(now, isAllowed), now)
	if d.hasOtherTenants(now) {
		return d.sharedState(s, isAllowed, now)
	}
	return s
}

func (d limitRequest) plainState(now time.Time, isAllowed bool) State {
	s := State{Rule: d.rule, Caller: d.caller, Limit: d.limit, Value: d.value}
	s.Denies = !isAllowed && !d.passes(now)
	s.Never, s.IsRefusal = d.canNeverPass(), d.isRefusal
	if d.blocked {
		return s
	}
	used := d.counter.used(d.limit, now)
	s.Used = used
	lockout := d.barredFor(now)
	if lockout == 0 {
		s.Remaining = max(d.limit.Size()-used, 0)
	}
	if used > 0 || lockout > 0 {
		hasMore := func(t time.Time) bool { return d.limit.Size()-d.counter.used(d.limit, t) > s.Remaining }
		s.Reset = d.span(timeUntil(now, hasMore), lockout)
	}
	hasReservations := d.counter.hasReservations(d.limit, now)
	if hasReservations {
		s.Reset.Min = 0 // a refund may come at any time
	}
	if d.limit.Unit == Concurrent {
		s.Reset = Span{0, forever} // slots are renewed while their requests run
	}
	if !s.Denies {
		return s
	}
	s.Wait = d.span(timeUntil(now, d.fits), lockout)
	if d.limit.Algorithm == TokenBucket {
		s.Wait.Min -= 2 * time.Microsecond // a turn in a queue is rounded up to the model's unit
	}
	if d.limit.Unit != Distinct && d.isHeldByReservations(now) && lockout < s.Wait.Max {
		s.Wait = Span{max(time.Millisecond, lockout), max(min(s.Wait.Max, retryHint), lockout)}
		s.IsHint = true
	} else if hasReservations && lockout < s.Wait.Max {
		s.Wait.Min, s.IsHint = max(time.Millisecond, lockout), true // it may assume that they are refunded
	}
	return s
}

// span returns the bounds of a wait for the counter that lasts at least as long as the lockout.
func (d limitRequest) span(wait, lockout time.Duration) Span {
	if wait == 0 {
		return Span{lockout, lockout}
	}
	return Span{max(wait, lockout), max(wait+d.counter.currentSlack(d.limit), lockout)}
}

// Peek returns the states of a request's limits before it is sent, and whether an operator has
// blocked it. It spends nothing. A state has Denies set if the request would not pass that limit.
func (m *Model) Peek(request Request, via Integration, now time.Time) (states []State, isBlocked bool) {
	for _, d := range m.limitRequests(request, via, now) {
		d.inShadow = false // views show the limits as they will apply again
		if d.lifted == nil {
			m.returnAttempts(d, now)
			states = append(states, d.state(now, false))
		}
	}
	_, isBlocked = m.blockOf(request, via, now)
	return states, isBlocked
}

// Deciding returns the limits on which a response may report ("Several limits" in docs/reference/limits.md).
// There is more than one if the manual leaves a tie.
func Deciding(states []State, isAllowed bool) []State {
	var best []State
	for _, candidate := range states {
		isBeaten := !isAllowed && !candidate.Denies && !candidate.MayDeny
		for _, other := range states {
			isBeaten = isBeaten || other.outranks(candidate, isAllowed)
		}
		if !isBeaten {
			best = append(best, candidate)
		}
	}
	return best
}

func (s State) outranks(other State, isAllowed bool) bool {
	switch {
	case isAllowed && (s.Limit.Unit == Concurrent) != (other.Limit.Unit == Concurrent):
		return other.Limit.Unit == Concurrent
	case isAllowed && (s.Remaining != other.Remaining || other.IsShared):
		return s.Remaining < other.minRemaining()
	case isAllowed:
		return s.Reset.Min > other.Reset.Max
	case !s.Denies || other.Never:
		return false
	}
	return s.Never || s.Wait.Min > other.Wait.Max
}
