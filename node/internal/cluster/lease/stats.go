package lease

import (
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

type counters struct {
	requested, leases              atomic.Uint64
	granted, spent, returned, lost atomic.Uint64
	denials, denied                atomic.Uint64
	evicted                        atomic.Uint64
	entries, live                  atomic.Int64
}

// Stats are the metrics of a Cache. Entries and Live are gauges; the others only increase. Granted
// is the sum of Spent, Returned, Lost, and the hits that are still leased or being returned.
type Stats struct {
	Requested uint64 // checks that requested a lease
	Leases    uint64 // leases received
	// hits of all leases, and of those: spent here, returned, and lost (they stay spent)
	Granted, Spent, Returned, Lost uint64
	Denials                        uint64 // denials that were cached
	Denied                         uint64 // checks decided from them
	Evicted                        uint64 // leases and denials that were evicted early
	Entries, Live                  int    // entries and leases that exist now
}

// Stats returns the counters.
func (c *Cache) Stats() Stats {
	n := &c.stats
	return Stats{
		Requested: n.requested.Load(), Leases: n.leases.Load(),
		Granted: n.granted.Load(), Spent: n.spent.Load(), Returned: n.returned.Load(), Lost: n.lost.Load(),
		Denials: n.denials.Load(), Denied: n.denied.Load(), Evicted: n.evicted.Load(),
		Entries: int(n.entries.Load()), Live: int(n.live.Load()),
	}
}

// An Explanation is what a Cache knows of one shape of check, for people.
type Explanation struct {
	Limits []bucket.Limit
	// Left hits of Granted can still be handed out, for the time Ends. Granted is 0 if there is no
	// lease.
	Left, Granted uint32
	Ends          time.Duration
	Grantor       HoldID
	// A check of DeniedHits hits is denied for the time DeniedFor. It is 0 if there is no denial.
	DeniedHits uint32
	DeniedFor  time.Duration
	Denier     HoldID
}

// Explain returns what the cache knows of a key.
func (c *Cache) Explain(now bucket.Instant, key uint64) (list []Explanation) {
	c.eachShape(key, func(e *entry) {
		var h Explanation
		if l := &e.lease; l.granted > 0 && now < l.ends {
			h.Left = l.left
			h.Granted = l.granted
			h.Ends = l.ends.Sub(now)
			h.Grantor = l.from
		}
		if d := &e.denial; d.hits > 0 && now < d.until {
			h.DeniedHits = d.hits
			h.DeniedFor = d.until.Sub(now)
			h.Denier = d.from
		}
		if h.Granted == 0 && h.DeniedHits == 0 {
			return
		}
		for _, w := range e.limits {
			h.Limits = append(h.Limits, w.Limit)
		}
		list = append(list, h)
	})
	return list
}
