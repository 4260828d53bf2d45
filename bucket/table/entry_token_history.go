package table

import (
	"math/bits"

	"github.com/stint-limiter/stint/bucket"
)

// A token bucket keeps a little of its history, to tell how many tokens of a refund it has refilled
// already. That history moves with the entry, so that a handoff or a restart changes no refund.

// data[tokenMissing] packs a number of tokens into its low 22 bits, and a time in steps of 1,024 µs
// into the rest. See recordMissing.
const (
	missingBits = 22
	missingMask = 1<<missingBits - 1
	missingStep = 10
)

// recordMissing records how many tokens are missing at a spend.
//
// A refund must not return tokens that were already refilled, which is the case if the bucket would
// have been full without the refunded hits. The entry cannot store every spend, so it tracks the
// minimum of missing tokens over all spends since a start time. If that minimum is at least the
// refund, the bucket was never full without these hits, and all of them are returned.
//
// Tracking restarts when the bucket is nearly full.
func (e *entry) recordMissing(at bucket.Instant, whole uint64, limit *bucket.Limit) {
	e.data[tokenNotFullSince] &= instantMask // it is not idle
	switch {
	case at < e.trackedSince():
		// Tracking starts after this step, or at the end of a lease. It must not move back, because the
		// bucket may count as full until then.
	case whole == 0 || whole < uint64(limit.Burst)/16:
		e.resetMissing(at)
	case whole < e.data[tokenMissing]&missingMask:
		e.data[tokenMissing] = e.data[tokenMissing]&^missingMask | whole
	}
}

// resetMissing restarts tracking at `at`, because the bucket was nearly full or the minimum is unknown.
func (e *entry) resetMissing(at bucket.Instant) {
	e.data[tokenMissing] = (uint64(at)>>missingStep+1)<<missingBits | missingMask
}

// tokenRefundable returns how many of the hits are still missing. It takes the larger of two lower
// bounds. One is what cannot have been refilled between `at` and the last spend. The other is what
// was left of them when recordMissing began to track, up to its minimum. If at < 0, the hits count as
// the latest ones.
//
// It also lowers that minimum, since fewer tokens would have been missing without these hits.
// Tracking restarts when the minimum reaches 0.
func (e *entry) tokenRefundable(now, at bucket.Instant, count uint32, hits uint64) (whole, frac uint64) {
	last := max(e.refillStart(count), e.leasedUntil()) - e.idle()
	if at < 0 {
		at = now
	}
	whole = hits
	deep := e.data[tokenMissing] & missingMask
	if at < last {
		whole, frac = spentAfter(hits, 0, uint64(last-at), count, uint64(e.span()))
		var tracked tokenAmount
		tracked.whole, tracked.frac = spentAfter(hits, 0, uint64(max(e.trackedSince()-at, 0)), count, uint64(e.span()))
		if tracked = tracked.min(tokenAmount{whole: deep}); tracked.min(tokenAmount{whole, frac}) != tracked {
			whole, frac = tracked.whole, tracked.frac
		}
	}
	less := whole
	if frac > 0 {
		less++
	}
	if less >= deep {
		e.resetMissing(last)
	} else {
		e.data[tokenMissing] -= less
	}
	return whole, frac
}

// trackedSince returns the instant from which recordMissing has seen all spends.
func (e *entry) trackedSince() bucket.Instant {
	return bucket.Instant(e.data[tokenMissing] >> missingBits << missingStep)
}

// An import writes an entry without spending. The 12 bits above the instant in data[tokenNotFullSince]
// then have the time from the last spend to that write, as a floating-point number of steps.
const (
	instantBits  = 52
	instantMask  = 1<<instantBits - 1
	idleMantissa = 7
)

func (e *entry) idle() bucket.Instant {
	x := e.data[tokenNotFullSince] >> instantBits
	return bucket.Instant(x & (1<<idleMantissa - 1) << (x>>idleMantissa + missingStep))
}

// setIdle rounds down, so the last spend never appears earlier than it was.
func (e *entry) setIdle(d bucket.Instant) {
	steps := min(uint64(max(d, 0))>>missingStep, 1<<37)
	exponent := uint64(max(bits.Len64(steps)-idleMantissa, 0))
	e.data[tokenNotFullSince] = e.data[tokenNotFullSince]&instantMask | (exponent<<idleMantissa|steps>>exponent)<<instantBits
}

// minExportedIdle spares replication a word for each change. It exports them sooner than this.
const minExportedIdle = 100_000

// exportHistory returns the last two words of a Record: data[tokenMissing] with an age in place of its
// time, and the µs since the last spend. Either is 0 if it says nothing of use.
func (e *entry) exportHistory(now bucket.Instant) (missing, idle uint64) {
	if since := e.trackedSince(); since <= now {
		missing = uint64(now-since)>>missingStep<<missingBits | e.data[tokenMissing]&missingMask
	}
	if d := now - max(e.writtenAt(), e.leasedUntil()) + e.idle(); d >= minExportedIdle {
		idle = uint64(d)
	}
	return missing, idle
}

// importHistory is the reverse of exportHistory.
func (e *entry) importHistory(now bucket.Instant, missing, idle uint64) {
	e.resetMissing(now)
	if missing&missingMask != 0 {
		e.data[tokenMissing] = subSat(e.data[tokenMissing]>>missingBits, missing>>missingBits)<<missingBits | missing&missingMask
	}
	e.setIdle(bucket.Instant(idle))
}

// addHistory makes the entry's history cover the spends of another entry of the same bucket.
func (e *entry) addHistory(o *entry) {
	since := max(e.data[tokenMissing]>>missingBits, o.data[tokenMissing]>>missingBits)
	e.data[tokenMissing] = since<<missingBits | min(e.data[tokenMissing]&missingMask, o.data[tokenMissing]&missingMask)
	lastSpend := max(e.writtenAt()-e.idle(), o.writtenAt()-o.idle())
	e.data[tokenNotFullSince] = uint64(min(e.notFullSince(), o.notFullSince()))
	e.setIdle(e.writtenAt() - lastSpend)
}
