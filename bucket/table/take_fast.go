package table

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/slotring"
)

// takeFast decides a check of one plain limit whose line exists, as decide would. In batches
// most of the time goes into such checks. It returns false, and has changed nothing, if the check
// is not that plain.
func (p *Partition) takeFast(now bucket.Instant, req *LimitRequest, n uint64, out *bucket.Outcome) bool {
	if n == 0 || req.Limit.Unit != bucket.Hits || req.Limit.LocksOut() || req.Shadow || req.CountDenied || len(p.others) > 0 || len(out.Each) == 1 {
		return false
	}
	e := p.own.find(req.ID, familyOf(req.Limit.Algorithm))
	if e == nil {
		return false
	}
	if k := e.kind(); p.pending == nil && k >= slots1 && k <= slots4 && p.takeSlots(now, req, e, n, out) {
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
		out.Receipt = receipt(now, p.epoch)
	} else {
		p.markDenying(e)
		out.Allowed, out.Never = false, n > capacity
	}
	p.state(now, req, &ev, n, &out.State)
	return true
}

// takeSlots does the same on the line itself. It returns false, and has changed nothing, if more
// than one slot has passed or the line must change its kind.
func (p *Partition) takeSlots(now bucket.Instant, req *LimitRequest, e *entry, n uint64, out *bucket.Outcome) bool {
	span := req.ID.Window().Micros()
	g := slotring.New(e.kind().slotSize(), uint64(span), e.param())
	m, expiry := &e.data, e.expiry()
	last := expiry - span
	cur := g.Slot(max(now, last))
	// The line has nearly always seen the current slot, or the one before it. Then only the slot
	// whose place the current one takes has passed.
	var used, there uint64
	switch {
	case last >= g.Start(cur):
		used, there = g.Sum(m), g.Hits(m, cur)
	case now < expiry && last >= g.Start(cur-1):
		used = g.Sum(m) - g.Hits(m, cur)
	default:
		return false
	}
	capacity := uint64(req.Limit.Count)
	fits := used+n <= capacity
	if fits {
		there += n
		if there > g.MaxHits() {
			return false // COUNT was raised
		}
		g.SetHits(m, cur, there)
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
	out.Limit, out.Remaining, out.Current = uint32(capacity), uint32(subSat(capacity, used)), used
	out.Reset, out.Retry = 0, 0
	if used == 0 {
		return true
	}
	need := uint64(1)
	if used > capacity {
		need = used - capacity + 1
	}
	at := min(g.LeavesAt(cur), expiry)
	if used != there { // else all hits are in the current slot, and the search would go once round the ring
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
