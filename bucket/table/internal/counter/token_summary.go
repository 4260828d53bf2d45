package counter

import (
	"math/bits"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/saturating"
)

// The entry of a token bucket has a summary of its layers (token_layers.go): one lower layer, and the time of
// the top one. It costs no memory and is replicated. It serves the refunds of a bucket without a history,
// such as rollbacks and the returns of leases.

// data[tokenMissing] packs a number of tokens into its low 22 bits, and a time in steps of 1,024 µs
// into the rest. See recordMissing.
const (
	missingBits = 22
	missingMask = 1<<missingBits - 1
	missingStep = 10
)

// recordMissing records how many tokens are missing at a spend.
//
// The entry tracks the minimum of missing tokens over all spends since a start time. So many tokens from
// before that time were never refilled, and form the lower layer.
//
// Tracking restarts when the bucket is nearly full.
func (e *Entry) recordMissing(at bucket.Instant, whole uint64, limit *bucket.Limit) {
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
func (e *Entry) resetMissing(at bucket.Instant) {
	e.data[tokenMissing] = (uint64(at)>>missingStep+1)<<missingBits | missingMask
}

// lastSpend returns the instant of the top layer.
func (e *Entry) lastSpend(count uint32) bucket.Instant {
	return max(e.refillStart(count), e.leasedUntil()) - e.idle()
}

// Summary returns the layers that all entries of a bucket agree on, in the memory of buf.
func (s Sum) Summary(count uint32, buf *[2]Layer) Layers {
	lower := Layer{Height: Tokens{Whole: missingMask}}
	top := Layer{Height: AllMissing}
	for _, e := range s {
		lower.At = max(lower.At, e.trackedSince())
		lower.Height.Whole = min(lower.Height.Whole, e.data[tokenMissing]&missingMask)
		top.At = max(top.At, e.lastSpend(count))
	}
	if lower.At >= top.At || lower.Height.Whole == 0 {
		return append(buf[:0], top)
	}
	return append(buf[:0], lower, top)
}

// lowerSummary takes refunded tokens from the lower layer. Tracking restarts when nothing is left of it.
func (e *Entry) lowerSummary(back Tokens, count uint32) {
	less := back.Whole
	if back.Frac > 0 {
		less++
	}
	if less >= e.data[tokenMissing]&missingMask {
		e.resetMissing(e.lastSpend(count))
	} else {
		e.data[tokenMissing] -= less
	}
}

// trackedSince returns the instant from which recordMissing has seen all spends.
func (e *Entry) trackedSince() bucket.Instant {
	return bucket.Instant(e.data[tokenMissing] >> missingBits << missingStep)
}

// An import writes an entry without spending. The 12 bits above the instant in data[tokenNotFullSince]
// then have the time from the last spend to that write, as a floating-point number of steps.
const (
	instantBits  = 52
	instantMask  = 1<<instantBits - 1
	idleMantissa = 7
)

func (e *Entry) idle() bucket.Instant {
	x := e.data[tokenNotFullSince] >> instantBits
	return bucket.Instant(x & (1<<idleMantissa - 1) << (x>>idleMantissa + missingStep))
}

// setIdle rounds down, so the last spend never appears earlier than it was.
func (e *Entry) setIdle(d bucket.Instant) {
	steps := min(uint64(max(d, 0))>>missingStep, 1<<37)
	exponent := uint64(max(bits.Len64(steps)-idleMantissa, 0))
	e.data[tokenNotFullSince] = e.data[tokenNotFullSince]&instantMask | (exponent<<idleMantissa|steps>>exponent)<<instantBits
}

// minExportedIdle spares replication a word for each change. It exports them sooner than this.
const minExportedIdle = 100_000

// exportSummary returns the last two words of a Record: data[tokenMissing] with an age in place of its
// time, and the µs since the last spend. Either is 0 if it says nothing of use.
func (e *Entry) exportSummary(now bucket.Instant) (missing, idle uint64) {
	if since := e.trackedSince(); since <= now {
		missing = uint64(now-since)>>missingStep<<missingBits | e.data[tokenMissing]&missingMask
	}
	if d := now - max(e.WrittenAt(), e.leasedUntil()) + e.idle(); d >= minExportedIdle {
		idle = uint64(d)
	}
	return missing, idle
}

// importSummary is the reverse of exportSummary.
func (e *Entry) importSummary(now bucket.Instant, missing, idle uint64) {
	e.resetMissing(now)
	if missing&missingMask != 0 {
		e.data[tokenMissing] = saturating.Sub(e.data[tokenMissing]>>missingBits, missing>>missingBits)<<missingBits | missing&missingMask
	}
	e.setIdle(bucket.Instant(idle))
}

// addSummary makes the entry's summary cover the spends of another entry of the same bucket.
func (e *Entry) addSummary(o *Entry) {
	since := max(e.data[tokenMissing]>>missingBits, o.data[tokenMissing]>>missingBits)
	e.data[tokenMissing] = since<<missingBits | min(e.data[tokenMissing]&missingMask, o.data[tokenMissing]&missingMask)
	lastSpend := max(e.WrittenAt()-e.idle(), o.WrittenAt()-o.idle())
	e.data[tokenNotFullSince] = uint64(min(e.NotFullSince(), o.NotFullSince()))
	e.setIdle(e.WrittenAt() - lastSpend)
}
