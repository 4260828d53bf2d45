package table

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/slotring"
)

// takeFast is the fast path of decide, for one plain limit whose entry exists. Such checks dominate
// the time of a batch. For any other check it returns false and changes nothing.
func (p *Partition) takeFast(now bucket.Instant, req *LimitRequest, n uint64, out *bucket.Outcome) bool {
	if n == 0 || req.Limit.Unit != bucket.Hits || req.Limit.LocksOut() || req.Shadow || req.CountDenied || len(p.others) > 0 || len(out.Each) == 1 {
		return false
	}
	if req.Waiter.ID != 0 || p.isContended(req) || (p.mayHavePauses && p.pausedUntil(now, req.ID) != 0) {
		return false
	}
	e := p.own.find(req.ID, familyOf(req.Limit.Algorithm))
	if e == nil {
		return false
	}
	if k := e.kind(); p.pending == nil && !p.keepsTimelines && k >= slots1 && k <= slots4 && p.takeSlots(now, req, e, n, out) {
		return true
	}
	ev := evaluation{own: e, amount: n}
	ev.countUsed(req, now)
	capacity := uint64(req.Limit.Most())
	ev.fits = ev.used+n <= capacity
	resetOutcome(out)
	out.By = 0
	if ev.fits {
		p.spendEvaluated(now, req, &ev)
		if p.keepsTimelines {
			p.addToTimeline(now, req, n)
		}
		out.Receipt = receipt(now, p.epoch)
	} else {
		p.markDenying(e)
		out.Allowed, out.Never = false, n > capacity
	}
	p.state(now, req, &ev, n, &out.State)
	return true
}

// takeSlots is takeFast without an evaluation: it works on the entry's slots in place. It returns
// false and changes nothing if more than one slot has passed or the entry must change its kind.
func (p *Partition) takeSlots(now bucket.Instant, req *LimitRequest, e *entry, n uint64, out *bucket.Outcome) bool {
	span := req.ID.Window().Micros()
	g := slotring.New(e.kind().slotSize(), uint64(span), e.param())
	m, expiry := &e.data, e.expiry()
	last := expiry - span
	cur := g.Slot(max(now, last))
	// The last hit is nearly always in the current slot or the previous one. Then the only expired
	// hits are at the current slot's position in the ring.
	var used, inCurrent uint64
	switch {
	case last >= g.Start(cur):
		used, inCurrent = g.Sum(m), g.Hits(m, cur)
	case now < expiry && last >= g.Start(cur-1):
		used = g.Sum(m) - g.Hits(m, cur)
	default:
		return false
	}
	capacity := uint64(req.Limit.Count)
	fits := used+n <= capacity
	if fits {
		inCurrent += n
		if inCurrent > g.MaxHits() {
			return false // COUNT was raised
		}
		g.SetHits(m, cur, inCurrent)
		if now > last {
			expiry = min(now+span, maxExpiry)
			e.setExpiry(expiry)
		}
		used += n
		if used >= capacity {
			e.setDenying()
		} else {
			e.clearDenying()
			p.clearEvictHint()
		}
		p.recordChange(e)
	} else {
		p.markDenying(e)
	}
	resetOutcome(out)
	out.By = 0
	out.Allowed, out.Never = fits, n > capacity
	if fits {
		out.Receipt = receipt(now, p.epoch)
	}
	out.Limit = uint32(capacity)
	out.Remaining = uint32(subSat(capacity, used))
	out.Current = used
	out.Reset, out.Retry = 0, 0
	if used == 0 {
		return true
	}
	need := uint64(1)
	if used > capacity {
		need = used - capacity + 1
	}
	at := min(g.LeavesAt(cur), expiry)
	if used != inCurrent { // otherwise all hits are in the current slot, and Wait would scan the whole ring
		at = g.Wait(m, cur, need, expiry)
	}
	out.Reset = clampWait(at-now, span)
	if !fits && n <= capacity {
		out.Retry = out.Reset
		if again := used + n - capacity; again != need {
			out.Retry = clampWait(g.Wait(m, cur, again, expiry)-now, span)
		}
	}
	return true
}
