package table

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// A limit on different values, such as "5/1h distinct", has a note for each value that came within
// a window. The notes lie together and are laid out as places are (place.go), with the value in
// place of the job. A value that comes again is not new, and its time begins again.
//
// The value of the note says who brought it first, so that exactly this can be taken back:
//
//	the job's hash | the check of a job
//	broughtAt      | a check without a job, at the instant at which the note begins
//	broughtAgain   | it has come more than once: only its latest renewal can be taken back

const (
	seenAgain = 1
	seenOnce  = 2
)

// These marks of a renewed note say what it was before, so that a request that is denied after all
// does not renew it. They do not travel.
const (
	previousEnd    = 3 // when it would have ended; 0: the renewal cannot be taken back
	previousSource = 4 // its value
)

// writeValue notes the value of a check. It reports whether it has used room.
func (p *Partition) writeValue(now bucket.Instant, w *LimitRequest, t *evaluation, job bucket.JobID) (added bool) {
	if t.used > maxKeyEntries {
		return false // only charges come so far, and the limit denies without this value
	}
	id, by := permitID(bucket.JobID(w.Value), w), max(uint64(job), seenOnce)
	var end, firstBy uint64
	p.eachAux(now, id, func(_ *generation, l *entry) {
		if end == 0 {
			firstBy = l.data[fixedHits]
		} else {
			firstBy = seenAgain
		}
		end = max(end, uint64(l.fixedEnd()))
		by = seenAgain
	})
	l, added := p.writeAux(now, id, w.Limit.Window, by)
	l.data[previousEnd], l.data[previousSource] = end, firstBy
	l.setParam(firstHit) // see isOfJob
	p.dropExpiredPermits(now, w)
	if t.used >= uint64(w.Limit.Count) {
		p.markValuesDenying(w)
	}
	return added
}

// markValuesDenying marks the notes of a limit that denies new values, so that a full table drops none.
func (p *Partition) markValuesDenying(w *LimitRequest) {
	for h := range p.generations {
		auxEntries := h.ofKey(permitKey(w.ID))
		for i := range auxEntries {
			p.markDenying(&auxEntries[i])
		}
	}
}

// refundValue takes back the value of a check: it forgets a value that nobody else has brought,
// and undoes a renewal. at is when the check was. -1: that is not known, and a check without a job
// takes the value back whoever has brought it.
func (p *Partition) refundValue(now, at bucket.Instant, w *LimitRequest, job bucket.JobID) {
	// broughtIt reports whether the check is the one that a note names, given when the note began.
	isSource := func(by uint64, began bucket.Instant) bool {
		if job != 0 {
			return by == uint64(job)
		}
		return at < 0 || (by == seenOnce && began == at)
	}
	window := w.Limit.Window.Micros()
	p.eachAux(now, permitID(bucket.JobID(w.Value), w), func(h *generation, l *entry) {
		end := bucket.Instant(l.data[previousEnd])
		renewed := end != 0 && l.data[fixedHits] == seenAgain
		switch {
		case isSource(l.data[fixedHits], l.fixedStart()):
			p.dropEntry(now, h, l)
		case !renewed:
		case job != 0 && l.data[previousSource] == uint64(job):
			// only the renewal is left
			l.data[previousEnd], l.data[previousSource] = uint64(l.fixedStart()), seenAgain
		case l.fixedStart() != at:
		case end <= now:
			p.dropEntry(now, h, l)
		default:
			l.data[fixedHits], l.data[previousEnd] = l.data[previousSource], 0
			l.data[fixedBegan], l.data[fixedEnds] = uint64(max(end-window, 0)), uint64(end)
			l.setExpiry(end)
			p.recordChange(l)
		}
	})
}

// valueFitsAt returns when a limit that has more than COUNT other values has room for the want's
// value. COUNT may have been lowered.
func (p *Partition) valueFitsAt(now bucket.Instant, w *LimitRequest) bucket.Instant {
	own := permitID(bucket.JobID(w.Value), w)
	var ends []bucket.Instant
	for h := range p.generations {
		auxEntries := h.ofKey(own.Key)
		for i := range auxEntries {
			if l := &auxEntries[i]; l.auxActive(now) && l.id != own && !p.countedBefore(now, h, l.id) {
				ends = append(ends, p.auxEnd(now, l))
			}
		}
	}
	slices.Sort(ends)
	return ends[len(ends)-int(w.Limit.Count)]
}
