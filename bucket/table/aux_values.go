package table

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// A limit on distinct values, such as "5/1h distinct", has an auxiliary entry for each value seen
// within the window. They are stored like permits (aux_permits.go), with the value in the role of
// the job. Seeing a value again renews its entry and costs nothing.
//
// The value of the entry is the sum of its checks' sources: a job's hash, or noJob. Undoing a check
// subtracts its source, and the value is dropped at 0. That works in any order, and on any node.
//
// To also restore when a value ends, the holder remembers its recent checks (pending_values.go).
// That memory moves with a handoff or a restart. After a failover, the next holder keeps the later end.

// noJob is the source of a check without a job.
const noJob = 2

func sourceOf(job bucket.JobID) uint64 { return max(uint64(job), noJob) }

// writeValue records the value of a check. It reports whether it added an entry.
func (p *Partition) writeValue(now bucket.Instant, req *LimitRequest, ev *evaluation, job Job) (added bool) {
	if ev.used > maxKeyEntries {
		return false // only charges get this far, and the limit denies even without this value
	}
	recent := p.recentSightings(now)
	s := sighting{value: permitID(bucket.JobID(req.Value), req), job: job.ID, at: now, checkedAt: now, isOpen: req.hasTicket(job.Op)}
	sources, entries := sourceOf(job.ID), 0
	var lastCheck bucket.Instant
	p.eachAux(now, s.value, func(_ *generation, e *entry) {
		entries++
		sources += e.FixedValue()
		s.endBefore = max(s.endBefore, e.FixedEnd())
		lastCheck, _ = e.Original()
	})
	// After a merge or a reset, the entry is not as the previous sighting left it.
	if i := recent.latest(s.value); i >= 0 && (entries != 1 || lastCheck != (*recent)[i].checkedAt) {
		recent.keep(i)
	}
	recent.add(s)
	e, added := p.writeAux(now, s.value, req.Limit.Window, sources)
	e.SetAlignment(counter.FirstHit) // see markedKindOf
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

// refundValue undoes the check of a job, or else the check whose receipt has `at`. The value then
// counts as if that check had not been made. If at is -1, a refund without a job drops the value
// regardless of its checks.
func (p *Partition) refundValue(now, at bucket.Instant, req *LimitRequest, job bucket.JobID) {
	id := permitID(bucket.JobID(req.Value), req)
	if job == 0 && at < 0 {
		p.endAux(now, id, endVoid, req.Limit.Window)
		return
	}
	if at >= 0 && at < p.resetAt(now, req.ID) {
		return // the value's entry has only later checks
	}
	p.recordValueRefund(now, id, req, cmp.Or(uint32(job), uint32(at)))
	recent := p.recentSightings(now)
	i := recent.find(id, job, at)
	var s sighting
	var wasLatest bool
	if i >= 0 {
		s, wasLatest = recent.undo(i)
	}
	own := p.own.find(id, counter.FixedFamily)
	isInOwn := own != nil && own.IsActive(now)
	p.eachAux(now, id, func(gen *generation, e *entry) {
		lastCheck, _ := e.Original()
		isOnlyCheck := e.FixedValue() == noJob && lastCheck == at
		if job == 0 && i < 0 && !isOnlyCheck {
			return // all checks without a job have the same source, so this one may not be in the sum
		}
		if i >= 0 && isInOwn && gen != &p.own {
			return // a merge has added this entry, and the sighting is of the other
		}
		e.SetFixedValue(e.FixedValue() - sourceOf(job))
		restores := wasLatest && lastCheck == s.checkedAt // otherwise it was reset since
		if e.FixedValue() == 0 || (restores && s.endBefore <= now) {
			p.dropEntry(now, gen, e)
			return
		}
		if restores {
			e.SetFixedStart(max(s.endBefore-req.Limit.Window.Micros(), 0))
			e.EndFixedAt(s.endBefore)
			e.SetOriginal(e.FixedStart())
			if k := recent.latest(id); k >= 0 {
				e.SetOriginal((*recent)[k].checkedAt)
			}
		}
		p.recordChange(e)
	})
}

// hasOnlyCheck reports whether the check that an endValue names is the only source of a value.
func hasOnlyCheck(e *entry, check uint32) bool {
	if e.FixedValue() != noJob {
		return uint32(e.FixedValue()) == check
	}
	at, _ := e.Original()
	return uint32(at) == check
}

// keepValue makes the check of a job final, unless it was undone. The settlement need not name the value.
func (p *Partition) keepValue(now bucket.Instant, req *LimitRequest, job bucket.JobID) {
	recent, limit := p.recentSightings(now), permitKey(req.ID)
	for i, s := range slices.Backward(*recent) {
		if s.job == job && s.value.Key == limit {
			recent.keep(i)
			return
		}
	}
}

// reservedValues returns how many values count only because of open reservations. A ticket does not
// say which value it has, nor whether another check has made that value final. So it stands for a
// value only if its sighting may be missing: after a failover, or while the list is full.
func (p *Partition) reservedValues(now bucket.Instant, req *LimitRequest) uint64 {
	recent := *p.recentSightings(now)
	var own, moved uint64
	p.eachTicket(now, req, func(e *entry) {
		at, transferred := p.auxWrittenAt(e, req)
		switch window := req.Limit.Window.Micros(); {
		case transferred && recent.hasJob(bucket.JobID(e.ID.Key)):
		case transferred && now < at+2*maxTransferSkew+window:
			moved++ // even if its value was not new: the check that added it may have been refunded
		case !transferred && now < at+window:
			own += e.FixedValue()
		}
	})
	if len(recent) >= maxSightings {
		return moved + max(own, recent.openValues(now, req))
	}
	return moved + recent.openValues(now, req)
}

// valueFitsAt returns when the check's value will fit under a limit that has more than COUNT other
// values, as it may after COUNT was lowered.
func (gs *generationSet) valueFitsAt(now bucket.Instant, req *LimitRequest) bucket.Instant {
	own := permitID(bucket.JobID(req.Value), req)
	var ends []bucket.Instant
	for gen := range gs.generations {
		auxEntries := gen.ofKey(own.Key)
		for i := range auxEntries {
			if e := &auxEntries[i]; e.IsActive(now) && e.ID != own && !gs.countedBefore(now, gen, e.ID) {
				ends = append(ends, gs.latestEnd(now, e))
			}
		}
	}
	slices.Sort(ends)
	return ends[len(ends)-int(req.Limit.Count)]
}
