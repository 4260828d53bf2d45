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
func (p *Partition) countPermits(now bucket.Instant, w *LimitRequest, job bucket.JobID, t *evaluation) {
	t.own = nil
	t.generations = 0
	t.slots.valid = false
	t.used, t.ends = 0, maxExpiry
	key, own := permitKey(w.ID), ID{}
	if job != 0 {
		own = permitID(job, w)
	}
	for h := range p.generations {
		permits := h.ofKey(key)
		for i := range permits {
			if l := &permits[i]; l.auxActive(now) && l.id != own && !p.countedBefore(now, h, l.id) {
				t.used++
				t.ends = min(t.ends, p.auxEnd(now, l))
			}
		}
		if h == &p.own && len(permits) >= maxKeyEntries && t.used < uint64(w.Limit.Count) {
			// Thousands of places have ended, and are still here. They go when the copies have
			// heard of them.
			t.used, t.ends = uint64(w.Limit.Count), min(t.ends, now+keepChangedFor)
		}
	}
}

// dropExpiredPermits removes the places of a limit that have ended. Otherwise 400 jobs a second would
// fill the lines that a key may have.
func (p *Partition) dropExpiredPermits(now bucket.Instant, w *LimitRequest) {
	key, dropped := permitKey(w.ID), 0
	for i := p.own.search(ID{Key: key}); !p.own.at(i).empty() && p.own.at(i).id.Key == key; {
		if l := p.own.at(i); l.auxActive(now) || p.hasUnsentChange(l, now) {
			i++
			continue
		}
		p.own.remove(i) // the next line moves here
		dropped++
	}
	p.release(dropped)
}

// releasePermits frees up to n places of a limit.
func (p *Partition) releasePermits(now bucket.Instant, w *LimitRequest, n int) {
	var ids []ID
	for h := range p.generations {
		for _, l := range h.ofKey(permitKey(w.ID)) {
			if l.auxActive(now) && !p.countedBefore(now, h, l.id) {
				ids = append(ids, l.id)
			}
		}
	}
	for _, id := range ids[:min(n, len(ids))] {
		p.dropAux(now, id)
	}
}

// countedBefore reports whether a history before h has the same place. A job counts once, though a
// split or a renewal may have left its place in several histories.
func (p *Partition) countedBefore(now bucket.Instant, h *generation, id ID) bool {
	for o := range p.generations {
		if o == h {
			return false
		}
		if l := o.find(id, fixedFamily); l != nil && l.auxActive(now) {
			return true
		}
	}
	return false
}

// hasPermits reports whether the job has a place under every want that limits what runs at once.
func (p *Partition) hasPermits(now bucket.Instant, reqs []LimitRequest, job bucket.JobID) bool {
	for i := range reqs {
		if w := &reqs[i]; w.Limit.Unit == bucket.Places && !w.Shadow && !p.hasAux(now, permitID(job, w)) {
			return false
		}
	}
	return true
}

// countNewPermits counts the places that a job is about to get, and the value that a check brings.
func countNewPermits(now bucket.Instant, reqs []LimitRequest, ts []evaluation, op bucket.Op) {
	for i := range reqs {
		if w, t := &reqs[i], &ts[i]; t.fits && ((w.Limit.Unit == bucket.Places && op == bucket.Reserve) || w.Limit.Unit == bucket.Values) {
			t.used++
			t.ends = min(t.ends, now+w.Limit.Window.Micros())
		}
	}
}

// writePermit gives the job a place, or starts the time of its place again. It reports whether it
// has used room.
func (p *Partition) writePermit(now bucket.Instant, w *LimitRequest, job bucket.JobID) (added bool) {
	l, added := p.writeAux(now, permitID(job, w), w.Limit.Window, 1)
	l.setParam(firstHit) // see isOfJob
	l.setDenying()
	p.dropExpiredPermits(now, w)
	return added
}

// renew starts the time of a job's places again. It is denied for good if one of them has ended:
// another job may have that place by now.
func (p *Partition) renew(now bucket.Instant, reqs []LimitRequest, job bucket.JobID, out *bucket.Outcome) {
	room := 0 // for places that only another history has: the own one alone is written
	for i := range reqs {
		w := &reqs[i]
		if w.Limit.Unit != bucket.Places {
			continue
		}
		id := permitID(job, w)
		switch has := p.hasAux(now, id); {
		case !has && !w.Shadow:
			p.reportWithoutSpending(now, reqs, i, out)
			out.Never, out.Retry = true, 0
			return
		case has && p.own.find(id, fixedFamily) == nil:
			room++
		}
	}
	if room > 0 && !p.reserveEvicting(now, reqs, room) {
		p.reportFull(out, 1)
		return
	}
	for i := range reqs {
		if w := &reqs[i]; w.Limit.Unit == bucket.Places && p.hasAux(now, permitID(job, w)) && p.writePermit(now, w, job) {
			room--
		}
	}
	p.table.release(room)
	p.reportAllowed(now, reqs, out)
}

// permitState fills in how a limit on what runs at once stands.
func (t *evaluation) permitState(w *LimitRequest, now bucket.Instant, s *bucket.State) {
	*s = bucket.State{Limit: w.Limit.Count, Remaining: t.remaining(w), Current: t.used}
	if t.used > 0 {
		s.Reset = clampWait(t.ends-now, w.Limit.Window.Micros())
	}
	if !t.fits {
		s.Retry = clampWait(t.ends-now, maxWait)
		if w.Limit.Unit == bucket.Places {
			s.Retry = min(s.Retry, jobRetry)
		}
	}
	t.lockedState(now, 1, s)
}
