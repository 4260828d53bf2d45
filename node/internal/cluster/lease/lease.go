package lease

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

const (
	// Term is the longest lifetime of a lease, including the return of its unused hits. It is a
	// hundred round trips long. No denied caller waits longer for leased hits.
	Term = 200 * time.Millisecond
	// A lease is renewed when less than 1/renewDivisor of its hits or of its time is left.
	renewDivisor = 4
	// requestTimeout is how long a lease request may be in flight before another check sends one,
	// as the response may be lost. It is longer than a round trip, and shorter than a lease.
	requestTimeout = 50 * time.Millisecond
	// refusalBackoff is how long no check requests a lease after the holder refused one. The
	// counter is then near its limit, or cannot be leased.
	refusalBackoff = 50 * time.Millisecond
)

// A lease is a number of hits that the holder has spent for this node.
type lease struct {
	left, granted   uint32         // left <= granted; both are 0 if there is no lease
	receivedAt      bucket.Instant // when the response with the lease came
	renewFrom, ends bucket.Instant // from renewFrom on, a check renews the lease; at ends it expires
	from            HoldID
	receipt         bucket.Receipt // for returning what is left
	outcome         bucket.Outcome // the response to the check that brought the lease
}

// replay writes an earlier decision of the holder to out, adjusted for `used` more hits and the
// time that has passed.
func replay(heard *bucket.Outcome, used uint32, passed time.Duration, out *bucket.Outcome) {
	each := out.Each
	*out = *heard
	out.Each = each
	age(&out.State, used, passed)
	if len(each) == len(heard.Each) {
		for i := range each {
			each[i] = heard.Each[i]
			age(&each[i], used, passed)
		}
	}
}

// age adjusts a state for `used` more hits and the time since it arrived. The holder computed it
// slightly earlier, so no delay comes out too short.
func age(s *bucket.State, used uint32, passed time.Duration) {
	s.Remaining -= min(s.Remaining, used)
	s.Current += uint64(used)
	if s.Reset > 0 {
		s.Reset = max(s.Reset-max(passed, 0), time.Microsecond)
	}
	if s.Retry > 0 {
		s.Retry = max(s.Retry-max(passed, 0), time.Microsecond)
	}
}

// AddLeasedHits adds this node's unused leased hits to the Remaining that the holder has just
// reported, because the holder counts them as spent. `remaining` then counts down evenly for a
// caller that stays with one node, whether a lease or the holder decides.
func (c *Cache) AddLeasedHits(now bucket.Instant, limits []table.LimitRequest, out *bucket.Outcome) {
	s, e := c.lockKnown(limits)
	if e == nil {
		return
	}
	defer s.mu.Unlock()
	if now >= e.lease.ends {
		return
	}
	addBack(&out.State, e.lease.left)
	for i := range out.Each {
		addBack(&out.Each[i], e.lease.left)
	}
}

// addBack makes a state count some spent hits as not spent.
func addBack(s *bucket.State, hits uint32) {
	hits = uint32(min(uint64(hits), s.Current))
	s.Remaining += min(hits, s.Limit-min(s.Remaining, s.Limit))
	s.Current -= uint64(hits)
}

// A Grant is a lease as the holder made it.
type Grant struct {
	Hits    uint32
	Term    time.Duration
	Receipt bucket.Receipt
	From    HoldID
}

// A RequestStart is taken before a request is sent to the holder. The response's lifetime counts
// from then, and the response is ignored if the cache was dropped since. That matters after a
// suspension: the clock may have stopped too, so an old lease would look new.
type RequestStart struct {
	at        bucket.Instant // not after the request was sent
	dropCount uint32
}

// StartRequest must be called before the request is sent.
func (c *Cache) StartRequest(now bucket.Instant) RequestStart {
	return RequestStart{now, c.dropCount.Load()}
}

// AddLease stores a lease that arrived at now, with the decision `out` for a check of this shape.
// Its term counts from start. The unused hits of the entry's previous lease will be returned.
func (c *Cache) AddLease(start RequestStart, now bucket.Instant, limits []table.LimitRequest, g Grant, out *bucket.Outcome) {
	c.stats.leases.Add(1)
	c.stats.granted.Add(uint64(g.Hits))
	ends := start.at.Add(min(g.Term, Term))
	if now >= ends || !canBorrow(limits) || c.closed.Load() {
		c.queueUnused(Unused{Hits: g.Hits, Receipt: g.Receipt, From: g.From, limits: slices.Clone(limits)})
		return
	}
	s, e := c.lockEntry(now, limits)
	defer s.mu.Unlock()
	c.endLease(e)
	// Drop and Close first set their flag, and then lock one set after the other. So either the
	// flag is seen here, or they find the lease.
	if c.dropCount.Load() != start.dropCount {
		c.stats.lost.Add(uint64(g.Hits))
		return
	}
	if c.closed.Load() {
		c.queueUnused(Unused{Hits: g.Hits, Receipt: g.Receipt, From: g.From, limits: slices.Clone(limits)})
		return
	}
	each := append(e.lease.outcome.Each[:0], out.Each...)
	e.lease = lease{
		left:       g.Hits,
		granted:    g.Hits,
		receivedAt: now,
		ends:       ends,
		renewFrom:  ends.Add(-min(g.Term, Term) / renewDivisor),
		from:       g.From,
		receipt:    g.Receipt,
		outcome:    *out,
	}
	e.lease.outcome.Each = each
	e.lease.outcome.Receipt = g.Receipt
	e.lease.outcome.Retry = 0
	e.demand.requestingUntil, e.demand.quietUntil = 0, 0
	if e.denial.hits <= g.Hits {
		// The holder leased this many hits, so it would no longer deny them.
		e.denial.hits = 0
	}
	c.countLeases(e, 1)
}

// countLeases records that an entry has gained or lost a lease. Its set must be locked.
func (c *Cache) countLeases(e *entry, delta int32) {
	c.leased[c.setOf(e.limits[0].ID.Key)].Add(delta)
	c.stats.live.Add(int64(delta))
}

// LeaseRefused records that the holder responded to a lease request without a lease. It does
// nothing if another response has brought one meanwhile.
func (c *Cache) LeaseRefused(now bucket.Instant, limits []table.LimitRequest) {
	s, e := c.lockKnown(limits)
	if e == nil {
		return
	}
	defer s.mu.Unlock()
	if e.demand.requestingUntil != 0 {
		e.demand.requestingUntil = 0
		if e.lease.left == 0 || now >= e.lease.ends {
			e.demand.quietUntil = now.Add(refusalBackoff)
		}
	}
}

// endLease ends an entry's lease, if there is one. What is left of it will be returned. The set must
// be locked.
func (c *Cache) endLease(e *entry) {
	l := &e.lease
	if l.granted == 0 {
		return
	}
	if l.left > 0 {
		c.queueUnused(Unused{Hits: l.left, Receipt: l.receipt, From: l.from, limits: slices.Clone(e.limits)})
	}
	l.left, l.granted = 0, 0
	c.countLeases(e, -1)
}

// EndLeases ends the leases of a key that is paused. What is left of them will be returned.
func (c *Cache) EndLeases(key uint64) {
	if c.Has(key) {
		c.eachShape(key, c.endLease)
	}
}

// Sweep ends the expired leases. It reports whether there are hits to return.
func (c *Cache) Sweep(now bucket.Instant) bool {
	if c.stats.live.Load() > 0 {
		c.endExpired(now)
	}
	c.unusedMu.Lock()
	defer c.unusedMu.Unlock()
	return len(c.unused) > 0
}

func (c *Cache) endExpired(now bucket.Instant) {
	for i := range c.sets {
		if c.leased[i].Load() == 0 {
			continue
		}
		c.sets[i].Load().each(func(e *entry) {
			if now >= e.lease.ends {
				c.endLease(e)
			}
		})
	}
}

// Close ends all leases, and accepts no more. What is left of them, and of those that still come,
// will be returned.
func (c *Cache) Close() {
	c.closed.Store(true)
	c.eachEntry(c.endLease)
}

// Drop discards everything and returns no hits, so leased hits stay spent. It is for a node that
// stalled, because it does not know what has happened meanwhile.
func (c *Cache) Drop() {
	c.dropCount.Add(1)
	c.eachEntry(func(e *entry) {
		c.CountLost(e.lease.left)
		e.lease.left = 0
		c.endLease(e)
		e.denial.hits = 0
		e.demand = demand{}
	})
	for _, r := range c.TakeUnused(nil) {
		c.CountLost(r.Hits)
	}
}
