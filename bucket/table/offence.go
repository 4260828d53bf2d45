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
func (l *entry) lockoutEnd() bucket.Instant {
	if l.kind() != fixed || l.id.Window() != lockoutWindow {
		return 0
	}
	return bucket.Instant(l.data[lockoutEnds])
}

func lockoutID(limit ID) ID {
	return ID{limit.Key, uint64(lockoutWindow)<<hashBits | limit.Entry*0x9e3779b97f4a7c15>>(64-hashBits)}
}

// shadowSalt keeps the offences against a shadow limit apart, so that nobody is locked out when the
// limit begins to be enforced.
const shadowSalt = 0x3c3c3c3

// lockoutID returns the ID of the note with the offences against the want.
func (w *LimitRequest) lockoutID() ID {
	id := lockoutID(w.ID)
	if w.Shadow {
		id.Entry ^= shadowSalt
	}
	return id
}

// violations returns how many offences against a limit are remembered, and when the latest was. After
// a split, two histories may know of the same ones, so they do not add up.
func (p *Partition) violations(now bucket.Instant, w *LimitRequest) (n uint64, latest bucket.Instant) {
	p.eachAux(now, w.lockoutID(), func(_ *generation, l *entry) {
		n, latest = max(n, l.data[fixedHits]), max(latest, l.fixedStart())
	})
	return n, latest
}

// lockedUntil returns until when the caller is locked out, or 0.
func (p *Partition) lockedUntil(now bucket.Instant, w *LimitRequest) bucket.Instant {
	n, latest := p.violations(now, w)
	if until := latest + w.Limit.Lockout.After(n).Micros(); n > 0 && now < until && !p.wasRaised(now, w) {
		return until
	}
	return 0
}

// recordViolations locks the caller out under each want that the check has exceeded. If there is no
// room for a note, the want denies as one without a lockout.
func (p *Partition) recordViolations(now bucket.Instant, reqs []LimitRequest, ts []evaluation, op bucket.Op, n uint64) {
	for i := range reqs {
		w, t := &reqs[i], &ts[i]
		if !w.Limit.LocksOut() || t.fits || t.locked != 0 || w.Lowered || w.amount(n) > uint64(w.Limit.Most()) {
			continue
		}
		p.findEntries(w, t)
		if t.justLowered(w) {
			p.markDenying(t.own)
			continue
		}
		if excess := t.used + w.amount(n) - uint64(w.Limit.Most()); p.reservedAtLeast(now, w, t, op, excess) {
			continue
		}
		if len(p.own.ofKey(w.ID.Key)) >= maxKeyEntries || !p.reserveEvicting(now, reqs, 1) {
			continue
		}
		before, _ := p.violations(now, w)
		lasts := w.Limit.Lockout.After(before + 1)
		l, added := p.writeAux(now, w.lockoutID(), lasts+w.Limit.Lockout.Memory(), before+1)
		if !added {
			p.table.release(1)
		}
		l.setDenying()
		l.setParam(firstHit) // so that the note is not kept to the end of an aligned window after a journey
		t.locked = now + lasts.Micros()
		l.data[lockoutEnds] = uint64(t.locked)
		p.recordExceeded(now, w, lasts)
	}
	for i := range reqs {
		p.findEntries(&reqs[i], &ts[i]) // evicting and inserting has moved lines
	}
}

// justLowered reports whether the limit is used up although its line does not deny. Then COUNT was
// higher at the last check, and the caller was last told that hits are left.
func (t *evaluation) justLowered(w *LimitRequest) bool {
	return t.generations == 0 && t.own != nil && !t.own.denying() && t.used >= uint64(w.Limit.Most())
}

// lockedState changes the state of a limit for a caller that is locked out, and has asked for n.
// The caller must wait for both the lockout and the limit. Otherwise its retry would be the next
// offence.
func (t *evaluation) lockedState(now bucket.Instant, n uint64, s *bucket.State) {
	if t.locked == 0 {
		return
	}
	lockout, most := clampWait(t.locked-now, bucket.MaxLockout.Micros()), uint64(s.Limit)
	if t.used < most {
		s.Reset = 0
	}
	s.Reset = max(s.Reset, lockout)
	if t.fits || n > most {
		return
	}
	if t.used+n <= most {
		s.Retry = 0
	}
	s.Retry = max(s.Retry, lockout)
}

// compactViolations makes one note of two. Both may have the same offences.
func (l *entry) compactViolations(o *entry) {
	l.data[fixedHits] = max(l.data[fixedHits], o.data[fixedHits])
	l.data[fixedBegan] = max(l.data[fixedBegan], o.data[fixedBegan])
	l.data[fixedEnds] = max(l.data[fixedEnds], o.data[fixedEnds])
	l.data[lockoutEnds] = 0
	l.setExpiry(max(l.expiry(), o.expiry()))
}
