package table

import (
	"cmp"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// The charge of another region may arrive long after its hits, as when a link was cut. They count from
// when they were spent, so they expire here when they do in their own region.
//
// The operation of such a job says how late it is: InSeries plus a number of steps, each of which is a
// fraction of the limit's Lifetime.

const (
	latenessSteps = 128
	// minRefillTime is for how long the hits of a token bucket count as new. A small bucket refills faster
	// than hits travel, and each region would otherwise grant the whole rate.
	minRefillTime = time.Second
)

// Lifetime returns for how long a hit can count under a limit.
func Lifetime(l *bucket.Limit) bucket.Instant {
	if l.Algorithm != bucket.TokenBucket {
		return l.Window.Micros()
	}
	refill := float64(l.Window.Micros()) * float64(l.Burst) / float64(l.Count)
	return max(bucket.Instant(min(refill, float64(bucket.MaxWindow.Micros()))), bucket.Instant(minRefillTime.Microseconds()))
}

// LateInSeries returns InSeries for hits that were spent some time ago. It rounds that time down.
func LateInSeries(l *bucket.Limit, age time.Duration) bucket.Op {
	switch l.Algorithm {
	case bucket.FixedWindow: // all its hits expire together
		return InSeries
	case bucket.TokenBucket:
		age -= minRefillTime
	}
	steps := max(age.Microseconds(), 0) * latenessSteps / int64(Lifetime(l))
	return InSeries + bucket.Op(min(steps, latenessSteps-1))
}

// IsInSeries reports whether the operation is InSeries, however late.
func (j Job) IsInSeries() bool { return j.Op >= InSeries }

// followFirstHit ends a first-hit window that is used up and about to end, before the charge of a window that
// has just begun in another region. Its hits would otherwise expire here at once, and the two windows
// would never be in step.
func (p *Partition) followFirstHit(now bucket.Instant, req *LimitRequest) {
	e := p.own.find(req.ID, fixedFamily)
	if req.Limit.Algorithm != bucket.FirstHitWindow || req.Limit.Window < minRaceWindow || e == nil {
		return
	}
	if e.fixedUsed(now) >= uint64(req.Limit.Count) && e.fixedEnd() <= now+raceTurn {
		e.data[fixedEnds] = uint64(now)
		e.setExpiry(now)
	}
}

// chargeLate spends hits under one limit, as of the time that the job states.
func (p *Partition) chargeLate(now bucket.Instant, reqs []LimitRequest, job Job, hits uint64, out *bucket.Outcome) {
	req, evs := &reqs[0], p.evaluations(1)
	at := max(now-Lifetime(&req.Limit)*bucket.Instant(job.Op-InSeries)/latenessSteps, 0)
	p.evaluate(now, req, 0, &evs[0])
	evs[0].amount = hits
	if !p.insertMissing(now, reqs, evs, 0) {
		p.reportFull(out)
		return
	}
	p.spendEarlier(now, at, req, &evs[0])
	p.reportAllowed(now, reqs, out)
}

// spendEarlier spends the amount of an evaluation as of an instant before now. The own entry must exist.
// The hits may count in part only, so the caller must evaluate the limit again.
func (p *Partition) spendEarlier(now, at bucket.Instant, req *LimitRequest, ev *evaluation) {
	if p.keepsTimelines {
		p.addToTimeline(now, req, ev.amount)
	}
	p.addLayer(now, req)
	switch e := ev.own; {
	case req.Limit.Algorithm == bucket.SlidingWindow:
		e.slidingSpendEarlier(now, at, req, ev.amount)
	case ev.generations > 0:
		ev.spendWithOthers(req, at)
	case req.Limit.Algorithm == bucket.TokenBucket:
		// Before the bucket was last full, it has lost refill that these hits would have used.
		spare := uint64(max(e.notFullSince()-at, 0))
		if left, _ := spentAfter(ev.amount, 0, spare, req.Limit.Count, uint64(e.span())); left > 0 {
			e.spend(at, req, left)
		}
	case e.param() == firstHit && at+e.span() <= now+raceTurn && e.fixedEnd() > now+e.span()/2:
		// They belong to a window that has ended here, and is about to end in their own region.
	default:
		e.spend(at, req, ev.amount)
		if end := at + e.span(); e.param() == firstHit && end < e.fixedEnd() { // a single counter would have begun with them
			e.data[fixedEnds] = uint64(end)
			e.setExpiry(end)
		}
	}
	p.clearEvictHint()
	p.recordChange(ev.own)
}

// slidingSpendEarlier adds hits that may be older than the entry's last one.
func (e *entry) slidingSpendEarlier(now, at bucket.Instant, req *LimitRequest, hits uint64) {
	last := e.expiry() - e.span()
	if at >= last {
		e.spend(at, req, hits)
		return
	}
	if now >= e.expiry() {
		return // they are older than hits that have expired
	}
	var buf [40]timedHits
	all := append(e.hits(now, &buf), timedHits{at, hits})
	switch total := addSat(e.used(now, 0), hits); {
	case e.kind() != exact:
		e.setHits(e.kind(), e.param(), last, all)
	case total > maxExact:
		e.setHits(max(slidingKind(uint64(req.Limit.Count)), slidingKind(total)), 0, last, all)
	default:
		slices.SortFunc(all, func(a, b timedHits) int { return cmp.Compare(a.at, b.at) })
		e.clear(exact)
		for _, h := range all {
			e.exactSpend(h.at, &req.Limit, h.count)
		}
	}
}
