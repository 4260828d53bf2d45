package table

import "github.com/stint-limiter/stint/bucket"

// Take decides one check. If all wants allow it, it spends hits on every one of them, else on none.
// With 0 hits it is a peek: it says whether one hit would be allowed and how the limits stand, and
// changes nothing.
//
// There are 1 to MaxWants wants, all with the same ID.Key. Errors are ErrNotHeld, ErrFrozen and
// ErrBadWants.
func (p *Partition) Take(now bucket.Instant, reqs []LimitRequest, hits uint32, out *bucket.Outcome) error {
	if err := p.lockToDecide(reqs); err != nil {
		return err
	}
	p.takeLocked(clamp(now), reqs, hits, out)
	p.mu.Unlock()
	return nil
}

func clamp(now bucket.Instant) bucket.Instant { return min(max(now, 0), maxInstant) }

func (p *Partition) takeLocked(now bucket.Instant, reqs []LimitRequest, hits uint32, out *bucket.Outcome) {
	if len(reqs) == 1 && p.takeFast(now, &reqs[0], uint64(hits), out) {
		return
	}
	p.decide(now, reqs, Job{}, uint64(hits), out, p.evaluations(len(reqs)))
}

// decide counts what is used under every want, spends on all of them or none, and reports how they
// stand.
func (p *Partition) decide(now bucket.Instant, reqs []LimitRequest, job Job, hits uint64, out *bucket.Outcome, ts []evaluation) {
	resetOutcome(out)
	n := max(hits, 1)
	exceeded, auxEntries := false, 0
	if job.ID != 0 {
		auxEntries = 1 // the mark
	}
	for i := range reqs {
		w, t := &reqs[i], &ts[i]
		p.evaluate(now, w, job.ID, t)
		t.fits = (t.locked == 0 && t.used+w.amount(n) <= uint64(w.Limit.Most())) || job.Op == bucket.Charge
		if t.fits {
			t.amount = n
			if w.Limit.Unit != bucket.Hits || job.Op == bucket.Reserve {
				t.amount = w.spends(hits)
				auxEntries += w.auxEntries(job.Op)
			}
			continue
		}
		t.amount = 0
		exceeded = exceeded || w.Limit.LocksOut()
		if w.Shadow {
			out.Shadowed |= 1 << i
		} else {
			out.Allowed = false
		}
	}
	if exceeded && (hits > 0 || job.Op == bucket.Reserve) {
		p.recordViolations(now, reqs, ts, job.Op, n)
	}
	switch {
	case hits == 0 && job.Op != bucket.Reserve:
		p.report(now, reqs, ts, n, out)
		if len(reqs) == 1 && reqs[0].Shadow {
			out.LockedOut = ts[0].locked != 0
		}
		return
	case !out.Allowed:
		p.afterDenial(now, reqs, ts, n)
	case !p.insertMissing(now, reqs, ts, auxEntries):
		p.reportFull(out, 1)
		return
	default:
		p.spend(now, 0, reqs, ts)
		out.Receipt = receipt(now, p.epoch)
	}
	if auxEntries == 0 || !out.Allowed {
		p.report(now, reqs, ts, n, out)
		return
	}
	countNewPermits(now, reqs, ts, job.Op)
	p.report(now, reqs, ts, n, out)
	p.writeAuxEntries(now, reqs, ts, job, hits, auxEntries)
}

// reportFull answers so many checks that the table is full.
func (p *Partition) reportFull(out *bucket.Outcome, times uint32) {
	*out = bucket.Outcome{Each: out.Each, By: -1, Full: true}
	clear(out.Each)
	p.table.full.Add(uint64(times))
}

// insertMissing makes the lines that the wants need and do not have: all of them, or none if the
// table is full. A shadow want never denies, so if there is only room for the others, the shadow
// goes without a line. It also reserves room for notes of a job.
func (p *Partition) insertMissing(now bucket.Instant, reqs []LimitRequest, ts []evaluation, auxEntries int) bool {
	missing, needed := 0, 0
	for i := range reqs {
		if ts[i].amount > 0 && ts[i].own == nil {
			missing++
			if !reqs[i].Shadow {
				needed++
			}
		}
	}
	if missing+auxEntries == 0 {
		return true
	}
	if len(p.own.ofKey(reqs[0].ID.Key))+missing > maxKeyEntries {
		return false // see lineTable: more lines of one key would slow down its neighbours
	}
	room := missing
	if !p.reserveEvicting(now, reqs, missing+auxEntries) {
		if needed == missing || (needed+auxEntries > 0 && !p.reserveEvicting(now, reqs, needed+auxEntries)) {
			return false
		}
		room = needed
	}
	for i := range reqs {
		w, t := &reqs[i], &ts[i]
		if t.amount == 0 || p.own.find(w.ID, familyOf(w.Limit.Algorithm)) != nil {
			continue
		}
		if room < missing && w.Shadow {
			t.amount = 0
			continue
		}
		p.insert(w.ID, kindFor(&w.Limit))
		room--
		missing--
	}
	p.table.release(room) // two wants may need the same line
	for i := range reqs {
		p.findEntries(&reqs[i], &ts[i]) // evicting and inserting has moved lines
	}
	return true
}

// spend spends the amount of every tally. lentUntil is above 0 if another member hands the hits out
// until then.
func (p *Partition) spend(now, leasedUntil bucket.Instant, reqs []LimitRequest, ts []evaluation) {
	for i := range reqs {
		w, t := &reqs[i], &ts[i]
		if t.amount == 0 {
			continue
		}
		if spentEarlier(ts, i) {
			t.used += t.amount
			if t.used >= uint64(w.Limit.Most()) {
				p.markDenying(t.own)
			}
			t.slots.valid = false
			continue
		}
		if leasedUntil > 0 {
			t.spendLeased(now, leasedUntil, w)
			p.afterSpend(w, t)
		} else {
			p.spendEvaluated(now, w, t)
		}
	}
}

// spendEvaluated spends the amount of one tally on its line.
func (p *Partition) spendEvaluated(now bucket.Instant, w *LimitRequest, t *evaluation) {
	switch {
	case t.slots.valid:
		t.own.slotsAdd(&t.slots, now, t.amount)
	case t.generations == 0:
		t.own.spend(now, w, t.amount)
	default:
		t.spendWithOthers(w, now)
	}
	p.afterSpend(w, t)
}

// afterSpend notes that the amount of a tally was spent on its line.
func (p *Partition) afterSpend(w *LimitRequest, t *evaluation) {
	t.used += t.amount
	if t.used >= uint64(w.Limit.Most()) {
		t.own.setDenying()
	} else {
		t.own.clearDenying()
		p.clearEvictHint()
	}
	p.recordChange(t.own)
}

// spentEarlier reports whether want i has the line of an earlier want, which was spent on already.
// Callers should merge such wants. If they did not, the hits are counted once, and the strictest
// limit holds.
func spentEarlier(ts []evaluation, i int) bool {
	for j := range i {
		if ts[j].own == ts[i].own && ts[j].amount > 0 {
			return true
		}
	}
	return false
}

// afterDenial marks the lines that deny, so that they are not evicted, and counts the denied
// attempts of wants that ask for it.
func (p *Partition) afterDenial(now bucket.Instant, reqs []LimitRequest, ts []evaluation, n uint64) {
	for i := range reqs {
		if w, t := &reqs[i], &ts[i]; !t.fits && !w.Shadow {
			p.markAllDenying(w, t)
		}
	}
	counted := false
	for i := range reqs {
		if w := &reqs[i]; w.CountDenied && !w.Shadow && !ts[i].fits {
			p.countAttempt(now, w, w.amount(n))
			counted = true
		}
	}
	if counted {
		for i := range reqs {
			p.findEntries(&reqs[i], &ts[i]) // inserting lines of attempts has moved others
		}
	}
}

// markAllDenying marks the lines of a want as denying, in all histories.
func (p *Partition) markAllDenying(w *LimitRequest, t *evaluation) {
	if w.Limit.Unit == bucket.Values {
		p.markValuesDenying(w)
	}
	if t.own != nil {
		p.markDenying(t.own)
	}
	for _, l := range t.all[:t.generations] {
		p.markDenying(l)
	}
}

// countAttempt counts denied hits on the line beside the want's own. It evicts nothing for that: an
// attempt that is not counted does no harm.
func (p *Partition) countAttempt(now bucket.Instant, w *LimitRequest, n uint64) {
	l := p.own.find(w.ID.Attempts(), attemptsFamily)
	if l == nil {
		if p.lenLocked() >= MaxPartitionEntries || !p.table.reserve(1) {
			return
		}
		l = p.insert(w.ID.Attempts(), attempts)
	}
	if now >= l.expiry() {
		l.clear(attempts)
	}
	l.slotsSpend(now, n)
}

// insert makes a line of the own history. The caller has reserved its room in the table.
func (p *Partition) insert(id ID, k kind) *entry {
	l := p.insertIn(&p.own, id, k)
	p.clearEvictHint()
	return l
}

// insertIn is insert for any history. Its callers must call clearEvictHint.
func (p *Partition) insertIn(h *generation, id ID, k kind) *entry {
	before := h.bytes()
	h.grow(1)
	l := h.insert(id, k)
	if after := h.bytes(); after != before {
		p.table.bytes.Add(after - before)
	}
	return l
}
