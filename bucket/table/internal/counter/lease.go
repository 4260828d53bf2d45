package counter

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/saturating"
)

// Leased hits may be used at any time until the lease ends. A window therefore charges them to a slot or window
// that lasts as long. A token bucket also counts what it refills meanwhile as spent.

// MaxLeaseTerm fits into a token bucket's param. Hits should not be out of the holder's sight for longer anyway.
const MaxLeaseTerm = bucket.Instant(500 * time.Millisecond / time.Microsecond)

// LongestLease returns the longest lease of a window: until the last microsecond of the current slot or window.
// It is 0 for exact timestamps, and if the clock is behind that slot or window. The entry may be empty.
func (e *Entry) LongestLease(now bucket.Instant, limit *bucket.Limit, calendar bucket.Calendar) bucket.Instant {
	if limit.Algorithm != bucket.SlidingWindow {
		if end := e.FixedEnd(); now < end {
			if now < e.FixedStart() && now < e.fixedEarliest(calendar) {
				return 0
			}
			return end - 1 - now
		}
		return e.NextFixedEnd(now, limit, calendar) - 1 - now
	}
	if now >= e.Expiry() {
		next := New(e.ID, KindFor(limit)) // it has the layout that a spend will give the entry
		_, end := next.SlotAround(now)
		return end - 1 - now
	}
	if !e.HasSlots() {
		return 0
	}
	start, end := e.SlotAround(max(now, e.Expiry()-e.Span()))
	if now < start {
		return 0
	}
	return end - 1 - now
}

// leaseStep is log2 of the unit in which param stores the end of a lease: 2^12 µs, about 4 ms.
const leaseStep = 12

// TokenLeaseEnd returns the latest instant up to t at which the lease of a token bucket can end.
func TokenLeaseEnd(t bucket.Instant) bucket.Instant { return t >> leaseStep << leaseStep }

// RefillDuring returns how many tokens a bucket refills during a lease, rounded up.
func RefillDuring(term bucket.Instant, limit *bucket.Limit) uint64 {
	whole, frac := refillIn(term, limit.Count, limit.Window.Micros())
	if frac > 0 {
		whole++
	}
	return whole
}

// refillIn returns how many tokens are refilled in elapsed, which is at most MaxLeaseTerm.
func refillIn(elapsed bucket.Instant, count uint32, span bucket.Instant) (whole, frac uint64) {
	n := uint64(elapsed) * uint64(count)
	return n / uint64(span), n % uint64(span)
}

// LeaseTokens spends hits that another member may use until end.
//
// The entry records the end because COUNT may be raised during the lease. The bucket would then
// refill faster than the lease assumed, could become full, and would lose hits that are still to be
// used. So under a COUNT above that of the last write, nothing refills until the end (refillStart).
func (e *Entry) LeaseTokens(now, end bucket.Instant, limit *bucket.Limit, hits uint64) {
	if now >= e.Expiry() {
		e.Clear(Token)
	}
	now = max(now, e.refillStart(limit.Count))
	whole, frac := e.tokenSpent(now, limit.Count)
	if whole == 0 && frac == 0 {
		e.data[tokenNotFullSince] = uint64(now)
	}
	w, f := refillIn(max(end-now, 0), limit.Count, e.Span())
	if w > whole || (w == whole && f > frac) {
		whole, frac = w, f
	}
	found := whole - w
	if f > frac {
		found--
	}
	e.recordMissing(end, found, limit)
	e.tokenWrite(now, saturating.Add(whole, hits), frac, limit.Count)
	if end > e.leasedUntil() {
		e.setLeasedUntil(end, now)
	}
}

// leasedUntil returns the end of the latest lease. Without a lease it is not after the last write.
func (e *Entry) leasedUntil() bucket.Instant {
	return (e.WrittenAt()>>leaseStep + bucket.Instant(e.param())) << leaseStep
}

// setLeasedUntil records the end of a lease, rounded up to a whole step. `at` is the time of the write.
func (e *Entry) setLeasedUntil(until, at bucket.Instant) {
	steps := bucket.Instant(0)
	if until > at {
		steps = min((until+1<<leaseStep-1)>>leaseStep-at>>leaseStep, paramMask)
	}
	e.setParam(uint64(steps))
}
