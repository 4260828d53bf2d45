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
func (p *Partition) writeValue(now bucket.Instant, req *LimitRequest, ev *evaluation, job bucket.JobID) (added bool) {
	if ev.used > maxKeyEntries {
		return false // only charges come so far, and the limit denies without this value
	}
	id, by := permitID(bucket.JobID(req.Value), req), max(uint64(job), seenOnce)
	var end, firstBy uint64
	p.eachAux(now, id, func(_ *generation, e *entry) {
		if end == 0 {
			firstBy = e.data[fixedHits]
		} else {
			firstBy = seenAgain
		}
		end = max(end, uint64(e.fixedEnd()))
		by = seenAgain
	})
	e, added := p.writeAux(now, id, req.Limit.Window, by)
	e.data[previousEnd], e.data[previousSource] = end, firstBy
	e.setParam(firstHit) // see isOfJob
	p.dropExpiredPermits(now, req)
	if ev.used >= uint64(req.Limit.Count) {
		p.markValuesDenying(req)
	}
	return added
}

// markValuesDenying marks the notes of a limit that denies new values, so that a full table drops none.
func (p *Partition) markValuesDenying(req *LimitRequest) {
	for gen := range p.generations {
		auxEntries := gen.ofKey(permitKey(req.ID))
		for i := range auxEntries {
			p.markDenying(&auxEntries[i])
		}
	}
}

// refundValue takes back the value of a check: it forgets a value that nobody else has brought,
// and undoes a renewal. at is when the check was. -1: that is not known, and a check without a job
// takes the value back whoever has brought it.
func (p *Partition) refundValue(now, at bucket.Instant, req *LimitRequest, job bucket.JobID) {
	// broughtIt reports whether the check is the one that a note names, given when the note began.
	isSource := func(by uint64, began bucket.Instant) bool {
		if job != 0 {
			return by == uint64(job)
		}
		return at < 0 || (by == seenOnce && began == at)
	}
	window := req.Limit.Window.Micros()
	p.eachAux(now, permitID(bucket.JobID(req.Value), req), func(gen *generation, e *entry) {
		end := bucket.Instant(e.data[previousEnd])
		renewed := end != 0 && e.data[fixedHits] == seenAgain
		switch {
		case isSource(e.data[fixedHits], e.fixedStart()):
			p.dropEntry(now, gen, e)
		case !renewed:
		case job != 0 && e.data[previousSource] == uint64(job):
			// only the renewal is left
			e.data[previousEnd], e.data[previousSource] = uint64(e.fixedStart()), seenAgain
		case e.fixedStart() != at:
		case end <= now:
			p.dropEntry(now, gen, e)
		default:
			e.data[fixedHits], e.data[previousEnd] = e.data[previousSource], 0
			e.data[fixedBegan], e.data[fixedEnds] = uint64(max(end-window, 0)), uint64(end)
			e.setExpiry(end)
			p.recordChange(e)
		}
	})
}

// valueFitsAt returns when a limit that has more than COUNT other values has room for the want's
// value. COUNT may have been lowered.
func (gs *generationSet) valueFitsAt(now bucket.Instant, req *LimitRequest) bucket.Instant {
	own := permitID(bucket.JobID(req.Value), req)
	var ends []bucket.Instant
	for gen := range gs.generations {
		auxEntries := gen.ofKey(own.Key)
		for i := range auxEntries {
			if e := &auxEntries[i]; e.auxActive(now) && e.id != own && !gs.countedBefore(now, gen, e.id) {
				ends = append(ends, gs.auxEnd(now, e))
			}
		}
	}
	slices.Sort(ends)
	return ends[len(ends)-int(req.Limit.Count)]
}
