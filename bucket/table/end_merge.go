package table

import (
	"math"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// A merge joins two sides: the partition, and the export of another node. A side that has an end
// record (end_record.go) has applied it to all its generations. So the merge applies each record that
// only one side had to the generations that come from the other side. Each end then takes effect
// once in every generation, in any order of merges.

// An endSet has the end records of one side, and for a settlement when it was written. Other records
// have unique IDs. Their times must not be compared, because a late export makes them look newer.
type endSet map[ID]bucket.Instant

// has reports whether the side has a record. A job ID may be used again, so an earlier record with
// the same ID is another one.
func (s endSet) has(id ID, written bucket.Instant) bool {
	at, ok := s[id]
	return ok && at+maxTransferSkew >= written
}

// addFrom adds the end records among the entries.
func (s endSet) addFrom(entries []entry) {
	for i := range entries {
		e := &entries[i]
		if !e.isEnd() {
			continue
		}
		var written bucket.Instant
		if kind := endOf(e.data[fixedHits]).kind; kind == endSettle || kind == endCharge {
			written = e.fixedStart()
		}
		s[e.id] = max(s[e.id], written)
	}
}

// endsOfBothSides returns the end records of the partition and of an import, before they are merged.
func (p *Partition) endsOfBothSides(pr *Prepared) (local, imported endSet) {
	local, imported = endSet{}, endSet{}
	for gen := range p.generations {
		local.addFrom(gen.Items)
	}
	for i := range pr.generations {
		imported.addFrom(pr.generations[i].entries)
	}
	return local, imported
}

// exchangeEnds completes a merge. taken are the generations that came from the import.
func (p *Partition) exchangeEnds(now bucket.Instant, local, imported endSet, taken []*generation, o *overlap) {
	var kept []*generation
	for gen := range p.generations {
		if !slices.Contains(taken, gen) && !slices.Contains(o.replaced, gen) {
			kept = append(kept, gen)
		}
	}
	for id, written := range local {
		if !imported.has(id, written) {
			p.applyEnd(now, id, taken, o)
		}
	}
	for id, written := range imported {
		if !local.has(id, written) {
			p.applyEnd(now, id, kept, o)
		}
	}
}

// applyEnd applies the end record with this ID to some generations.
func (p *Partition) applyEnd(now bucket.Instant, id ID, to []*generation, o *overlap) {
	var record entry // a copy, because applying it moves entries
	p.eachAux(now, id, func(_ *generation, e *entry) {
		if e.fixedStart() > record.fixedStart() {
			record = *e
		}
	})
	// In its last moments a record may have expired on the other side, after it was applied there.
	if record.empty() || !record.auxActive(now+maxTransferSkew) {
		return
	}
	x := endOf(record.data[fixedHits])
	payer, before := x.payer, record.fixedStart()+x.kind.grace()
	for _, gen := range to {
		targets := gen.targetsOf(x, id)
		if len(targets) > 0 && o.succeeds(gen, x.payer) {
			x.payer = gen.tag()
		}
		switch x.kind {
		case endVoid, endVoidKey, endRelease:
			for _, target := range targets {
				p.void(now, before, gen, gen.find(target.id, target.family()))
			}
		case endValue:
			if len(targets) == 1 && uint32(targets[0].data[fixedHits]) == x.hits {
				p.void(now, before, gen, gen.find(targets[0].id, fixedFamily))
			}
		case endRefund:
			p.refundAgain(now, &x, gen, targets)
		case endSettle, endCharge:
			ticket := gen.find(ID{id.Key, uint64(ticketWindow)<<hashBits | id.Entry&hashMask}, fixedFamily)
			if ticket != nil && ticket.auxActive(now) && ticket.fixedStart() <= before {
				p.settleAgain(now, &x, gen, ticket, targets)
			}
		}
	}
	if x.payer != payer {
		p.eachAux(now, id, func(_ *generation, e *entry) { e.data[fixedHits] = x.value() })
	}
}

// targetsOf returns copies of the entries that an end with this record ID applies to.
func (gen *generation) targetsOf(x end, record ID) (targets []entry) {
	if gen.count == 0 {
		return nil
	}
	const shift = 64 - keyPrefixBits
	first := uint64(x.keyPrefix) << shift
	lastHome := gen.home(first | (1<<shift - 1))
	for i := gen.search(ID{Key: first}); i < gen.size(); i++ {
		switch e := gen.at(i); {
		case e.empty() && i >= lastHome, !e.empty() && e.id.Key>>shift > uint64(x.keyPrefix):
			return targets
		case e.empty() || e.isEnd() || e.id.Key < first:
		case targetHash(x.kind, e.id) == record.Entry&hashMask:
			targets = append(targets, *e)
		}
	}
	return targets
}

// void removes what an entry has recorded before an instant. Where the entry cannot tell earlier hits
// from later ones, as in a fixed window or within a slot, it removes both.
func (p *Partition) void(now, before bucket.Instant, gen *generation, e *entry) {
	switch {
	case p.expired(e, now):
	case e.family() == slidingFamily:
		p.refundEntry(now, -1, e.limitRequest(), e.hitsBefore(now, before), gen, e)
	case e.kind() == fixed && e.fixedStart() <= before, e.kind() == token && e.notFullSince() <= before:
		p.dropEntry(now, gen, e)
	}
}

// hitsBefore returns how many hits of a sliding window may have been spent before an instant.
func (e *entry) hitsBefore(now, before bucket.Instant) (n uint64) {
	if e.kind() != exact {
		g := e.layout()
		before = g.Start(g.Slot(before)+1) - 1
	}
	var buf [40]timedHits
	for _, h := range e.hits(now, &buf) {
		if h.at <= before {
			n = addSat(n, h.count)
		}
	}
	return n
}

// refundAgain applies an endRefund to a generation.
func (p *Partition) refundAgain(now bucket.Instant, x *end, gen *generation, counters []entry) {
	if len(counters) != 1 || (x.payer != 0 && x.payer != gen.tag()) {
		return
	}
	e := gen.find(counters[0].id, counters[0].family())
	if req := e.limitRequest(); e.used(now, req.Limit.Count) > 0 {
		x.payer = gen.tag()
		p.refundEntry(now, -1, req, uint64(x.hits), gen, e)
	}
}

// settleAgain applies an endSettle or an endCharge to a generation that has the job's ticket.
func (p *Partition) settleAgain(now bucket.Instant, x *end, gen *generation, ticket *entry, counters []entry) {
	reserved, cost := ticket.data[fixedHits], uint64(0)
	at, transferred := p.auxWrittenAt(ticket)
	p.dropEntry(now, gen, ticket)
	if x.payer == 0 || x.payer == gen.tag() {
		x.payer, cost = gen.tag(), uint64(x.hits)
	}
	if len(counters) != 1 {
		return
	}
	e := gen.find(counters[0].id, counters[0].family())
	req := e.limitRequest()
	p.pending.removeReserved(at, req.ID, reserved)
	switch {
	case cost <= reserved:
		p.refundReserved(now, at, transferred, req, reserved-cost, gen)
	case x.kind == endCharge && e.used(now, req.Limit.Count) > 0:
		e.spend(now, req, cost-reserved)
	}
}

// limitRequest returns a limit that could have written the counter. A merge has no check that would
// tell it the real one.
func (e *entry) limitRequest() *LimitRequest {
	l := bucket.Limit{Window: e.id.Window(), Count: 1}
	switch e.kind() {
	case exact:
		l.Algorithm, l.Count = bucket.SlidingWindow, maxExact
	case fixed:
		l.Algorithm = bucket.FixedWindow
		if e.param() == firstHit {
			l.Algorithm = bucket.FirstHitWindow
		}
	case token:
		// The entry expires when its missing tokens are refilled, which gives the rate.
		missing := float64(e.data[tokenWhole])*float64(e.span()) + float64(e.data[tokenPart])
		count := math.Round(missing / float64(max(e.expiry()-e.writtenAt(), 1)))
		l.Algorithm, l.Count = bucket.TokenBucket, uint32(min(max(count, 1), math.MaxUint32))
	default:
		g := e.layout()
		l.Algorithm, l.Count = bucket.SlidingWindow, uint32(g.MaxHits())
	}
	return &LimitRequest{ID: e.id, Limit: l}
}
