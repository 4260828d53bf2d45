package table

import "github.com/stint-limiter/stint/bucket"

// Who exceeds a limit with a Lockout has committed an offence, and is denied until the lockout is
// over. Attempts during a lockout are no offences, so a client that goes on asking is not out for
// ever. Nor is a check that asks for more than the limit ever allows, nor the first denial after
// COUNT was lowered below what is spent, nor a denial that only open reservations cause.
//
// The offences against a limit are a note (note.go) beside the limit's line:
//
//	ID.Key     | window        | rest of ID.Line          | value           | begins           | ends
//	the line's | lockoutWindow | hash of the limit's line | how many so far | with the latest  | when they are forgotten
//
// The note says what a caller did, and not until when it is out. So a changed lockout holds for
// those who are out already.
//
// While the lockout lasts, the note is not dropped for want of room. After it the note only
// remembers, and makes room for others. A note that came from another node does not say when that
// is, and stays to its end.

// lockoutWindow is a window that hardly any limit has. Twice as long is the longest that a note may
// last: a lockout, and its memory.
const lockoutWindow = bucket.MaxWindow - 1

// lockoutEnds is the place in a note's marks that says when the lockout ends. It does not travel.
const lockoutEnds = 3

// lockoutEnd returns when the lockout of a note ends. 0: it is not known, or the line is no such note.
func (e *entry) lockoutEnd() bucket.Instant {
	if e.kind() != fixed || e.id.Window() != lockoutWindow {
		return 0
	}
	return bucket.Instant(e.data[lockoutEnds])
}

func lockoutID(limit ID) ID {
	return ID{limit.Key, uint64(lockoutWindow)<<hashBits | limit.Entry*0x9e3779b97f4a7c15>>(64-hashBits)}
}

// shadowSalt keeps the offences against a shadow limit apart, so that nobody is locked out when the
// limit begins to be enforced.
const shadowSalt = 0x3c3c3c3

// lockoutID returns the ID of the note with the offences against the want.
func (req *LimitRequest) lockoutID() ID {
	id := lockoutID(req.ID)
	if req.Shadow {
		id.Entry ^= shadowSalt
	}
	return id
}

// violations returns how many offences against a limit are remembered, and when the latest was. After
// a split, two histories may know of the same ones, so they do not add up.
func (gs *generationSet) violations(now bucket.Instant, req *LimitRequest) (n uint64, latest bucket.Instant) {
	gs.eachAux(now, req.lockoutID(), func(_ *generation, e *entry) {
		n, latest = max(n, e.data[fixedHits]), max(latest, e.fixedStart())
	})
	return n, latest
}

// lockedUntil returns until when the caller is locked out, or 0.
func (gs *generationSet) lockedUntil(now bucket.Instant, req *LimitRequest) bucket.Instant {
	n, latest := gs.violations(now, req)
	if until := latest + req.Limit.Lockout.After(n).Micros(); n > 0 && now < until && !gs.wasRaised(now, req) {
		return until
	}
	return 0
}

// recordViolations locks the caller out under each want that the check has exceeded. If there is no
// room for a note, the want denies as one without a lockout.
func (p *Partition) recordViolations(now bucket.Instant, reqs []LimitRequest, evs []evaluation, op bucket.Op, n uint64) {
	for i := range reqs {
		req, ev := &reqs[i], &evs[i]
		if !req.Limit.LocksOut() || ev.fits || ev.locked != 0 || req.Lowered || req.amount(n) > uint64(req.Limit.Most()) {
			continue
		}
		p.findEntries(req, ev)
		if ev.justLowered(req) {
			p.markDenying(ev.own)
			continue
		}
		if excess := ev.used + req.amount(n) - uint64(req.Limit.Most()); p.reservedAtLeast(now, req, ev, op, excess) {
			continue
		}
		if len(p.own.ofKey(req.ID.Key)) >= maxKeyEntries || !p.reserveEvicting(now, reqs, 1) {
			continue
		}
		before, _ := p.violations(now, req)
		lasts := req.Limit.Lockout.After(before + 1)
		e, added := p.writeAux(now, req.lockoutID(), lasts+req.Limit.Lockout.Memory(), before+1)
		if !added {
			p.table.release(1)
		}
		e.setDenying()
		e.setParam(firstHit) // so that the note is not kept to the end of an aligned window after a journey
		ev.locked = now + lasts.Micros()
		e.data[lockoutEnds] = uint64(ev.locked)
		p.recordExceeded(now, req, lasts)
	}
	for i := range reqs {
		p.findEntries(&reqs[i], &evs[i]) // evicting and inserting has moved lines
	}
}

// justLowered reports whether the limit is used up although its line does not deny. Then COUNT was
// higher at the last check, and the caller was last told that hits are left.
func (ev *evaluation) justLowered(req *LimitRequest) bool {
	return ev.generations == 0 && ev.own != nil && !ev.own.denying() && ev.used >= uint64(req.Limit.Most())
}

// lockedState changes the state of a limit for a caller that is locked out, and has asked for n.
// The caller must wait for both the lockout and the limit. Otherwise its retry would be the next
// offence.
func (ev *evaluation) lockedState(now bucket.Instant, n uint64, s *bucket.State) {
	if ev.locked == 0 {
		return
	}
	lockout, capacity := clampWait(ev.locked-now, bucket.MaxLockout.Micros()), uint64(s.Limit)
	if ev.used < capacity {
		s.Reset = 0
	}
	s.Reset = max(s.Reset, lockout)
	if ev.fits || n > capacity {
		return
	}
	if ev.used+n <= capacity {
		s.Retry = 0
	}
	s.Retry = max(s.Retry, lockout)
}

// compactViolations makes one note of two. Both may have the same offences.
func (e *entry) compactViolations(o *entry) {
	e.data[fixedHits] = max(e.data[fixedHits], o.data[fixedHits])
	e.data[fixedBegan] = max(e.data[fixedBegan], o.data[fixedBegan])
	e.data[fixedEnds] = max(e.data[fixedEnds], o.data[fixedEnds])
	e.data[lockoutEnds] = 0
	e.setExpiry(max(e.expiry(), o.expiry()))
}

// endLockouts forgets the violations of all wants.
func (p *Partition) endLockouts(now bucket.Instant, reqs []LimitRequest) {
	for i := range reqs {
		p.resetViolations(now, &reqs[i])
	}
}

// resetViolations ends the lockout under a want, whether it was earned in shadow mode or not.
func (p *Partition) resetViolations(now bucket.Instant, req *LimitRequest) {
	if !req.Limit.LocksOut() {
		return
	}
	either := *req
	for _, either.Shadow = range [...]bool{false, true} {
		p.dropAux(now, either.lockoutID())
		p.dropAux(now, either.exceededID())
	}
}

// A lockout does not apply to a limit that is higher than the one that was exceeded, as when a
// customer buys a larger quota. The exceeded limit is a note of its own, because older releases
// read the whole value of the first note as the number of offences. If there is no room for it,
// the lockout applies to any limit.

const exceededSalt = 0x5a5a5a5

func (req *LimitRequest) exceededID() ID {
	id := req.lockoutID()
	id.Entry ^= exceededSalt
	return id
}

// recordExceeded records the limit of a lockout that begins now.
func (p *Partition) recordExceeded(now bucket.Instant, req *LimitRequest, lasts bucket.Window) {
	p.dropAux(now, req.exceededID())
	if len(p.own.ofKey(req.ID.Key)) >= maxKeyEntries || p.entryCount() >= MaxPartitionEntries || !p.table.reserve(1) {
		return
	}
	e, added := p.writeAux(now, req.exceededID(), lasts, uint64(req.Limit.Most()))
	if !added {
		p.table.release(1)
	}
	e.setParam(firstHit)
}

// wasRaised reports whether a want's limit is higher than when its lockout began.
func (gs *generationSet) wasRaised(now bucket.Instant, req *LimitRequest) bool {
	exceeded := uint64(0)
	gs.eachAux(now, req.exceededID(), func(_ *generation, e *entry) { exceeded = max(exceeded, e.data[fixedHits]) })
	return exceeded != 0 && uint64(req.Limit.Most()) > exceeded
}
