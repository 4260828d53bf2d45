package lease

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

// DenialTerm is the longest time that a denial is cached.
const DenialTerm = time.Second

// A denial is the holder's rejection of a check with a given number of hits.
type denial struct {
	hits              uint32         // 0: there is no denial
	receivedAt, until bucket.Instant // when it arrived, and when it expires
	from              HoldID         // the hold that denied
	outcome           bucket.Outcome
}

// covers reports whether a check with this many hits gets the same decision now.
func (d *denial) covers(now bucket.Instant, hits uint32) bool { return d.hits == hits && now < d.until }

// AddDenial caches the holder's denial of a check of hits > 0. The request was sent at start or
// later, and the response arrived at now. Of several denials, the one with the fewest hits stays:
// the wait for more hits is longer, and only the holder knows it.
//
// The denial is valid until time alone changes something at the holder: the same check would pass,
// or the remaining of a limit grows. That time counts from start, because the holder decided after
// it. Hits that others spend change nothing. Their refunds show within DenialTerm.
func (c *Cache) AddDenial(
	start RequestStart, now bucket.Instant, limits []table.LimitRequest, hits uint32, out *bucket.Outcome, from HoldID,
) {
	if out.Allowed || out.Full || out.By < 0 || hits == 0 || c.closed.Load() || !canCacheDenial(limits) {
		return
	}
	ttl := DenialTerm
	switch {
	case out.Never:
	case out.Retry <= 0:
		return
	default:
		ttl = min(ttl, out.Retry)
	}
	ttl = untilReset(ttl, &out.State)
	for i := range out.Each {
		ttl = untilReset(ttl, &out.Each[i])
	}
	end := start.at.Add(ttl)
	if now >= end {
		return
	}
	s, e := c.lockEntry(now, limits)
	defer s.mu.Unlock()
	d := &e.denial
	if c.dropCount.Load() != start.dropCount {
		return
	}
	if d.hits != 0 && now < d.until && (d.hits < hits || (d.hits == hits && d.until >= end)) {
		return
	}
	if d.hits == 0 || now >= d.until {
		c.stats.denials.Add(1)
	}
	each := append(d.outcome.Each[:0], out.Each...)
	*d = denial{hits: hits, receivedAt: now, until: end, from: from, outcome: *out}
	d.outcome.Each = each
}

// untilReset returns ttl, or the time until the state resets if that is shorter.
func untilReset(ttl time.Duration, s *bucket.State) time.Duration {
	if s.Reset > 0 {
		return min(ttl, s.Reset)
	}
	return ttl
}

// ClearDenial records that the holder allowed this many hits, which invalidates a denial of as many
// or fewer.
func (c *Cache) ClearDenial(limits []table.LimitRequest, hits uint32) {
	s, e := c.lockKnown(limits)
	if e == nil {
		return
	}
	defer s.mu.Unlock()
	if e.denial.hits <= hits {
		e.denial.hits = 0
	}
}

// ClearDenials removes the denials of a key after a refund. Its leases stay.
func (c *Cache) ClearDenials(key uint64) {
	if c.Has(key) {
		c.eachShape(key, func(e *entry) { e.denial.hits = 0 })
	}
}
