package lease

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

const (
	// maxUnused is how many ended leases may wait to be returned. The hits of any more stay spent.
	maxUnused = 4096
	// maxTries is how often an Unused is sent, one tick apart, to a holder that cannot take it.
	// That is as long as a partition may be frozen for a handoff.
	maxTries = 6
)

// An Unused is the remainder of an expired lease. It must be returned once, and only to the hold
// that granted it. Whoever takes it reports the result with CountReturned, CountLost or PutBack.
type Unused struct {
	Hits    uint32
	Receipt bucket.Receipt
	From    HoldID

	limits []table.LimitRequest
	tries  int // how often it was put back
}

// Limits returns the limit requests that the lease was for.
func (r *Unused) Limits() []table.LimitRequest { return r.limits }

// queueUnused queues hits to be returned.
func (c *Cache) queueUnused(r Unused) {
	c.unusedMu.Lock()
	defer c.unusedMu.Unlock()
	if len(c.unused) >= maxUnused || r.tries >= maxTries {
		c.CountLost(r.Hits)
		return
	}
	c.unused = append(c.unused, r)
}

// TakeUnused dequeues everything that waits to be returned. It reuses buf, the result of the
// previous call.
func (c *Cache) TakeUnused(buf []Unused) []Unused {
	c.unusedMu.Lock()
	defer c.unusedMu.Unlock()
	taken := c.unused
	c.unused = buf[:0]
	return taken
}

// PutBack requeues hits that the holder has certainly not refunded, because they were not sent or
// the partition was frozen. They are retried at most maxTries times. Do not put back hits that the
// holder may have refunded: a double refund would exceed the limit.
func (c *Cache) PutBack(r *Unused) {
	r.tries++
	c.queueUnused(*r)
}

// CountReturned counts hits that the holder has taken back.
func (c *Cache) CountReturned(hits uint32) { c.stats.returned.Add(uint64(hits)) }

// CountLost counts hits that could not be returned. They stay spent.
func (c *Cache) CountLost(hits uint32) { c.stats.lost.Add(uint64(hits)) }
