package table

import "github.com/stint-limiter/stint/bucket"

// A job that reserves hits does not know its cost yet. For each limit it leaves a ticket: how many
// hits are reserved, and when. Settling compares the ticket with the true cost:
//
//	cost below the reserved hits   the rest goes back, out of the moment at which it was reserved
//	cost above                     the difference is spent now, whatever the limit says
//
// The moment matters. If the oldest hits left instead, newer ones would go on counting: a caller of
// 100000/1m that reserves 4000 and uses 800 would get 39 calls a minute and not 102.
//
// The first settlement wins. It leaves a mark, also for an unknown job: a reservation that comes
// late, after its settlement, then spends nothing.

// settle settles a job under all wants, and ends its places.
func (p *Partition) settle(now bucket.Instant, reqs []LimitRequest, job bucket.JobID, cost int64, out *bucket.Outcome) {
	repeat, found := p.jobState(now, job) >= jobSettled, false
	ts := p.evaluations(len(reqs))
	reserved, isReserved := p.reservedBy(now, reqs, job)
	for i := range reqs {
		w := &reqs[i]
		ts[i].amount = 0
		switch {
		case isDuplicate(reqs, i):
		case w.Limit.Unit == bucket.Places:
			found = p.dropAux(now, permitID(job, w)) || found
		case w.Limit.Unit == bucket.Values:
			found = found || p.hasAux(now, jobRecordID(job))
			p.settleTicket(now, w, job, bucket.AsReserved)
			if cost == 0 && !repeat {
				p.refundValue(now, p.countedAt(now, job), w, job)
			}
		case w.Limit.Unit == bucket.Requests:
			requests := int64(bucket.AsReserved)
			if cost == 0 && w.Refundable == bucket.RefundableAll {
				requests = 0
			}
			_, had := p.settleTicket(now, w, job, requests)
			found = found || had
		case w.Limit.Unit == bucket.Hits && !repeat:
			more, had := p.settleTicket(now, w, job, cost)
			ts[i].amount, found = more, found || had
		}
	}
	if !repeat {
		state := uint64(jobEnded)
		if found {
			state = jobSettled
		}
		p.charge(now, reqs, ts)
		if p.reserveEvicting(now, reqs, 1) {
			p.writeJobRecord(now, job, state)
		}
	}
	p.reportAllowed(now, reqs, out)
	out.Repeat, out.Settled = repeat, repeat || found
	if isReserved && !repeat {
		setReplaced(out, reserved)
	}
}

// reservedBy returns the hits that a job has reserved under the first limit on hits.
func (p *Partition) reservedBy(now bucket.Instant, reqs []LimitRequest, job bucket.JobID) (hits uint64, found bool) {
	for i := 0; i < len(reqs) && !found; i++ {
		if reqs[i].Limit.Unit != bucket.Hits {
			continue
		}
		p.eachAux(now, ticketID(job, reqs[i].ID), func(_ *generation, l *entry) {
			hits, found = addSat(hits, l.data[fixedHits]), true
		})
	}
	return hits, found
}

// countedAt returns when a job was counted, or -1 if that is forgotten.
func (p *Partition) countedAt(now bucket.Instant, job bucket.JobID) bucket.Instant {
	at := bucket.Instant(-1)
	p.eachAux(now, jobRecordID(job), func(_ *generation, l *entry) { at = l.fixedStart() })
	return at
}

// settleTicket gives back what a job has reserved under one limit and not used. It returns what it
// has used beyond, and whether there was a ticket.
//
// After a split there may be a ticket in several histories, each with hits of its own. They are
// reserved for the same job, so its cost is taken from one after the other.
func (p *Partition) settleTicket(now bucket.Instant, w *LimitRequest, job bucket.JobID, cost int64) (more uint64, found bool) {
	left := uint64(max(cost, 0))
	p.eachAux(now, ticketID(job, w.ID), func(h *generation, l *entry) {
		reserved := l.data[fixedHits]
		at, transferred := p.auxWrittenAt(l)
		p.dropEntry(now, h, l)
		p.removeReserved(at, w.ID, reserved)
		found = true
		if cost == bucket.AsReserved {
			return
		}
		p.refundReserved(now, at, transferred, w, subSat(reserved, left), h)
		left = subSat(left, reserved)
	})
	if !found || cost == bucket.AsReserved {
		return 0, found
	}
	return left, true
}

// Reserved returns how many hits of a limit are reserved by jobs that are not settled yet. It looks
// at all lines of the partition, so it is too slow for checks.
func (p *Partition) Reserved(now bucket.Instant, w *LimitRequest) (hits uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now = clamp(now)
	p.eachTicket(now, w, func(l *entry) { hits = addSat(hits, l.data[fixedHits]) })
	return hits
}

// eachTicket calls f with each open ticket of a limit. It looks at all lines of the partition.
func (p *Partition) eachTicket(now bucket.Instant, w *LimitRequest, f func(*entry)) {
	ticket := ticketID(0, w.ID).Entry
	for h := range p.generations {
		for i := range h.size() {
			if l := h.at(i); l.id.Entry == ticket && l.kind() == fixed && l.auxActive(now) {
				f(l)
			}
		}
	}
}

// reservedAtLeast reports whether so much of what a tally has counted belongs to open reservations.
func (p *Partition) reservedAtLeast(now bucket.Instant, w *LimitRequest, t *evaluation, op bucket.Op, amount uint64) bool {
	if p.pending == nil && op != bucket.Reserve {
		return false
	}
	counter := t.own
	if counter == nil && t.generations > 0 {
		counter = t.all[0]
	}
	var reserved uint64
	count := func(l pendingHits) {
		valueCounts := w.Limit.Unit == bucket.Values && now < l.ends+w.Limit.Window.Micros()
		if valueCounts || l.stillCounts(now, counter) {
			reserved = addSat(reserved, l.hits)
		}
	}
	if p.pending != nil {
		for _, l := range p.pending.reserved {
			if l.id == w.ID && now < l.ends+ticketWindow.Micros() {
				count(l)
			}
		}
	}
	if reserved >= amount {
		return true
	}
	// The list lacks what was reserved before a handoff. The slow search is rare: it mostly ends in
	// a lockout.
	reserved = 0
	p.eachTicket(now, w, func(l *entry) {
		at, transferred := p.auxWrittenAt(l)
		if transferred {
			at += 2 * maxTransferSkew
		}
		count(pendingHits{hits: l.data[fixedHits], ends: at})
	})
	return reserved >= amount
}

// refundReserved takes hits that were spent at an instant out of the history that they were spent in. at
// and travelled come from notedAt.
func (p *Partition) refundReserved(now, at bucket.Instant, transferred bool, w *LimitRequest, hits uint64, h *generation) {
	l := h.find(w.ID, familyOf(w.Limit.Algorithm))
	if l == nil || hits == 0 {
		return
	}
	if w.Limit.Algorithm == bucket.TokenBucket && len(p.others) > 0 {
		var buf [maxGenerations]*entry
		if len(p.entriesOf(w.ID, tokenFamily, buf[:0])) > 1 {
			// The lines refill one after the other, as one bucket. Only the own one can be written
			// for all.
			p.refundLocked(now, at, w, hits)
			return
		}
	}
	if transferred {
		at, hits = l.asFirstHits(at, w, hits)
	}
	p.refundEntry(now, at, w, hits, h, l)
}

// asFirstHits is for hits whose instant is only known to lie within two travelTime from `at`. If
// the line began within that time, they seem to be from before it, and nothing would come back. It
// returns the line's beginning instead, and the hits that surely count since then.
//
// A window that begins with its first hit gives nothing back: the hits may be the last ones of the
// window before.
func (l *entry) asFirstHits(at bucket.Instant, w *LimitRequest, hits uint64) (bucket.Instant, uint64) {
	mayBeFirst := func(began bucket.Instant) bool { return at < began && began <= at+2*maxTransferSkew }
	switch w.Limit.Algorithm {
	case bucket.FixedWindow:
		// only for the length: the line's end may be of another clock
		start, end := w.Bounds(l.fixedEnd() - l.span()/2)
		if mayBeFirst(l.fixedStart()) && at >= l.fixedEnd()-(end-start) {
			return l.fixedStart(), hits
		}
	case bucket.TokenBucket:
		if began := l.notFullSince(); mayBeFirst(began) {
			left, _ := spentAfter(hits, 0, uint64(began-at), w.Limit.Count, uint64(l.span()))
			return began, left
		}
	}
	return at, hits
}

// charge spends the amounts of the tallies, whatever the limits say. If there is no room for a
// line, its amount is not spent.
func (p *Partition) charge(now bucket.Instant, reqs []LimitRequest, ts []evaluation) {
	for i := range reqs {
		p.findEntries(&reqs[i], &ts[i])
		ts[i].countUsed(&reqs[i], now)
	}
	if !p.insertMissing(now, reqs, ts, 0) {
		p.table.full.Add(1)
		return
	}
	p.spend(now, 0, reqs, ts)
}
