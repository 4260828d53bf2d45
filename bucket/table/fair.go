package table

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/saturating"
)

// A fair limit is an ordinary counter whose checks name a tenant. Fairness only adds denials, so
// the limit stays exact whatever happens to the tenant table (fair_tenants.go). fair_doc.go has the rule.

// A contest is one tenant's check under a fair limit that has other tenants.
type contest struct {
	queue *queue // may be nil
	turn  *turn
	self  *tenant
	// shared is the limit. own is the tenant's copy of it, scaled to its share.
	shared, own gauge
	headroom    uint64
}

// A scaledLimit is the memory of a tenant's copy of a limit.
type scaledLimit struct {
	req   LimitRequest
	ev    evaluation
	spent entry
}

// These stand for a tenant and a counter that are not tracked. They are never modified.
var (
	newcomer  tenant
	noTenants tenantTable
)

// shareFairly fills in the turn of a tenant's check.
func shareFairly(now bucket.Instant, tenants *tenantTable, q *queue, shared gauge, t *turn) {
	req := shared.req
	self, weight := tenants.find(req.Tenant.ID), uint64(req.Tenant.Weight)
	if self == nil {
		self = &newcomer
	} else if req.Tenant.Probe {
		weight = uint64(self.weight)
	}
	headroom := tenants.headroom(now, req, self)
	count, divided := uint64(req.Limit.Count), shared.size-headroom
	scaled := &t.scaled
	scaled.req, scaled.spent = *req, self.spent
	scaled.ev = evaluation{own: &scaled.spent, used: self.used}
	own := gauge{req: &scaled.req, ev: &scaled.ev, reserved: self.reserved}
	if req.Limit.Algorithm == bucket.TokenBucket { // its headroom is a part of the burst, not of the rate
		t.share = tenants.share(now, req, self, weight, count)
		scaled.req.Limit.Count = uint32(t.share)
		scaled.spent.ID = req.ID
		scaled.spent.ChangeRate(now, &req.Limit, self.rate, uint32(t.share), maxDemand)
		scaled.ev.used = scaled.spent.Used(now, uint32(t.share))
		// It can save what refills while it obeys Retry-After.
		window := uint64(req.Limit.Window.Micros())
		saved := min((t.share*uint64(minBacklog)+window-1)/window, divided)
		own.size = max((divided*t.share+count-1)/count, saved)
	} else {
		t.share = tenants.share(now, req, self, weight, divided)
		own.size = t.share
	}

	c := contest{queue: q, turn: t, self: self, shared: shared, own: own, headroom: headroom}
	isBacklogged := self.isBacklogged(now)
	if c.decide(now, isBacklogged); t.wait > 0 && !isBacklogged {
		// The denial makes it backlogged, and the retry time must allow for that. The tokens that it had saved
		// are gone, except for this request. If it kept them, it would take the refill of the others until it had
		// caught up.
		t.hasNoSavings = req.Limit.Algorithm == bucket.TokenBucket && shared.ev.used+uint64(t.place.amount) > shared.size
		if savings := saturating.Sub(own.size, scaled.ev.used+uint64(t.place.amount)); t.hasNoSavings && savings > 0 {
			scaled.spent.Spend(now, &scaled.req.Limit, req.Calendar, savings)
			scaled.ev.used += savings
		}
		c.decide(now, true)
	}
}

// decide fills in the turn.
func (c *contest) decide(now bucket.Instant, isBacklogged bool) {
	t, w := c.turn, &c.turn.place
	cost := uint64(w.amount)

	// While it is protected, the tenant needs only room in the limit.
	ahead := c.queue.ahead(w, t.position, false)
	usage, protected := c.own.ev.used, max(c.own.size, c.headroom+min(c.self.earlier, c.own.size/2))
	if isBacklogged {
		usage, protected = c.backloggedProtection(now)
	}
	usage += ahead.total
	protectedRoom, ownRoom := saturating.Sub(protected, usage), c.own.room(&ahead)
	var rest time.Duration
	if isBacklogged && c.self.restsUntil > now {
		rest, protectedRoom, ownRoom = c.self.restsUntil.Sub(now), 0, 0
	}
	w.isProtected = cost <= protectedRoom || (usage == 0 && rest == 0) // even if its share is smaller than a request
	var ownWait, nextOwnWait time.Duration
	if !w.isProtected {
		ownWait = max(c.own.wait(now, &ahead, cost), rest)
	}
	if max(ownRoom, protectedRoom) <= cost {
		nextOwnWait = c.own.wait(now, &ahead, cost+1)
	}
	if ownWait > 0 || w.dueAt > now {
		w.dueAt = now.Add(ownWait)
	}

	// Beyond that, it must stay within its share and leave the headroom.
	divided := c.shared
	divided.size = max(c.shared.size-c.headroom, cost)
	ahead = c.queue.ahead(w, t.position, true)
	plainWait := c.shared.wait(now, &ahead, cost)
	t.wait = plainWait
	if !w.isProtected {
		t.wait = max(ownWait, divided.wait(now, &ahead, cost))
	}
	if t.wait > 0 && c.shared.req.Limit.Algorithm == bucket.TokenBucket {
		// A full bucket allows everybody, because its refill would be lost.
		full := c.shared
		full.size = cost
		t.wait = min(t.wait, full.wait(now, &ahead, cost))
		t.isSurplus = t.wait == 0
	}
	t.isCutBack = t.wait > 0 && (ownWait > 0 || (plainWait == 0 && !w.isProtected))

	t.room = max(min(protectedRoom, c.shared.room(&ahead)), min(ownRoom, saturating.Sub(c.shared.room(&ahead), c.headroom)))
	if t.wait == 0 && t.room <= cost {
		t.room = cost
		t.nextRoom = max(nextOwnWait, divided.wait(now, &ahead, cost+1))
	}
}

// backloggedProtection returns the usage of a backlogged tenant, and up to which usage it is protected.
func (c *contest) backloggedProtection(now bucket.Instant) (usage, protected uint64) {
	usage, protected = c.own.ev.used, min(c.turn.share/2, c.own.size, c.headroom)
	// A tenant that was quiet keeps what it used then, even if that exceeds the headroom. The eighths are
	// margins for random arrivals.
	before := c.self.spentBeforeBacklog(now)
	if kept := before + before/8; kept > protected && kept <= c.own.size-c.own.size/8 {
		return usage, kept
	}
	return max(c.self.demand(), usage), protected
}

// headroom returns the part of the limit that is not divided. The default has room for two usual
// requests of each other tenant that is not backlogged, up to a quarter of the limit.
func (tt *tenantTable) headroom(now bucket.Instant, req *LimitRequest, self *tenant) uint64 {
	headroom := uint64(req.Tenant.Headroom.Of(&req.Limit))
	if req.Tenant.Headroom != 0 || req.Limit.Unit != bucket.Hits {
		return headroom
	}
	for i := range tt.all {
		if t := &tt.all[i]; 2*uint64(t.usualCost) > headroom && t != self && !t.isBacklogged(now) {
			headroom = max(headroom, min(2*uint64(t.usualCost), uint64(req.Limit.Most()/4)))
		}
	}
	return headroom
}

// share returns the weighted max-min share of a tenant if its own demand were unlimited, rounded to the
// nearest hit. It uses progressive filling: each round raises the share per weight, until no further
// tenant is satisfied.
func (tt *tenantTable) share(now bucket.Instant, req *LimitRequest, self *tenant, weight, capacity uint64) uint64 {
	expectedArrivals := tt.arrivals.expected(now, periodLength(req))
	var claims [1 + MaxTenants]uint64
	for i := range tt.all {
		claims[i] = tt.claimOf(now, req, &tt.all[i], expectedArrivals)
	}

	// The share per weight is spare / weights. spare is what the satisfied tenants leave, and weights is
	// the sum over the rest.
	spare, weights := uint64(0), uint64(1)
	for {
		nextSpare, nextWeights := capacity, weight
		for i := range tt.all {
			switch t := &tt.all[i]; {
			case t == self:
			case claims[i] != unlimited && claims[i]*weights <= spare*uint64(t.weight):
				nextSpare -= claims[i]
			default:
				nextWeights += uint64(t.weight)
			}
		}
		if nextSpare == spare && nextWeights == weights {
			return max((spare*weight+weights/2)/weights, 1)
		}
		spare, weights = nextSpare, nextWeights
	}
}
