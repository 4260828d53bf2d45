package table

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// Joined regions compare the counters of long windows, and the one that lacks hits raises its counter to
// the total of the other. A total can be applied any number of times. But a counter that is raised too far
// raises all other regions in turn. So a total omits every hit that the other region may rightly lack:
// those that are reserved or leased, and those that are about to expire.
//
// Package node/internal/regions makes sure that no charge of the remaining hits is under way.

// MinComparedWindow is the shortest window whose counters are compared.
const MinComparedWindow bucket.Window = 10 * 60 * 1000

const (
	// totalMargin covers the time that a total takes to travel, and the difference between two clocks.
	totalMargin = bucket.Instant(30 * time.Second / time.Microsecond)
	// LateChargeSteps divides the Lifetime of a limit. Another region's hit can count one such step too long.
	LateChargeSteps = 40
	// MaxTotalParts is the number of slots of the finest sliding window.
	MaxTotalParts = 40
)

// A Total is what one counter has spent for certain.
type Total struct {
	ID        ID
	Algorithm bucket.Algorithm
	// Count stands in for the limit's COUNT. It has the refill of a token bucket, or the precision of a
	// sliding window.
	Count uint32
	Hits  uint64
	// Parts says when the hits of a sliding window were spent, newest first.
	Parts []AgedHits
	// Left is the rest of a fixed or first-hit window. IsInZone says that a fixed one is not aligned in UTC.
	Left     time.Duration
	IsInZone bool
	// Age is the time since the first of the hits, at most.
	Age time.Duration
	Ends
	// Had is what the counter to be raised had when it was found to lack hits.
	Had uint64
}

// AgedHits are hits that were spent some time ago.
type AgedHits struct {
	Age  time.Duration
	Hits uint64
}

// IsCompared reports whether regions compare the counters of a window. The windows of auxiliary entries are
// no whole seconds. Other regions keep the receipts of their charges under MaxWindow.
func IsCompared(w bucket.Window, a bucket.Algorithm) bool {
	isReceipt := w == bucket.MaxWindow && a == bucket.FirstHitWindow
	return w == bucket.Month || (w >= MinComparedWindow && w <= bucket.MaxWindow && w%1000 == 0 && !isReceipt)
}

// AppendTotals appends the totals of a partition's long windows. ok is false if the partition is not open.
func (t *Table) AppendTotals(to []Total, now bucket.Instant, partition int) (_ []Total, ok bool) {
	p := t.Partition(partition)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.access != Open {
		return to, false
	}
	reserved := p.reservedByTicket(now)
	for gen := range p.generations {
		for i := range gen.size() {
			e := gen.at(i)
			// A permit or a distinct value can have any window, but its key belongs to no particular partition.
			if e.empty() || e.kind() == attempts || e.id.Window() < MinComparedWindow || e.id.Partition(len(t.partitions)) != partition {
				continue
			}
			algorithm := e.limitRequest().Limit.Algorithm
			var buf [maxGenerations]*entry
			entries := p.entriesOf(e.id, e.family(), buf[:0])
			if !IsCompared(e.id.Window(), algorithm) || entries[0] != e || p.fair[e.id] != nil {
				continue
			}
			total := Total{ID: e.id, Algorithm: algorithm, Ends: p.endsOf(now, e.id)}
			total.fill(now, entries)
			total.Reduce(subSat(total.Hits, reserved[ticketID(0, e.id).Entry]+p.pending.leasedHits(now, e.id)))
			if total.Hits > 0 {
				to = append(to, total)
			}
		}
	}
	return to, true
}

// reservedByTicket returns the hits of all open reservations, by the ID.Entry of their tickets.
func (gs *generationSet) reservedByTicket(now bucket.Instant) map[uint64]uint64 {
	reserved := map[uint64]uint64{}
	for gen := range gs.generations {
		for i := range gen.size() {
			if e := gen.at(i); e.isTicket() && e.auxActive(now) {
				reserved[e.id.Entry] += e.data[fixedHits]
			}
		}
	}
	return reserved
}

// leasedHits returns the hits of a counter that may still be returned. r may be nil.
func (r *pendingRefunds) leasedHits(now bucket.Instant, id ID) (hits uint64) {
	if r == nil {
		return 0
	}
	for i := range r.leased {
		if item := &r.leased[i]; item.id == id && !item.overdue(now) {
			hits += item.hits
		}
	}
	return hits
}

// fill sets what a counter's entries will still count after totalMargin.
func (t *Total) fill(now bucket.Instant, entries []*entry) {
	for _, e := range entries {
		t.Count = max(t.Count, e.limitRequest().Limit.Count)
	}
	switch t.Algorithm {
	case bucket.SlidingWindow:
		for _, e := range entries {
			t.addSliding(now, e)
		}
		slices.SortFunc(t.Parts, func(a, b AgedHits) int { return cmp.Compare(a.Age, b.Age) })
		for len(t.Parts) > MaxTotalParts { // of several generations
			t.Parts[1].Hits += t.Parts[0].Hits
			t.Parts = t.Parts[1:]
		}
	case bucket.TokenBucket:
		for _, e := range entries {
			t.Age = max(t.Age, now.Sub(e.notFullSince()))
		}
		whole, frac := unrefilled(entries, now+totalMargin, t.Count)
		t.Hits = tokenAmount{whole, frac}.rounded(uint64(entries[0].span()))
	default:
		for _, e := range entries {
			if hits := e.fixedUsed(now + totalMargin); hits > 0 {
				t.Hits, t.Left, t.IsInZone = addSat(t.Hits, hits), max(t.Left, e.fixedEnd().Sub(now)), e.param() == inZone
				t.Age = max(t.Age, now.Sub(e.fixedStart()))
			}
		}
	}
}

// addSliding adds the hits of a sliding entry that every region still counts.
func (t *Total) addSliding(now bucket.Instant, e *entry) {
	if now >= e.expiry() {
		return
	}
	var buf [40]timedHits
	for _, h := range e.hits(now, &buf) {
		earliest, at := h.at, h.at
		if e.kind() != exact {
			g := e.layout()
			start, end := g.Start(g.Slot(h.at)), g.Start(g.Slot(h.at)+1)
			earliest, at = start, min(at, end-(end-start)/8) // so that its travel does not move it to the next slot
		}
		if earliest-e.span()/LateChargeSteps+e.span() > now+totalMargin {
			t.Hits, t.Parts = addSat(t.Hits, h.count), append(t.Parts, AgedHits{max(now.Sub(at), 0), h.count})
			t.Age = max(t.Age, now.Sub(earliest))
		}
	}
}

// Reduce drops the newest hits, until at most so many remain.
func (t *Total) Reduce(most uint64) {
	excess := subSat(t.Hits, most)
	t.Hits -= excess
	for i := range t.Parts {
		dropped := min(excess, t.Parts[i].Hits)
		t.Parts[i].Hits, excess = t.Parts[i].Hits-dropped, excess-dropped
	}
}

// A Comparison is how a counter stands against the total of another region.
type Comparison uint8

const (
	// Sufficient means that the counter lacks nothing, or that the total says nothing about it.
	Sufficient Comparison = iota
	// Lacking means that the counter has fewer hits.
	Lacking
	// TakenBack means that it has fewer because of a refund or a reset, which the other region lacks.
	TakenBack
	// Raised means that it has got the hits that it lacked.
	Raised
	// Unsettled means that it must be compared again: it has just lost hits, or its partition is moving.
	Unsettled
)

// A Standing is the result of a comparison.
type Standing struct {
	Comparison Comparison `json:"comparison"`
	// Had is what the counter had.
	Had uint64 `json:"had,omitempty"`
	// Ends is set with TakenBack, for Table.TakeBack.
	Ends
}

// request returns a limit that could have written the total's counter.
func (t *Total) request() LimitRequest {
	l := bucket.Limit{Count: max(t.Count, 1), Window: t.ID.Window(), Algorithm: t.Algorithm}
	if t.Algorithm == bucket.TokenBucket {
		l.Burst = uint32(min(max(t.Hits, 1), math.MaxUint32))
	}
	return LimitRequest{ID: t.ID, Limit: l}
}

// CompareTotal compares a counter with its total in another region. If raises is set, the counter gets the hits
// that it lacks, unless it has less than Total.Had. It has then lost hits meanwhile, and the other region may have
// yet to follow.
func (t *Table) CompareTotal(now bucket.Instant, total *Total, raises bool) Standing {
	req := total.request()
	if !IsCompared(req.Limit.Window, total.Algorithm) || (req.Limit.Window == bucket.Month && total.Algorithm != bucket.FixedWindow) {
		return Standing{}
	}
	p := t.Partition(total.ID.Partition(len(t.partitions)))
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.access != Open {
		return Standing{Comparison: Unsettled}
	}
	var ev evaluation
	p.evaluate(now, &req, 0, &ev)
	own := p.endsOf(now, req.ID)
	end, isSameWindow := total.endHere(now, &ev)
	predatesReset := total.hasMissedReset(own) && total.Age+resetTolerance > own.ResetAgo
	switch {
	case ev.used >= total.Hits || !isSameWindow:
		return Standing{}
	case predatesReset && !p.wasResetEverywhere(now, req.ID):
		return Standing{}
	case predatesReset:
		return Standing{TakenBack, ev.used, own}
	case own.Refunded > total.Refunded && !own.hasMissedReset(total.Ends):
		return Standing{TakenBack, ev.used, Ends{total.ResetAgo, own.Refunded}}
	case !raises:
		return Standing{Comparison: Lacking, Had: ev.used}
	case ev.used+total.refilledMeanwhile() < total.Had:
		return Standing{Comparison: Unsettled}
	case ev.own == nil && p.insertSpare(req.ID, kindFor(&req.Limit)) == nil:
		return Standing{} // full tables would otherwise replace the counters in use by those that they have evicted
	}
	p.findEntries(&req, &ev)
	p.raise(now, end, total, &req, &ev)
	p.adoptEnds(now, &req, total.Ends)
	return Standing{Comparison: Raised}
}

// refilledMeanwhile bounds what a token bucket refills between a comparison and its raise.
func (t *Total) refilledMeanwhile() uint64 {
	if t.Algorithm != bucket.TokenBucket {
		return 0
	}
	return uint64(t.Count)*uint64(totalMargin)/uint64(t.ID.Window().Micros()) + 1
}

// endHere returns when the total's fixed or first-hit window ends in this region. ok is false if the counter
// is in another aligned window.
func (t *Total) endHere(now bucket.Instant, ev *evaluation) (end bucket.Instant, ok bool) {
	end = now + min(bucket.Instant(t.Left.Microseconds()), 2*t.ID.Window().Micros())
	own := ev.fixedEnd(now)
	switch {
	case familyOf(t.Algorithm) != fixedFamily:
		return 0, true
	case t.Algorithm == bucket.FirstHitWindow: // a single counter would have begun with the earlier hit
		return min(cmp.Or(own, end), end), end > now
	case own == 0 && t.IsInZone: // such a window ends at a whole minute
		own = (end + totalMargin) / (2 * totalMargin) * (2 * totalMargin)
	case own == 0:
		_, own = t.ID.Window().Bounds(now)
	}
	return own, own > now && max(own-end, end-own) <= totalMargin
}

// fixedEnd returns when the counter's current fixed window ends, or 0 if it has none.
func (ev *evaluation) fixedEnd(now bucket.Instant) (end bucket.Instant) {
	for _, e := range append(ev.all[:ev.generations:ev.generations], ev.own) {
		if e != nil && e.kind() == fixed && now < e.fixedEnd() {
			end = max(end, e.fixedEnd())
		}
	}
	return end
}

// raise spends what a counter lacks of a total. end is that of a fixed window.
func (p *Partition) raise(now, end bucket.Instant, t *Total, req *LimitRequest, ev *evaluation) {
	lacking := t.Hits - ev.used
	switch e := ev.own; t.Algorithm {
	case bucket.SlidingWindow:
		var newer uint64
		for _, part := range t.Parts {
			newer += part.Hits
			at := max(now.Add(-part.Age), 0)
			// The hits may count from a little earlier here, by a slot and by the rounding of a charge.
			ev.amount = min(subSat(newer, ev.hitsSince(now, at-e.span()/7)), lacking)
			if ev.amount > 0 {
				p.spendEarlier(now, at, req, ev)
				lacking -= ev.amount
			}
		}
	case bucket.TokenBucket:
		ev.amount = lacking
		p.spendEarlier(now, now, req, ev)
		e.data[tokenNotFullSince] = uint64(min(e.notFullSince(), max(now.Add(-t.Age), 0)))
	default:
		if now >= e.fixedEnd() {
			e.fixedBegin(max(now.Add(-t.Age), end-e.span(), 0), end, t.fixedParam(), 0)
		}
		if t.Algorithm == bucket.FirstHitWindow && end < e.fixedEnd()-totalMargin {
			e.data[fixedEnds] = uint64(end)
			e.setExpiry(end)
		}
		if p.keepsTimelines {
			p.addToTimeline(now, req, lacking)
		}
		e.data[fixedHits] = addSat(e.data[fixedHits], lacking)
		p.clearEvictHint()
		p.recordChange(e)
	}
}

func (t *Total) fixedParam() uint64 {
	switch {
	case t.Algorithm == bucket.FirstHitWindow:
		return firstHit
	case t.IsInZone:
		return inZone
	}
	return 0
}

// hitsSince returns how many hits of a sliding window count at now, and may have been spent after an instant.
func (ev *evaluation) hitsSince(now, since bucket.Instant) (hits uint64) {
	entries := ev.all[:ev.generations]
	if len(entries) == 0 {
		entries = []*entry{ev.own}
	}
	var buf [40]timedHits
	for _, e := range entries {
		if now >= e.expiry() {
			continue
		}
		for _, h := range e.hits(now, &buf) {
			if h.at >= since {
				hits += h.count
			}
		}
	}
	return hits
}
