package lease

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

// DenialTerm is the longest time that a denial is remembered.
const DenialTerm = time.Second

// A denial is the holder's "no" to a check of so many hits.
type denial struct {
	hits           uint32         // 0: there is no denial
	heardAt, until bucket.Instant // when it was heard, and until when it is good
	from           HoldID         // the hold that denied
	outcome        bucket.Outcome
}

// covers reports whether a check of so many hits gets the same answer now.
func (d *denial) covers(now bucket.Instant, hits uint32) bool { return d.hits == hits && now < d.until }

// AddDenial remembers that the holder denied a check of hits > 0. The request was sent at `asked`
// or later, and the answer came at now. Of several denials the one of the fewest hits stays: the
// wait for more hits is longer, and only the holder knows it.
//
// The denial is good until something changes at the holder by itself: the same check would pass, or the
// remaining of a limit grows. That time counts from asked, because the holder decided after it.
// Hits that others spend change nothing. Hits that others give back show within DenialTerm.
func (c *Cache) AddDenial(asked AskStart, now bucket.Instant, wants []table.LimitRequest, hits uint32, out *bucket.Outcome, from HoldID) {
	if out.Allowed || out.Full || out.By < 0 || hits == 0 || c.closed.Load() || !canRememberDenial(wants) {
		return
	}
	good := DenialTerm
	switch {
	case out.Never:
	case out.Retry <= 0:
		return
	default:
		good = min(good, out.Retry)
	}
	good = shortest(good, &out.State)
	for i := range out.Each {
		good = shortest(good, &out.Each[i])
	}
	end := asked.at.Add(good)
	if now >= end {
		return
	}
	s, e := c.lockEntry(now, wants)
	defer s.mu.Unlock()
	d := &e.denial
	if c.dropCount.Load() != asked.dropCount {
		return
	}
	if d.hits != 0 && now < d.until && (d.hits < hits || (d.hits == hits && d.until >= end)) {
		return
	}
	if d.hits == 0 || now >= d.until {
		c.stats.denials.Add(1)
	}
	each := append(d.outcome.Each[:0], out.Each...)
	*d = denial{hits: hits, heardAt: now, until: end, from: from, outcome: *out}
	d.outcome.Each = each
}

// shortest returns good, or less if the state changes by itself before.
func shortest(good time.Duration, s *bucket.State) time.Duration {
	if s.Reset > 0 {
		return min(good, s.Reset)
	}
	return good
}

// ClearDenial notes that the holder allowed so many hits. A denial of as many or fewer is no longer
// true.
func (c *Cache) ClearDenial(wants []table.LimitRequest, hits uint32) {
	s, e := c.lockKnown(wants)
	if e == nil {
		return
	}
	defer s.mu.Unlock()
	if e.denial.hits <= hits {
		e.denial.hits = 0
	}
}

// ClearDenials forgets the denials of a key, because hits were given back. Loans of the key stay.
func (c *Cache) ClearDenials(key uint64) {
	if c.Has(key) {
		c.eachShape(key, func(e *entry) { e.denial.hits = 0 })
	}
}
