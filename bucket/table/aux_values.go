package table

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// A limit on distinct values, such as "5/1h distinct", has an auxiliary entry for each value seen
// within the window. They are stored like permits (aux_permits.go), with the value in the role of
// the job. Seeing a value again renews its entry and costs nothing.
//
// The entry records the source of the value, so that a refund undoes only that check:
//
//	a job's hash  the check of that job
//	seenOnce      a check without a job, at the instant at which the entry starts
//	seenAgain     several checks; only the latest renewal can be undone

const (
	seenAgain = 1
	seenOnce  = 2
)

// These indexes in data hold the state before a renewal, so that the renewal can be undone if
// another limit denies the request. They are not exported.
const (
	previousEnd    = 3 // 0 if the renewal cannot be undone
	previousSource = 4
)

// writeValue records the value of a check. It reports whether it added an entry.
func (p *Partition) writeValue(now bucket.Instant, req *LimitRequest, ev *evaluation, job bucket.JobID) (added bool) {
	if ev.used > maxKeyEntries {
		return false // only charges get this far, and the limit denies even without this value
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
	e.setParam(firstHit) // see isJobAux
	p.dropExpiredPermits(now, req)
	if ev.used >= uint64(req.Limit.Count) {
		p.markValuesDenying(req)
	}
	return added
}

// markValuesDenying protects the values of an exhausted limit from eviction.
func (p *Partition) markValuesDenying(req *LimitRequest) {
	for gen := range p.generations {
		auxEntries := gen.ofKey(permitKey(req.ID))
		for i := range auxEntries {
			p.markDenying(&auxEntries[i])
		}
	}
}

// refundValue undoes the check that was made at `at`: it drops a value that no other check has
// sent, or undoes a renewal. If at is -1, a refund without a job drops the value regardless of its
// source.
func (p *Partition) refundValue(now, at bucket.Instant, req *LimitRequest, job bucket.JobID) {
	// isSource reports whether the check is the source of an entry that started at `began`.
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

// valueFitsAt returns when the check's value will fit under a limit that has more than COUNT other
// values, as it may after COUNT was lowered.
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
