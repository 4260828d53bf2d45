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
func (p *Partition) evaluate(now bucket.Instant, w *LimitRequest, job bucket.JobID, t *evaluation) {
	t.locked = 0
	if w.Limit.LocksOut() {
		t.locked = p.lockedUntil(now, w)
	}
	switch w.Limit.Unit {
	case bucket.Places:
		p.countPermits(now, w, job, t)
		return
	case bucket.Values:
		p.countPermits(now, w, bucket.JobID(w.Value), t)
		if t.used > uint64(w.Limit.Count) {
			t.ends = p.valueFitsAt(now, w)
		}
		return
	}
	p.findEntries(w, t)
	t.countUsed(w, now)
}

// amount returns what a check with so many hits spends under a want.
func (w *LimitRequest) amount(hits uint64) uint64 {
	if w.Limit.Unit == bucket.Hits {
		return hits
	}
	return min(hits, 1)
}

// findEntries finds the want's lines in all histories.
func (p *Partition) findEntries(w *LimitRequest, t *evaluation) {
	f := familyOf(w.Limit.Algorithm)
	t.own, t.generations = p.own.find(w.ID, f), 0
	if len(p.others) == 0 {
		return
	}
	if all := p.entriesOf(w.ID, f, t.all[:0]); len(all) > 1 || t.own == nil {
		t.generations = len(all)
	}
}

func (t *evaluation) countUsed(w *LimitRequest, now bucket.Instant) {
	t.slots.valid = false
	switch l := t.own; {
	case t.generations > 0:
		t.used = t.usedInAll(w, now)
	case l == nil || now >= l.expiry():
		t.used = 0
	case l.family() == slidingFamily && l.kind() != exact:
		l.view(&t.slots, now)
		t.used = t.slots.layout.sum(&t.slots.data)
	default:
		t.used = l.used(now, w.Limit.Count)
	}
}

func (t *evaluation) remaining(w *LimitRequest) uint32 {
	if t.locked != 0 {
		return 0
	}
	return uint32(subSat(uint64(w.Limit.Most()), t.used))
}

// timeUntil returns how long it takes until `need` of the used hits no longer count. need is above
// 0, and at most t.used.
func (t *evaluation) timeUntil(w *LimitRequest, now bucket.Instant, need uint64) time.Duration {
	var at bucket.Instant
	switch {
	case t.slots.valid:
		at = t.slots.wait(need, t.own.expiry())
	case t.generations == 0:
		at = t.own.waitUntil(now, w.Limit.Count, need)
	default:
		at = t.waitInAll(w, now, need)
	}
	switch {
	case w.Limit.Algorithm == bucket.TokenBucket:
		return clampWait(at-now, maxWait)
	case w.Calendar != 0: // a day may have 25 hours
		this, next := w.Calendar.Lengths()
		if w.ID.Window() == bucket.Month { // the line's month may have begun under another renewal day
			this = max(this, bucket.Month.Micros())
		}
		return clampWait(at-now, max(this, next))
	}
	return clampWait(at-now, w.ID.Window().Micros())
}

// maxWait is a hundred years. It fits into a time.Duration.
const maxWait bucket.Instant = 100 * 366 * 24 * 60 * 60 * 1e6
