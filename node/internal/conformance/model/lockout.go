package model

import "time"

// A lastAttempt has used up a limit whose lockout resets. The lockout runs from it.
type lastAttempt struct {
	at   time.Time
	size int64
	// roomAt is when the limit has room again by itself. If that is not after lockoutEnd, only a denial
	// before it starts the lockout.
	roomAt, lockoutEnd time.Time
}

// A pendingViolation counts if the caller uses the attempts that have returned before its hits would have expired.
type pendingViolation struct {
	at, until time.Time
	slack     time.Duration // by which until may be later
	// wasRolledBack means that a request has passed this limit in time, but not another.
	wasRolledBack bool
}

func (m *Model) countPendingViolation(d limitRequest, now time.Time) {
	p := d.counter.pending
	d.counter.pending = nil
	switch {
	case p == nil:
	case now.Before(p.until):
		d.counter.lockOut(d.limit, d.rule.Lockout, p.at)
	case p.wasRolledBack:
		m.Undetermined = "a request that another rule denies has used a returned attempt"
	case now.Before(p.until.Add(p.slack)):
		m.Undetermined = "a hit is leaving a sliding window with time slots"
	}
}

func (a *lastAttempt) outlastsLockout() bool { return a.roomAt.After(a.lockoutEnd) }

func (d limitRequest) returnsAttempts() bool {
	isCounter := d.limit.Unit != Concurrent && d.limit.Unit != Distinct
	resets := d.rule.LockoutResets && len(d.rule.Lockout) > 0
	return isCounter && resets && d.isEnforced() && !d.blocked
}

// lastAttempt returns nil if there is none, or if the limit has been raised since.
func (d limitRequest) lastAttempt() *lastAttempt {
	if !d.returnsAttempts() || d.counter.last == nil || d.limit.Size() > d.counter.last.size {
		return nil
	}
	return d.counter.last
}

// recordLastAttempt is called after hits were spent.
func (m *Model) recordLastAttempt(d limitRequest, now time.Time) {
	if !d.returnsAttempts() {
		return
	}
	m.countPendingViolation(d, now)
	c := d.counter
	c.last = nil
	hasRoom := func(t time.Time) bool { return c.used(d.limit, t) < d.limit.Size() }
	if hasRoom(now) || c.lockout(d.limit, d.rule.Lockout, now) > 0 {
		return
	}
	locked := *c
	locked.lockOut(d.limit, d.rule.Lockout, now)
	c.last = &lastAttempt{at: now, size: d.limit.Size(), roomAt: now.Add(timeUntil(now, hasRoom)), lockoutEnd: locked.lockoutEnd(d.rule.Lockout)}
	if !c.last.outlastsLockout() && c.last.roomAt.Add(c.slack).After(c.last.lockoutEnd) {
		m.Undetermined = "a hit is leaving a sliding window with time slots"
	}
}

func (c *counter) forgetRefundedAttempt(limit Limit, now time.Time) {
	if c.last != nil && c.used(limit, now) < c.last.size {
		c.last = nil
	}
}

// returnAttempts resets a limit that was used up for the whole of its lockout, unless requests in flight may
// still make room in it.
func (m *Model) returnAttempts(d limitRequest, now time.Time) {
	last := d.lastAttempt()
	if last == nil || !last.outlastsLockout() || now.Before(last.lockoutEnd) {
		return
	}
	final := d.counter.withoutReservations().used(d.limit, now)
	if final >= d.limit.Size() || !d.counter.hasReservations(d.limit, now) {
		c := d.counter
		isEmpty := func(t time.Time) bool { return c.used(d.limit, t) == 0 }
		c.pending = &pendingViolation{at: last.at, until: last.at.Add(timeUntil(last.at, isEmpty)), slack: c.slack}
		m.resetByLockout(c)
	}
}

// returnAttemptsEarly is called when an operator ends a lockout.
func (m *Model) returnAttemptsEarly(c *counter) {
	if c.last != nil && c.last.outlastsLockout() {
		m.resetByLockout(c)
		c.hasChangedSinceDenial = true
	}
}

// lockoutStart returns from when the lockout for a denial runs.
func (d limitRequest) lockoutStart(now time.Time) time.Time {
	if last := d.lastAttempt(); last != nil && now.Before(last.roomAt) && now.Before(last.lockoutEnd) {
		return last.at
	}
	return now
}

// lockOut records a violation.
func (m *Model) lockOut(d limitRequest, at time.Time) {
	d.counter.lockOut(d.limit, d.rule.Lockout, at)
	if d.rule.LockoutResets {
		m.resetByLockout(d.counter)
	}
}

func (m *Model) resetByLockout(c *counter) {
	m.checkReset(c)
	c.spends = nil
	c.exhaustedSize = 0
	c.last = nil
}

// untilAttemptsReturn shortens the waits of a limit to the end of the lockout that its last attempt began.
func (d limitRequest) untilAttemptsReturn(s State, now time.Time) State {
	last := d.lastAttempt()
	if last == nil || !last.outlastsLockout() || !now.Before(last.lockoutEnd) {
		return s
	}
	wait := max(last.lockoutEnd.Sub(now), d.barredFor(now))
	s.Reset = Span{min(s.Reset.Min, wait), min(s.Reset.Max, wait)}
	s.Wait = Span{min(s.Wait.Min, wait), min(s.Wait.Max, wait)}
	return s
}
