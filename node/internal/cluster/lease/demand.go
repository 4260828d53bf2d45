package lease

import (
	"sync/atomic"
	"unsafe"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

// Which shapes are asked for so often that a loan pays, and how many hits the node asks for and the
// holder lends.

// Checks are counted in intervals of 2^17 µs (131 ms), which is about as long as a loan.
const intervalBits = 17

func interval(now bucket.Instant) uint32 { return uint32(now >> intervalBits) }

const (
	// hotChecks is how many checks of a shape must go to the holder within an interval before one
	// asks for a loan. With fewer, returning the rest costs about as much as the loan saves.
	hotChecks = 4
	// maxWish is the most hits that are asked for: a few times what a node can be asked for during
	// a loan.
	maxWish = 1 << 24
)

// hotCounters finds the shapes that are asked for often, without an entry for each. A shape has one
// of a fixed number of counters, and may share it with others. A counter has 16 bits that tell
// shapes apart, 8 bits of the interval, and a count of 8 bits.
//
// The shape with most checks wins the counter, as in a majority vote: a check of another shape
// lowers the count, and takes the counter over when the count is used up. So a flood of keys that
// are asked for once each makes no counter high. Two goroutines may write at once and lose a count,
// which does no harm.
type hotCounters struct {
	slots [counterSlots]atomic.Uint32
}

const (
	counterSlots = 1 << 14
	maxCount     = 1<<8 - 1
	// slotsPerKey is how many counters the shapes of a key may have. They lie in one cache line, so
	// that Prefetch can load it before the shape is known.
	slotsPerKey = 16
)

// slotsOf returns the first of a key's counters.
func slotsOf(key uint64) uint64 { return key * 0x9e3779b97f4a7c15 >> 50 &^ (slotsPerKey - 1) }

// add counts a check. It returns about how many there were of its shape in this interval.
func (h *hotCounters) add(now bucket.Instant, wants []table.LimitRequest) uint32 {
	id := &wants[0].ID
	x := (id.Key ^ id.Entry) * 0x9e3779b97f4a7c15
	slot := &h.slots[slotsOf(id.Key)|x>>60]
	mine := uint32(x>>34)<<16 | interval(now)&0xff<<8
	v := slot.Load()
	n := v & maxCount
	switch {
	case v&^maxCount == mine:
		n = min(n+1, maxCount)
	case v&0xff00 == mine&0xff00 && n > 1:
		slot.Store(v - 1)
		return 0
	default:
		n = 1
	}
	slot.Store(mine | n)
	return n
}

// A demand is how many hits of a shape this node is asked for, whether loans or the holder answer.
type demand struct {
	interval          uint32 // the interval that current counts
	current, previous uint32 // hits in this interval, and in the one before
	// until then a check that asks for a loan is on its way, and no other one asks
	askingUntil bucket.Instant
	quietUntil  bucket.Instant // until then no check asks, because the holder refused
}

func (d *demand) add(now bucket.Instant, hits uint32) {
	switch at := interval(now); {
	case at == d.interval+1:
		d.interval = at
		d.previous = d.current
		d.current = 0
	case at > d.interval:
		d.interval = at
		d.previous = 0
		d.current = 0
	}
	d.current += min(hits, maxWish, ^uint32(0)-d.current)
}

// Prefetch loads what HitsToBorrow reads for a key into the processor's cache.
func (c *Cache) Prefetch(key uint64) { table.PrefetchAt(unsafe.Pointer(&c.hot.slots[slotsOf(key)])) }

// HitsToBorrow returns how many hits a check should ask to borrow; 0: none. The check is of hits >
// 0, and is about to be sent to the holder at now.
func (c *Cache) HitsToBorrow(now bucket.Instant, wants []table.LimitRequest, hits uint32) uint32 {
	if !canBorrow(wants) || c.closed.Load() {
		return 0
	}
	n := c.hot.add(now, wants)
	if n < hotChecks && !c.Has(wants[0].ID.Key) {
		return 0
	}
	var s *set
	var e *entry
	if n >= hotChecks {
		s, e = c.lockEntry(now, wants)
		if e.demand.interval == 0 {
			e.demand.add(now, min(n-1, maxWish/hits)*hits)
		}
	} else if s, e = c.lockKnown(wants); e == nil {
		return 0
	}
	defer s.mu.Unlock()
	e.demand.add(now, hits)
	wish := e.loanWish(now, hits)
	if wish > 0 {
		c.stats.asked.Add(1)
	}
	return wish
}

// loanWish returns how many hits to borrow: a little more than was asked for in an interval. If the
// last loan is used up before its time, it is a multiple of that loan. It is 0 if the shape is not
// asked for often any more, if another check is asking, or if the holder has just refused.
func (e *entry) loanWish(now bucket.Instant, hits uint32) uint32 {
	d := &e.demand
	if now < d.askingUntil || now < d.quietUntil || uint64(d.previous)+uint64(d.current) < hotChecks*uint64(hits) {
		return 0
	}
	d.askingUntil = now.Add(askTimeout)
	n := uint64(max(d.previous, d.current))
	n += n / 4
	if l := &e.loan; l.granted > 0 && now < l.ends && l.left < hits+l.granted/renewShare {
		times := uint64(2)
		if l.ends.Sub(now) > Term/2 {
			times = 4
		}
		n = max(n, times*uint64(l.granted))
	}
	return uint32(min(max(n, minLoan, minLoanChecks*uint64(hits)), maxWish))
}

const (
	// A holder lends one member at most one part in lendShare of what is left, divided by the number of
	// members. So all members together leave three quarters to those who ask the holder.
	lendShare = 4
	// If less than one part in nearLimit of the limit is left, nothing is lent. Every hit goes to
	// the holder then, so none is denied while another member has some left on loan.
	nearLimit = 20
	// A smaller loan than minLoan is not worth returning. A loan must also last for minLoanChecks
	// checks like the one that asked for it: with fewer, others would miss the hits sooner than
	// they are of use.
	minLoan       = 8
	minLoanChecks = 4
)

// LoanSize returns how many hits a holder should lend to a member that asks for `wish`, with a
// check of `hits` hits; 0: none. limit and remaining are those of the limit that decided the check.
// members is how many there are, the holder included.
func LoanSize(limit, remaining, wish, hits uint32, members int) uint32 {
	if remaining < limit/nearLimit {
		return 0
	}
	most := uint32(uint64(remaining) / uint64(lendShare*max(members, 1)))
	n := min(wish, most)
	if most < minLoan || uint64(n) < minLoanChecks*uint64(hits) {
		return 0
	}
	return n
}
