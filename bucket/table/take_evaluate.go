package table

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A evaluation is what a check finds out about one of its wants, a limit on its key, and what it then
// spends. After a split or a crash a partition has several histories (doc.go), and the want may
// have a line in each.
type evaluation struct {
	own         *entry                 // the line to spend on; nil: there is none yet
	all         [maxGenerations]*entry // the lines of all histories, if another one than the own has a line
	generations int                    // how many there are in all; 0: at most the own one
	used        uint64                 // what counts now, in all histories: hits, jobs that run, or different values
	fits        bool                   // used and what the check spends are within the limit
	amount      uint64                 // what to spend
	ends        bucket.Instant         // when the first of the jobs or values that count will end
	locked      bucket.Instant         // until when the caller is locked out (offence.go); 0: it is not
	// how the hits in own lie in time; valid only if own has slots and is the only line
	slots slotView
}

// evaluations returns n tallies for one check. They still have what an earlier check found out, until
// tally is called.
func (p *Partition) evaluations(n int) []evaluation {
	if len(p.evaluationBuf) < n {
		p.evaluationBuf = make([]evaluation, n)
	}
	return p.evaluationBuf[:n]
}

// evaluate counts what is used under a want. What the check itself has already counts for nothing: the
// place of its job, or its value.
func (gs *generationSet) evaluate(now bucket.Instant, req *LimitRequest, job bucket.JobID, ev *evaluation) {
	ev.locked = 0
	if req.Limit.LocksOut() {
		ev.locked = gs.lockedUntil(now, req)
	}
	switch req.Limit.Unit {
	case bucket.Places:
		gs.countPermits(now, req, job, ev)
		return
	case bucket.Values:
		gs.countPermits(now, req, bucket.JobID(req.Value), ev)
		if ev.used > uint64(req.Limit.Count) {
			ev.ends = gs.valueFitsAt(now, req)
		}
		return
	}
	gs.findEntries(req, ev)
	ev.countUsed(req, now)
}

// amount returns what a check with so many hits spends under a want.
func (req *LimitRequest) amount(hits uint64) uint64 {
	if req.Limit.Unit == bucket.Hits {
		return hits
	}
	return min(hits, 1)
}

// findEntries finds the want's lines in all histories.
func (gs *generationSet) findEntries(req *LimitRequest, ev *evaluation) {
	f := familyOf(req.Limit.Algorithm)
	ev.own, ev.generations = gs.own.find(req.ID, f), 0
	if len(gs.others) == 0 {
		return
	}
	if all := gs.entriesOf(req.ID, f, ev.all[:0]); len(all) > 1 || ev.own == nil {
		ev.generations = len(all)
	}
}

func (ev *evaluation) countUsed(req *LimitRequest, now bucket.Instant) {
	ev.slots.valid = false
	switch e := ev.own; {
	case ev.generations > 0:
		ev.used = ev.usedInAll(req, now)
	case e == nil || now >= e.expiry():
		ev.used = 0
	case e.family() == slidingFamily && e.kind() != exact:
		e.view(&ev.slots, now)
		ev.used = ev.slots.layout.Sum(&ev.slots.data)
	default:
		ev.used = e.used(now, req.Limit.Count)
	}
}

func (ev *evaluation) remaining(req *LimitRequest) uint32 {
	if ev.locked != 0 {
		return 0
	}
	return uint32(subSat(uint64(req.Limit.Most()), ev.used))
}

// timeUntil returns how long it takes until `need` of the used hits no longer count. need is above
// 0, and at most t.used.
func (ev *evaluation) timeUntil(req *LimitRequest, now bucket.Instant, need uint64) time.Duration {
	var at bucket.Instant
	switch {
	case ev.slots.valid:
		at = ev.slots.wait(need, ev.own.expiry())
	case ev.generations == 0:
		at = ev.own.waitUntil(now, req.Limit.Count, need)
	default:
		at = ev.waitInAll(req, now, need)
	}
	switch {
	case req.Limit.Algorithm == bucket.TokenBucket:
		return clampWait(at-now, maxWait)
	case req.Calendar != 0: // a day may have 25 hours
		this, next := req.Calendar.Lengths()
		if req.ID.Window() == bucket.Month { // the line's month may have begun under another renewal day
			this = max(this, bucket.Month.Micros())
		}
		return clampWait(at-now, max(this, next))
	}
	return clampWait(at-now, req.ID.Window().Micros())
}

// maxWait is a hundred years. It fits into a time.Duration.
const maxWait bucket.Instant = 100 * 366 * 24 * 60 * 60 * 1e6
