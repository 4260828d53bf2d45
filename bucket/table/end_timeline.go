package table

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// A reset on one side of a network partition removes the hits that the other side had admitted until
// then, and must spare its later ones. A fixed window, a token bucket or a slot cannot tell them apart.
// So while merges are expected, a holder keeps a timeline of what each counter spends.
//
// Timelines are in memory, so they cost no replication. When the hold ends or a merge needs them, each
// step becomes an auxiliary entry of the generation that has its hits. Those are dropped once no merge
// is expected.

const (
	// maxTimelines bounds the timelines of a table, to about 10 MB. A reset removes all hits of a counter
	// without one, except what its entry shows to be later.
	maxTimelines = 1 << 14
	// maxSteps bounds a timeline. Beyond it, steps are joined, so that hits appear later than they were.
	maxSteps = 32
	// firstShift makes the steps of a new timeline 16 ms long.
	firstShift = 14
)

// A counterTimeline says when a counter has spent its hits in the own generation.
type counterTimeline struct {
	family family
	shift  uint8          // log2 of the µs within which hits share a step
	since  bucket.Instant // it lacks earlier hits
	steps  []timedHits    // oldest first; each has the hits since the one before
}

// indexFrom returns the index of the first step that may have hits of this instant.
func (l *counterTimeline) indexFrom(at bucket.Instant) int {
	i, _ := slices.BinarySearchFunc(l.steps, at, func(s timedHits, at bucket.Instant) int { return cmp.Compare(s.at, at) })
	return i
}

func (l *counterTimeline) add(at bucket.Instant, hits uint64) {
	l.since = min(l.since, at)
	i := len(l.steps)
	for i > 0 && l.steps[i-1].at>>l.shift > at>>l.shift { // a lease is spent as of its end
		i--
	}
	if i > 0 && l.steps[i-1].at>>l.shift == at>>l.shift {
		l.steps[i-1].join(timedHits{at, hits})
		return
	}
	l.steps = slices.Insert(l.steps, i, timedHits{at, hits})
	for len(l.steps) >= maxSteps {
		l.coarsen()
	}
}

func (h *timedHits) join(o timedHits) { *h = timedHits{max(h.at, o.at), addSat(h.count, o.count)} }

// coarsen doubles the time that a step covers.
func (l *counterTimeline) coarsen() {
	l.shift++
	joined := l.steps[:1]
	for _, s := range l.steps[1:] {
		if last := &joined[len(joined)-1]; last.at>>l.shift == s.at>>l.shift {
			last.join(s)
		} else {
			joined = append(joined, s)
		}
	}
	l.steps = joined
}

// refund removes hits at their origin. A refund that names none takes the latest, because after a
// reset only those would have been left to take.
func (l *counterTimeline) refund(o origin, hits uint64) {
	if o.isOldest() {
		for i := len(l.steps) - 1; i >= 0 && hits > 0; i-- {
			n := min(hits, l.steps[i].count)
			l.steps[i].count, hits = l.steps[i].count-n, hits-n
		}
		return
	}
	if i := l.indexFrom(o.at); o.at >= l.since && i < len(l.steps) {
		l.steps[i].count = subSat(l.steps[i].count, hits)
	}
}

// addToTimeline records the hits that a check has spent.
func (p *Partition) addToTimeline(at bucket.Instant, req *LimitRequest, hits uint64) {
	l := p.timelineOf(req.ID)
	if l == nil {
		if req.ID.short() || p.table.timelines.Load() >= maxTimelines {
			return
		}
		pending := p.ensurePending()
		if pending.timelines == nil {
			pending.timelines = map[ID]*counterTimeline{}
		}
		l = &counterTimeline{family: familyOf(req.Limit.Algorithm), shift: firstShift, since: at}
		pending.timelines[req.ID] = l
		p.table.timelines.Add(1)
	}
	l.add(at, hits)
}

// timelineOf returns nil if the counter has none.
func (p *Partition) timelineOf(counter ID) *counterTimeline {
	if p.pending == nil {
		return nil
	}
	return p.pending.timelines[counter]
}

// dropTimelines drops all timelines, or only those of counters that are gone.
func (p *Partition) dropTimelines(all bool) {
	if p.pending == nil {
		return
	}
	for id, l := range p.pending.timelines {
		if all || p.own.find(id, l.family) == nil {
			delete(p.pending.timelines, id)
			p.table.timelines.Add(-1)
		}
	}
	if len(p.pending.timelines) == 0 {
		p.pending.timelines = nil
	}
}

// stepsKey returns the ID.Key that all saved steps of a counter share.
func stepsKey(counter ID) uint64 { return permitKey(ID{permitKey(counter), 1}) }

// saveTimelines turns the timelines into entries, as far as there is spare capacity.
func (p *Partition) saveTimelines() {
	if p.pending == nil {
		return
	}
	for id, l := range p.pending.timelines {
		if counter := p.own.find(id, l.family); counter != nil {
			p.saveSteps(id, l.steps, counter.expiry())
		}
	}
	p.dropTimelines(true)
}

func (p *Partition) saveSteps(counter ID, steps []timedHits, until bucket.Instant) {
	for _, s := range steps {
		if s.count == 0 || s.at >= until {
			continue
		}
		id := ID{stepsKey(counter), uint64(stepWindow)<<hashBits | permitKey(ID{uint64(s.at), p.own.seq})&hashMask}
		if p.own.find(id, fixedFamily) != nil {
			continue
		}
		e := p.insertSpare(id, fixed)
		if e == nil {
			return
		}
		e.fixedBegin(s.at, min(until, s.at+stepWindow.Micros()), firstHit, s.count)
		p.recordChange(e)
	}
}

// stepsAfter returns the saved steps of a counter that are later than an instant, oldest first.
func (gen *generation) stepsAfter(now bucket.Instant, counter ID, after bucket.Instant) (steps []timedHits) {
	for _, e := range gen.ofKey(stepsKey(counter)) {
		if e.auxKind() == auxStep && e.auxActive(now) && e.fixedStart() > after {
			steps = append(steps, timedHits{e.fixedStart(), e.data[fixedHits]})
		}
	}
	slices.SortFunc(steps, func(a, b timedHits) int { return cmp.Compare(a.at, b.at) })
	return steps
}

// voidExcept is void for a counter that has spent these steps after the reset.
func (p *Partition) voidExcept(now bucket.Instant, reset note, later []timedHits, gen *generation, e *entry) {
	req, before := e.limitRequest(), reset.written+reset.kind.grace()
	var spared uint64
	for _, s := range later {
		spared = addSat(spared, s.count)
	}
	earlier := subSat(e.used(now, req.Limit.Count), spared)
	switch {
	case p.expired(e, now):
	case e.family() == slidingFamily:
		p.refundEntry(now, -1, req, min(earlier, e.hitsBefore(now, before)), gen, e)
	case e.kind() == fixed && e.fixedStart() <= before:
		p.refundEntry(now, -1, req, earlier, gen, e)
	case e.kind() == token && e.notFullSince() <= before:
		p.refillExcept(now, reset.written, req, later, gen, e)
	}
}

// refillExcept leaves a token bucket as if it had been full at the reset, and had then spent the steps.
func (p *Partition) refillExcept(now, resetAt bucket.Instant, req *LimitRequest, later []timedHits, gen *generation, e *entry) {
	count, fresh := req.Limit.Count, entry{id: e.id, header: uint64(token)}
	for _, s := range later {
		fresh.spend(s.at, req, s.count)
	}
	now = max(now, e.writtenAt())
	var due, missing tokenAmount
	due.whole, due.frac = fresh.tokenSpent(now, count)
	missing.whole, missing.frac = e.tokenSpent(now, count)
	switch due = due.min(missing); due {
	case missing:
	case tokenAmount{}:
		p.dropEntry(now, gen, e)
	default:
		e.tokenWrite(now, due.whole, due.frac, count)
		e.data[tokenNotFullSince] = uint64(resetAt)
		e.setIdle(now - fresh.writtenAt())
		e.resetMissing(fresh.writtenAt())
		p.afterRefund(e)
	}
}
