package table

import "github.com/stint-limiter/stint/bucket"

// endLockouts forgets the violations of all wants.
func (p *Partition) endLockouts(now bucket.Instant, reqs []LimitRequest) {
	for i := range reqs {
		p.resetViolations(now, &reqs[i])
	}
}

// resetViolations ends the lockout under a want, whether it was earned in shadow mode or not.
func (p *Partition) resetViolations(now bucket.Instant, w *LimitRequest) {
	if !w.Limit.LocksOut() {
		return
	}
	either := *w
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

func (w *LimitRequest) exceededID() ID {
	id := w.lockoutID()
	id.Entry ^= exceededSalt
	return id
}

// recordExceeded records the limit of a lockout that begins now.
func (p *Partition) recordExceeded(now bucket.Instant, w *LimitRequest, lasts bucket.Window) {
	p.dropAux(now, w.exceededID())
	if len(p.own.ofKey(w.ID.Key)) >= maxKeyEntries || p.lenLocked() >= MaxPartitionEntries || !p.table.reserve(1) {
		return
	}
	l, added := p.writeAux(now, w.exceededID(), lasts, uint64(w.Limit.Most()))
	if !added {
		p.table.release(1)
	}
	l.setParam(firstHit)
}

// wasRaised reports whether a want's limit is higher than when its lockout began.
func (p *Partition) wasRaised(now bucket.Instant, w *LimitRequest) bool {
	exceeded := uint64(0)
	p.eachAux(now, w.exceededID(), func(_ *generation, l *entry) { exceeded = max(exceeded, l.data[fixedHits]) })
	return exceeded != 0 && uint64(w.Limit.Most()) > exceeded
}
