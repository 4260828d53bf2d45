package table

import "github.com/stint-limiter/stint/bucket"

// This file keeps the tenant tables in step with what checks request, spend and refund.

func (req *LimitRequest) countsForTenant() bool { return req.Tenant.ID != 0 && !req.Tenant.Probe }

// recordTenants records a decided check under its fair limits. A check that only other limits deny
// is no demand, because the tenant could not use a share that is kept for it.
func (p *Partition) recordTenants(now bucket.Instant, reqs []LimitRequest, evs []evaluation, op bucket.Op, n uint64, allowed bool) {
	for i := range reqs {
		req, ev := &reqs[i], &evs[i]
		if !req.countsForTenant() || (req.amount(n) > uint64(req.Limit.Most()) && op != bucket.Charge) {
			continue
		}
		t := p.trackTenant(now, req)
		switch {
		case t == nil || (ev.fits && !allowed):
		case req.Limit.Unit == bucket.Places && ev.fits:
			t.asked = max(t.asked, t.used+1)
			t.rank++
		case req.Limit.Unit == bucket.Places:
			t.asked = max(t.asked, t.used) + 1
			t.rank++
		case ev.fits:
			t.spend(now, req, ev)
			if req.hasTicket(op) {
				t.reserved += ev.amount
			}
		default:
			t.ask(req.amount(n))
		}
	}
}

func (t *tenant) ask(hits uint64) {
	t.asked = min(t.asked+hits, maxDemand)
	t.rank = addSat(t.rank, hits)
}

// spend adds the hits that the shared counter has just spent.
func (t *tenant) spend(now bucket.Instant, req *LimitRequest, ev *evaluation) {
	if ev.amount == 0 || ev.own == nil {
		return
	}
	t.ask(ev.amount)
	switch e := &t.spent; {
	case ev.own.kind() != fixed:
		sliding := LimitRequest{ID: req.ID, Limit: bucket.Limit{Count: req.Limit.Count, Window: req.Limit.Window}}
		e.spend(now, &sliding, ev.amount)
	case e.fixedEnd() == ev.own.fixedEnd():
		e.data[fixedHits] = addSat(e.data[fixedHits], ev.amount)
	default:
		e.clear(fixed)
		e.fixedBegin(ev.own.fixedStart(), ev.own.fixedEnd(), 0, ev.amount)
	}
	t.usedUntil = 0
}

// chargeTenants records the cost that a settlement has added to a reservation.
func (p *Partition) chargeTenants(now bucket.Instant, reqs []LimitRequest, evs []evaluation) {
	for i := range reqs {
		req, ev := &reqs[i], &evs[i]
		if !req.countsForTenant() || ev.amount == 0 {
			continue
		}
		if tt := p.fair[req.ID]; tt != nil {
			p.refreshTenants(now, req, tt, ev.used)
		}
		if t := p.trackTenant(now, req); t != nil {
			t.spend(now, req, ev)
		}
	}
}

// refundTenant takes hits that were spent at `at` off the usage and the demand of the check's
// tenant. If at is negative, they are its oldest hits.
func (p *Partition) refundTenant(now, at bucket.Instant, req *LimitRequest, hits uint64) {
	t := p.tenantOf(req, hits)
	if t == nil {
		return
	}
	if !t.spent.refund(now, at, req.Limit.Count, hits) {
		t.spent = entry{id: req.ID}
	}
	t.usedUntil = 0
	switch age := p.fair[req.ID].period - int64(at/periodLength(req)); {
	case at < 0 || age <= 0:
		t.asked = subSat(t.asked, hits)
	case age == 1:
		t.askedBefore = subSat(t.askedBefore, hits)
	case age == 2:
		t.askedEarlier = subSat(t.askedEarlier, hits)
	}
}

// endTenantReservation records that reserved hits can no longer be refunded.
func (p *Partition) endTenantReservation(req *LimitRequest, hits uint64) {
	if t := p.tenantOf(req, hits); t != nil {
		t.reserved = subSat(t.reserved, hits)
	}
}

// tenantOf returns the tenant whose hits a check takes back. It returns nil if there are none, or if
// the tenant is not tracked.
func (p *Partition) tenantOf(req *LimitRequest, hits uint64) *tenant {
	if !req.countsForTenant() || hits == 0 || p.fair[req.ID] == nil {
		return nil
	}
	return p.fair[req.ID].find(req.Tenant.ID)
}
