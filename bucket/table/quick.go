package table

import "github.com/stint-limiter/stint/bucket"

// takeFast decides a check of one plain limit whose line exists, as decide would. In batches
// most of the time goes into such checks. It returns false, and has changed nothing, if the check
// is not that plain.
func (p *Partition) takeFast(now bucket.Instant, w *LimitRequest, n uint64, out *bucket.Outcome) bool {
	if n == 0 || w.Limit.Unit != bucket.Hits || w.Limit.LocksOut() || w.Shadow || w.CountDenied || len(p.others) > 0 || len(out.Each) == 1 {
		return false
	}
	l := p.own.find(w.ID, familyOf(w.Limit.Algorithm))
	if l == nil {
		return false
	}
	if k := l.kind(); p.pending == nil && k >= slots1 && k <= slots4 && p.takeSlots(now, w, l, n, out) {
		return true
	}
	t := evaluation{own: l, amount: n}
	t.countUsed(w, now)
	most := uint64(w.Limit.Most())
	t.fits = t.used+n <= most
	resetOutcome(out)
	out.By = 0
	if t.fits {
		p.spendEvaluated(now, w, &t)
		out.Receipt = receipt(now, p.epoch)
	} else {
		p.markDenying(l)
		out.Allowed, out.Never = false, n > most
	}
	p.state(now, w, &t, n, &out.State)
	return true
}

// takeSlots does the same on the line itself. It returns false, and has changed nothing, if more
// than one slot has passed or the line must change its kind.
func (p *Partition) takeSlots(now bucket.Instant, w *LimitRequest, l *entry, n uint64, out *bucket.Outcome) bool {
	span := w.ID.Window().Micros()
	g := layoutOf(l.kind(), uint64(span), l.param())
	m, expiry := &l.data, l.expiry()
	last := expiry - span
	cur := g.slot(max(now, last))
	// The line has nearly always seen the current slot, or the one before it. Then only the slot
	// whose place the current one takes has passed.
	var used, there uint64
	switch {
	case last >= g.start(cur):
		used, there = g.sum(m), g.hits(m, cur)
	case now < expiry && last >= g.start(cur-1):
		used = g.sum(m) - g.hits(m, cur)
	default:
		return false
	}
	most := uint64(w.Limit.Count)
	fits := used+n <= most
	if fits {
		there += n
		if there > g.maxHits() {
			return false // COUNT was raised
		}
		g.setHits(m, cur, there)
		if now > last {
			expiry = min(now+span, maxExpiry)
			l.setExpiry(expiry)
		}
		used += n
		if used >= most {
			l.setDenying()
		} else {
			l.clearDenying()
			p.clearEvictHint()
		}
		p.recordChange(l)
	} else {
		p.markDenying(l)
	}
	resetOutcome(out)
	out.By = 0
	out.Allowed, out.Never = fits, n > most
	if fits {
		out.Receipt = receipt(now, p.epoch)
	}
	out.Limit, out.Remaining, out.Current = uint32(most), uint32(subSat(most, used)), used
	out.Reset, out.Retry = 0, 0
	if used == 0 {
		return true
	}
	need := uint64(1)
	if used > most {
		need = used - most + 1
	}
	at := min(g.leavesAt(cur), expiry)
	if used != there { // else all hits are in the current slot, and the search would go once round the ring
		at = g.wait(m, cur, need, expiry)
	}
	out.Reset = clampWait(at-now, span)
	if !fits && n <= most {
		out.Retry = out.Reset
		if again := used + n - most; again != need {
			out.Retry = clampWait(g.wait(m, cur, again, expiry)-now, span)
		}
	}
	return true
}
