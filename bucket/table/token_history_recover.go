package table

import (
	"cmp"
	"math"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// After a failover, a merge or an upgrade from release 0.6.0, a token bucket has open reservations but no history
// (token_history.go). Their tickets tell when they were made, which gives their layers. The bucket's other
// missing tokens count as its latest. So all settlements together return too little by at most what the bucket
// refills during the longest of those jobs.

// forgetHistories drops all histories, because the entries that they describe have been replaced.
func (p *Partition) forgetHistories() {
	p.expireHistories(maxExpiry)
	p.mustRecoverHistories = true
}

// recoverHistories builds the histories that are missing, and counts the open reservations of all. It scans the
// whole partition, once after each import.
func (p *Partition) recoverHistories(now bucket.Instant) {
	p.mustRecoverHistories = false
	tickets := p.openTickets(now)
	for gen := range p.generations {
		for i := 0; i < gen.size() && len(tickets) > 0; i++ {
			if e := gen.at(i); e.kind() == token && p.mayCount(e, now) {
				p.recoverHistory(now, e, tickets[ticketID(0, e.id).Entry])
			}
		}
	}
	if p.pending == nil {
		return
	}
	for counter, h := range p.pending.histories {
		h.open = len(tickets[ticketID(0, counter).Entry])
		h.openSince = 0
	}
}

// openTickets returns the tickets that have reserved hits, by their ID.Entry.
func (gs *generationSet) openTickets(now bucket.Instant) map[uint64][]part {
	tickets := map[uint64][]part{}
	for gen := range gs.generations {
		for i := range gen.size() {
			e := gen.at(i)
			if isOpen := e.auxKind() == auxTicket && e.auxActive(now); isOpen && e.data[fixedHits] > 0 {
				tickets[e.id.Entry] = append(tickets[e.id.Entry], part{gen, e})
			}
		}
	}
	return tickets
}

// recoverHistory gives a bucket with open reservations a history, unless it has one.
func (p *Partition) recoverHistory(now bucket.Instant, counter *entry, tickets []part) {
	if len(tickets) == 0 || p.ensurePending().histories[counter.id] != nil {
		return
	}
	if h := p.addHistory(counter.id, p.layersOfTickets(now, counter.limitRequest(), tickets)); h != nil {
		h.until = now + ticketWindow.Micros()
	}
}

// layersOfTickets returns the layers that a bucket has at least: those of a bucket that saw only these reservations.
func (p *Partition) layersOfTickets(now bucket.Instant, req *LimitRequest, tickets []part) tokenLayers {
	parts := p.partsOf(now, req, nil, nil)
	rate := req.refillRate()
	for _, x := range parts { // a part that lacks almost nothing understates it
		rate.count = max(rate.count, x.e.limitRequest().Limit.Count)
	}
	summary := summaryOf(parts, rate.count, new([2]layer))
	spends, holders := p.spendsOfTickets(now, req, tickets, notFullSince(parts))
	rate.count = uint32(min(uint64(rate.count)*holders, math.MaxUint32))

	layers := tokenLayers{{height: allMissing}}
	var missing tokenAmount
	for _, s := range append(spends, timedHits{at: summary.lastSpend()}) {
		if len(layers) >= maxLayers-1 {
			layers = layers.coarsen(rate.span)
		}
		missing = rate.left(missing, s.at-layers.lastSpend())
		layers = layers.spend(s.at, missing)
		missing.whole += s.count
	}
	if len(summary) > 1 {
		layers = layers.with(summary[0])
	}
	return layers
}

// spendsOfTickets returns the reservations whose tokens may still be missing, oldest first. It also returns how
// many holders may have refilled them at the same time.
func (p *Partition) spendsOfTickets(now bucket.Instant, req *LimitRequest, tickets []part, since bucket.Instant) (spends []timedHits, holders uint64) {
	writers := map[*generation]bool{}
	for _, ticket := range tickets {
		o := p.originOfAux(ticket.e, req)
		if ticket.e.data[ticketVoid] != 0 || o.likely+toleranceOf(req.ID) < since {
			continue
		}
		hits := ticket.e.data[fixedHits]
		// A merge may have brought the ticket of a job whose settlement took its tokens from another generation.
		p.eachAux(now, endID(ticket.e.id.Key, endSettle, req.ID), func(_ *generation, e *entry) {
			hits = subSat(hits, uint64(max(-noteOf(e).changed, 0)))
		})
		spends = append(spends, timedHits{o.at, min(hits, maxMissing)})
		writers[ticket.gen] = true
	}
	slices.SortFunc(spends, func(a, b timedHits) int { return cmp.Compare(a.at, b.at) })
	return spends, uint64(len(writers))
}
