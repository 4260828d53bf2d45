package table

import "github.com/stint-limiter/stint/bucket"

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
	if len(p.own.ofKey(req.ID.Key)) >= maxKeyEntries || p.lenLocked() >= MaxPartitionEntries || !p.table.reserve(1) {
		return
	}
	e, added := p.writeAux(now, req.exceededID(), lasts, uint64(req.Limit.Most()))
	if !added {
		p.table.release(1)
	}
	e.setParam(firstHit)
}

// wasRaised reports whether a want's limit is higher than when its lockout began.
func (p *Partition) wasRaised(now bucket.Instant, req *LimitRequest) bool {
	exceeded := uint64(0)
	p.eachAux(now, req.exceededID(), func(_ *generation, e *entry) { exceeded = max(exceeded, e.data[fixedHits]) })
	return exceeded != 0 && uint64(req.Limit.Most()) > exceeded
}
