package table

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A limit on what runs at once, such as "20 concurrent max=5m", has a place for each job that runs
// (note.go). Taken is how many places count now. A job gives its place back when it is settled. If
// its caller has died, the place ends by itself.
//
// All places of a limit lie together, and each check counts them. A check that takes a place also
// removes those that have ended, once copies have heard of them. Places always deny, so that a full
// table drops none.

// jobRetry is how long a check is told to wait at most that only running jobs deny: one may end at
// any moment.
const jobRetry = time.Second

// firstConcurrencyLimit returns the first want that denies a job without a place, or -1.
func firstConcurrencyLimit(reqs []LimitRequest) int {
	for i := range reqs {
		if reqs[i].Limit.Unit == bucket.Places && !reqs[i].Shadow {
			return i
		}
	}
	return -1
}

// countPermits counts the places that jobs other than this one have.
func (gs *generationSet) countPermits(now bucket.Instant, req *LimitRequest, job bucket.JobID, ev *evaluation) {
	ev.own = nil
	ev.generations = 0
	ev.slots.valid = false
	ev.used, ev.ends = 0, maxExpiry
	key, own := permitKey(req.ID), ID{}
	if job != 0 {
		own = permitID(job, req)
	}
	for gen := range gs.generations {
		permits := gen.ofKey(key)
		for i := range permits {
			if e := &permits[i]; e.auxActive(now) && e.id != own && !gs.countedBefore(now, gen, e.id) {
				ev.used++
				ev.ends = min(ev.ends, gs.auxEnd(now, e))
			}
		}
		if gen == &gs.own && len(permits) >= maxKeyEntries && ev.used < uint64(req.Limit.Count) {
			// Thousands of places have ended, and are still here. They go when the copies have
			// heard of them.
			ev.used, ev.ends = uint64(req.Limit.Count), min(ev.ends, now+keepChangedFor)
		}
	}
}

// dropExpiredPermits removes the places of a limit that have ended. Otherwise 400 jobs a second would
// fill the lines that a key may have.
func (p *Partition) dropExpiredPermits(now bucket.Instant, req *LimitRequest) {
	key, dropped := permitKey(req.ID), 0
	for i := p.own.search(ID{Key: key}); !p.own.at(i).empty() && p.own.at(i).id.Key == key; {
		if e := p.own.at(i); e.auxActive(now) || p.hasUnsentChange(e, now) {
			i++
			continue
		}
		p.own.remove(i) // the next line moves here
		dropped++
	}
	p.release(dropped)
}

// releasePermits frees up to n places of a limit.
func (p *Partition) releasePermits(now bucket.Instant, req *LimitRequest, n int) {
	var ids []ID
	for gen := range p.generations {
		for _, e := range gen.ofKey(permitKey(req.ID)) {
			if e.auxActive(now) && !p.countedBefore(now, gen, e.id) {
				ids = append(ids, e.id)
			}
		}
	}
	for _, id := range ids[:min(n, len(ids))] {
		p.dropAux(now, id)
	}
}

// countedBefore reports whether a history before h has the same place. A job counts once, though a
// split or a renewal may have left its place in several histories.
func (gs *generationSet) countedBefore(now bucket.Instant, gen *generation, id ID) bool {
	for o := range gs.generations {
		if o == gen {
			return false
		}
		if e := o.find(id, fixedFamily); e != nil && e.auxActive(now) {
			return true
		}
	}
	return false
}

// hasPermits reports whether the job has a place under every want that limits what runs at once.
func (gs *generationSet) hasPermits(now bucket.Instant, reqs []LimitRequest, job bucket.JobID) bool {
	for i := range reqs {
		if req := &reqs[i]; req.Limit.Unit == bucket.Places && !req.Shadow && !gs.hasAux(now, permitID(job, req)) {
			return false
		}
	}
	return true
}

// countNewPermits counts the places that a job is about to get, and the value that a check brings.
func countNewPermits(now bucket.Instant, reqs []LimitRequest, evs []evaluation, op bucket.Op) {
	for i := range reqs {
		if req, ev := &reqs[i], &evs[i]; ev.fits && ((req.Limit.Unit == bucket.Places && op == bucket.Reserve) || req.Limit.Unit == bucket.Values) {
			ev.used++
			ev.ends = min(ev.ends, now+req.Limit.Window.Micros())
		}
	}
}

// writePermit gives the job a place, or starts the time of its place again. It reports whether it
// has used room.
func (p *Partition) writePermit(now bucket.Instant, req *LimitRequest, job bucket.JobID) (added bool) {
	e, added := p.writeAux(now, permitID(job, req), req.Limit.Window, 1)
	e.setParam(firstHit) // see isOfJob
	e.setDenying()
	p.dropExpiredPermits(now, req)
	return added
}

// renew starts the time of a job's places again. It is denied for good if one of them has ended:
// another job may have that place by now.
func (p *Partition) renew(now bucket.Instant, reqs []LimitRequest, job bucket.JobID, out *bucket.Outcome) {
	reserved := 0 // for places that only another history has: the own one alone is written
	for i := range reqs {
		req := &reqs[i]
		if req.Limit.Unit != bucket.Places {
			continue
		}
		id := permitID(job, req)
		switch has := p.hasAux(now, id); {
		case !has && !req.Shadow:
			p.reportWithoutSpending(now, reqs, i, out)
			out.Never, out.Retry = true, 0
			return
		case has && p.own.find(id, fixedFamily) == nil:
			reserved++
		}
	}
	if reserved > 0 && !p.reserveEvicting(now, reqs, reserved) {
		p.reportFull(out, 1)
		return
	}
	for i := range reqs {
		if req := &reqs[i]; req.Limit.Unit == bucket.Places && p.hasAux(now, permitID(job, req)) && p.writePermit(now, req, job) {
			reserved--
		}
	}
	p.table.release(reserved)
	p.reportAllowed(now, reqs, out)
}

// permitState fills in how a limit on what runs at once stands.
func (ev *evaluation) permitState(req *LimitRequest, now bucket.Instant, s *bucket.State) {
	*s = bucket.State{Limit: req.Limit.Count, Remaining: ev.remaining(req), Current: ev.used}
	if ev.used > 0 {
		s.Reset = clampWait(ev.ends-now, req.Limit.Window.Micros())
	}
	if !ev.fits {
		s.Retry = clampWait(ev.ends-now, maxWait)
		if req.Limit.Unit == bucket.Places {
			s.Retry = min(s.Retry, jobRetry)
		}
	}
	ev.lockedState(now, 1, s)
}
