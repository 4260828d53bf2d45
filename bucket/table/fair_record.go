package table

import (
	"math"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
	"github.com/stint-limiter/stint/bucket/table/internal/saturating"
)

// This file keeps the tenant tables in step with what checks spend and refund, and with their denials.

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
		if t == nil || (ev.fits && !allowed) {
			continue
		}
		if rate := uint32(ev.turn.share); req.Limit.Algorithm == bucket.TokenBucket && op != bucket.Charge {
			t.spent.ChangeRate(now, &req.Limit, t.rate, rate, maxDemand)
			t.rate, t.usedUntil = rate, 0
			if ev.turn.hasNoSavings {
				t.spent = ev.turn.scaled.spent
				t.refilledAt = t.spent.Expiry()
			}
		}
		t.rank = saturating.Add(t.rank, req.amount(n))
		switch {
		case !ev.fits:
			t.earlierAtDenial = t.spentBeforeBacklog(now)
			t.retryAt = max(t.retryAt, now.Add(ev.turn.wait))
			t.backloggedUntil = t.retryAt + max(periodLength(req), minBacklog)
		case req.Limit.Unit == bucket.Places:
			t.recent = max(t.recent, t.used+1)
		case ev.turn.isSurplus: // it takes nothing from the tenant's share
			t.recent = min(t.recent+ev.amount, maxDemand)
		default:
			t.spend(now, req, ev)
			if req.hasTicket(op) {
				t.reserved += ev.amount
			} else if req.Limit.Algorithm == bucket.TokenBucket {
				t.addFinalTokens(now, ev.amount)
			} else if ev.amount > ev.turn.share {
				windows := min(float64(ev.amount)/float64(ev.turn.share), maxRest)
				t.restsUntil = now + bucket.Instant(windows*float64(req.Limit.Window.Micros()))
			}
		}
		if ev.fits && op != bucket.Charge {
			t.usualCost = max(uint32(ev.amount), t.usualCost-t.usualCost/usualCostDecay)
		}
	}
}

// maxRest is the most windows for which a tenant rests after one request.
const maxRest = 10

// usualCostDecay is the fraction of a tenant's usual cost that each smaller request takes off.
const usualCostDecay = 16

// spend adds the hits that the shared counter has just spent.
func (t *tenant) spend(now bucket.Instant, req *LimitRequest, ev *evaluation) {
	if ev.amount == 0 || ev.own == nil {
		return
	}
	t.recent = min(t.recent+ev.amount, maxDemand)
	switch e := &t.spent; {
	case ev.own.Kind() != counter.Fixed:
		own := req.Limit
		own.Count = t.rate
		e.Spend(now, &own, 0, ev.amount)
	case e.FixedEnd() == ev.own.FixedEnd():
		e.AddFixed(ev.amount)
	default:
		e.Clear(counter.Fixed)
		e.BeginFixed(ev.own.FixedStart(), ev.own.FixedEnd(), counter.InUTC, ev.amount)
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
			t.addFinalTokens(now, ev.amount)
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
	if !t.spent.Refund(now, at, t.rate, hits) {
		t.spent = entry{ID: req.ID}
	}
	t.usedUntil = 0
	switch age := p.fair[req.ID].period - int64(at/periodLength(req)); {
	case at < 0 || age <= 0:
		t.recent = saturating.Sub(t.recent, hits)
	case age == 1:
		t.earlier = saturating.Sub(t.earlier, hits)
	}
}

// addFinalTokens adds hits that no settlement will refund to refilledAt.
func (t *tenant) addFinalTokens(now bucket.Instant, hits uint64) {
	if t.spent.Kind() == counter.Token {
		refilledAt := max(t.refilledAt, now) + counter.RefillTime(hits, 0, t.rate, uint64(t.spent.Span()))
		t.refilledAt = min(refilledAt, t.spent.Expiry())
	}
}

// settleTenant is called after a settlement has refunded all but `kept` of the reserved hits.
//
// A tenant's token bucket has no history, because its rate changes with every share. Overlapping settlements
// therefore return too little. But it cannot lack more than its open reservations, plus what is left of its
// final costs if those are spent at their settlements. So that loss does not add up.
func (p *Partition) settleTenant(now bucket.Instant, req *LimitRequest, reserved, kept uint64) {
	t := p.tenantOf(req, reserved)
	if t == nil || t.spent.Kind() != counter.Token {
		return
	}
	t.addFinalTokens(now, kept)
	final := math.Ceil(float64(max(t.refilledAt-now, 0)) * float64(t.rate) / float64(t.spent.Span()))
	excess := saturating.Sub(t.spent.Used(now, t.rate), t.reserved+uint64(final))
	if excess > 0 && !t.spent.Refund(now, counter.UnknownTime, t.rate, excess) {
		t.spent = entry{ID: req.ID}
	}
	t.usedUntil = 0
}

// endTenantReservation records that reserved hits can no longer be refunded.
func (p *Partition) endTenantReservation(req *LimitRequest, hits uint64) {
	if t := p.tenantOf(req, hits); t != nil {
		t.reserved = saturating.Sub(t.reserved, hits)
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
