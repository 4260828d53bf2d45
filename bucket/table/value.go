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
	broughtAgain = 1
	broughtAt    = 2
)

// These marks of a renewed note say what it was before, so that a request that is denied after all
// does not renew it. They do not travel.
const (
	endedBefore   = 3 // when it would have ended; 0: the renewal cannot be taken back
	broughtBefore = 4 // its value
)

// writeValue notes the value of a check. It reports whether it has used room.
func (p *Partition) writeValue(now bucket.Instant, w *LimitRequest, t *tally, job bucket.JobID) (added bool) {
	if t.used > maxKeyEntries {
		return false // only charges come so far, and the limit denies without this value
	}
	id, by := placeID(bucket.JobID(w.Value), w), max(uint64(job), broughtAt)
	var end, firstBy uint64
	p.eachNote(now, id, func(_ *generation, l *entry) {
		if end == 0 {
			firstBy = l.data[fixedHits]
		} else {
			firstBy = broughtAgain
		}
		end = max(end, uint64(l.fixedEnd()))
		by = broughtAgain
	})
	l, added := p.note(now, id, w.Limit.Window, by)
	l.data[endedBefore], l.data[broughtBefore] = end, firstBy
	l.setAux(firstHit) // see isOfJob
	p.dropEndedPlaces(now, w)
	if t.used >= uint64(w.Limit.Count) {
		p.keepValues(w)
	}
	return added
}

// keepValues marks the notes of a limit that denies new values, so that a full table drops none.
func (p *Partition) keepValues(w *LimitRequest) {
	for h := range p.generations {
		notes := h.ofKey(placeKey(w.ID))
		for i := range notes {
			p.markDenying(&notes[i])
		}
	}
}

// takeBackValue takes back the value of a check: it forgets a value that nobody else has brought,
// and undoes a renewal. at is when the check was. -1: that is not known, and a check without a job
// takes the value back whoever has brought it.
func (p *Partition) takeBackValue(now, at bucket.Instant, w *LimitRequest, job bucket.JobID) {
	// broughtIt reports whether the check is the one that a note names, given when the note began.
	broughtIt := func(by uint64, began bucket.Instant) bool {
		if job != 0 {
			return by == uint64(job)
		}
		return at < 0 || (by == broughtAt && began == at)
	}
	window := w.Limit.Window.Micros()
	p.eachNote(now, placeID(bucket.JobID(w.Value), w), func(h *generation, l *entry) {
		end := bucket.Instant(l.data[endedBefore])
		renewed := end != 0 && l.data[fixedHits] == broughtAgain
		switch {
		case broughtIt(l.data[fixedHits], l.fixedStart()):
			p.dropEntry(now, h, l)
		case !renewed:
		case job != 0 && l.data[broughtBefore] == uint64(job):
			// only the renewal is left
			l.data[endedBefore], l.data[broughtBefore] = uint64(l.fixedStart()), broughtAgain
		case l.fixedStart() != at:
		case end <= now:
			p.dropEntry(now, h, l)
		default:
			l.data[fixedHits], l.data[endedBefore] = l.data[broughtBefore], 0
			l.data[fixedBegan], l.data[fixedEnds] = uint64(max(end-window, 0)), uint64(end)
			l.setExpiry(end)
			p.change(l)
		}
	})
}

// roomForValueAt returns when a limit that has more than COUNT other values has room for the want's
// value. COUNT may have been lowered.
func (p *Partition) roomForValueAt(now bucket.Instant, w *LimitRequest) bucket.Instant {
	own := placeID(bucket.JobID(w.Value), w)
	var ends []bucket.Instant
	for h := range p.generations {
		notes := h.ofKey(own.Key)
		for i := range notes {
			if l := &notes[i]; l.noteCounts(now) && l.id != own && !p.countedBefore(now, h, l.id) {
				ends = append(ends, p.noteEnd(now, l))
			}
		}
	}
	slices.Sort(ends)
	return ends[len(ends)-int(w.Limit.Count)]
}
