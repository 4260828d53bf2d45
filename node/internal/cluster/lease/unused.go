package lease

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

const (
	// maxUnused is how many ended loans may wait to be returned. The hits of any more stay spent.
	maxUnused = 4096
	// maxTries is how often an Unused is sent, one tick apart, to a holder that cannot take it.
	// That is as long as a partition may be frozen for a handoff.
	maxTries = 6
)

// An Unused is what is left of a loan that has ended. It must be returned once, and only to the
// hold that granted it. Whoever takes it reports what became of it: CountReturned, CountLost or
// PutBack.
type Unused struct {
	Hits    uint32
	Receipt bucket.Receipt
	From    HoldID

	wants []table.LimitRequest
	tries int // how often it was put back
}

// Wants returns the limits that the loan was for.
func (r *Unused) Wants() []table.LimitRequest { return r.wants }

// keepUnused has hits wait to be returned.
func (c *Cache) keepUnused(r Unused) {
	c.unusedMu.Lock()
	defer c.unusedMu.Unlock()
	if len(c.unused) >= maxUnused || r.tries >= maxTries {
		c.CountLost(r.Hits)
		return
	}
	c.unused = append(c.unused, r)
}

// TakeUnused takes everything that waits to be returned. buf is what the last call returned: its
// memory is used again.
func (c *Cache) TakeUnused(buf []Unused) []Unused {
	c.unusedMu.Lock()
	defer c.unusedMu.Unlock()
	taken := c.unused
	c.unused = buf[:0]
	return taken
}

// PutBack puts back something that the holder has certainly not taken: it was not sent, or the
// partition was frozen. It is sent again with the next call of TakeUnused, but only maxTries times.
// If the holder may have taken it, do not put it back: returning hits twice would let too many
// pass.
func (c *Cache) PutBack(r *Unused) {
	r.tries++
	c.keepUnused(*r)
}

// CountReturned counts hits that the holder has taken back.
func (c *Cache) CountReturned(hits uint32) { c.stats.returned.Add(uint64(hits)) }

// CountLost counts hits that could not be returned. They stay spent.
func (c *Cache) CountLost(hits uint32) { c.stats.lost.Add(uint64(hits)) }
