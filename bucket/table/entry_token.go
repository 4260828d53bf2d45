package table

import (
	"math/bits"

	"github.com/stint-limiter/stint/bucket"
)

// A token bucket holds up to burst tokens, and refills COUNT of them per window.
//
// The line stores the tokens that were spent and have not come back yet: a whole number and a
// fraction. The fraction's denominator is the window in µs, because in t µs the bucket refills
// exactly t × COUNT of those parts. So nothing is ever rounded, whatever COUNT a check brings. The
// time since the line was last written is refilled at the COUNT of the check that comes next.
//
// This is the generic cell rate algorithm (GCRA, ATM Forum TM 4.0), with tokens in place of the
// theoretical arrival time.

// The marks of a token bucket. aux says until when hits are lent.
const (
	tokenWhole        = iota // whole tokens that are missing
	tokenPart                // and the fraction
	tokenWritten             // as of which instant: that of the last spending
	tokenNotFullSince        // when the bucket was last full; a receipt from before needs no refund
	tokenMissing             // for refunds; see noteMissing
)

func (e *entry) writtenAt() bucket.Instant    { return bucket.Instant(e.data[tokenWritten]) }
func (e *entry) notFullSince() bucket.Instant { return bucket.Instant(e.data[tokenNotFullSince]) }

// tokenSpent returns the tokens that are missing at now.
func (e *entry) tokenSpent(now bucket.Instant, count uint32) (whole, frac uint64) {
	at := e.refillStart(count)
	if now <= at {
		return e.data[tokenWhole], e.data[tokenPart]
	}
	return spentAfter(e.data[tokenWhole], e.data[tokenPart], uint64(now-at), count, uint64(e.span()))
}

// spentAfter returns what is still missing of so many tokens after elapsed µs.
func spentAfter(whole, frac, elapsed uint64, count uint32, span uint64) (uint64, uint64) {
	hi, lo := bits.Mul64(elapsed, uint64(count))
	var q, r uint64
	switch {
	case hi == 0 && lo < span:
		r = lo
	case hi == 0:
		q = lo / span
		r = lo - q*span
	case hi >= span:
		return 0, 0
	default:
		q, r = bits.Div64(hi, lo, span)
	}
	if r > frac {
		q, frac = q+1, frac+span
	}
	if q > whole {
		return 0, 0
	}
	return whole - q, frac - r
}

// refillIn returns how many tokens come back in a time of at most maxLoanTerm.
func refillIn(elapsed bucket.Instant, count uint32, span bucket.Instant) (whole, frac uint64) {
	n := uint64(elapsed) * uint64(count)
	return n / uint64(span), n % uint64(span)
}

// refillTime returns how many µs it takes until so many tokens have come back, rounded up.
func refillTime(whole, frac uint64, count uint32, span uint64) bucket.Instant {
	hi, lo := bits.Mul64(whole, span)
	lo, c := bits.Add64(lo, frac, 0)
	lo, c2 := bits.Add64(lo, uint64(count)-1, 0)
	hi += c + c2
	if hi >= uint64(count) {
		return maxExpiry
	}
	q, _ := bits.Div64(hi, lo, uint64(count))
	return bucket.Instant(min(q, uint64(maxExpiry)))
}

func (e *entry) tokenUsed(now bucket.Instant, count uint32) uint64 {
	whole, frac := e.tokenSpent(now, count)
	if frac > 0 {
		whole++
	}
	return whole
}

// tokenWait returns the instant at which `need` tokens fewer are missing. A part of a token counts
// as one.
func (e *entry) tokenWait(now bucket.Instant, count uint32, need uint64) bucket.Instant {
	now = max(now, e.refillStart(count))
	whole, frac := e.tokenSpent(now, count)
	if frac > 0 {
		need-- // the part comes back first
	}
	// If the line was last written under a larger COUNT, it expires sooner than this COUNT would say.
	return min(now+refillTime(min(need, whole), frac, count, uint64(e.span())), e.expiry())
}

func (e *entry) tokenSpend(now bucket.Instant, limit *bucket.Limit, hits uint64) {
	now = max(now, e.refillStart(limit.Count))
	whole, frac := e.tokenSpent(now, limit.Count)
	if whole == 0 && frac == 0 {
		e.data[tokenNotFullSince] = uint64(now)
	}
	e.recordMissing(now, whole, limit)
	e.tokenWrite(now, min(whole+hits, maxMissing), frac, limit.Count)
}

// maxMissing is the most tokens that a line notes as missing. Charges can exceed every limit, and
// PrepareInto refuses a record of 2^40 tokens, with its whole partition.
const maxMissing = 1<<40 - 1

// tokenWrite sets the missing tokens as of now, and the expiry that follows. Until when hits are
// lent stays as it is.
func (e *entry) tokenWrite(now bucket.Instant, whole, frac uint64, count uint32) {
	if e.param() != 0 {
		e.setLeasedUntil(e.leasedUntil(), now)
	}
	e.data[tokenWhole], e.data[tokenPart], e.data[tokenWritten] = whole, frac, uint64(now)
	e.setExpiry(now + refillTime(whole, frac, count, uint64(e.span())))
}

// leaseStep: aux counts steps of 2^12 µs (4 ms).
const leaseStep = 12

// tokenLease spends hits that another member hands out until end; lend.go explains how they are charged.
//
// The line notes the end, because COUNT may be raised meanwhile. Then the time since the line was
// written would refill faster than was assumed when the hits were lent. The bucket could be full
// again, and the line forget hits that are still to be handed out. So under a COUNT above the one
// that the line was written under, nothing refills until the end (refillStart).
func (e *entry) tokenLease(now, end bucket.Instant, limit *bucket.Limit, hits uint64) {
	if now >= e.expiry() {
		e.clear(token)
	}
	now = max(now, e.refillStart(limit.Count))
	whole, frac := e.tokenSpent(now, limit.Count)
	if whole == 0 && frac == 0 {
		e.data[tokenNotFullSince] = uint64(now)
	}
	w, f := refillIn(max(end-now, 0), limit.Count, e.span())
	if w > whole || (w == whole && f > frac) {
		whole, frac = w, f
	}
	found := whole - w
	if f > frac {
		found--
	}
	e.recordMissing(end, found, limit)
	e.tokenWrite(now, addSat(whole, hits), frac, limit.Count)
	if end > e.leasedUntil() {
		e.setLeasedUntil(end, now)
	}
}

// leasedUntil returns the end of the last loan. If nothing is lent, it is not after the time at which
// the line was written.
func (e *entry) leasedUntil() bucket.Instant {
	return (e.writtenAt()>>leaseStep + bucket.Instant(e.param())) << leaseStep
}

// setLeasedUntil notes the end of a loan, rounded up to a whole step. `at` is the time as of which
// the line is written.
func (e *entry) setLeasedUntil(until, at bucket.Instant) {
	steps := bucket.Instant(0)
	if until > at {
		steps = min((until+1<<leaseStep-1)>>leaseStep-at>>leaseStep, paramMask)
	}
	e.setParam(uint64(steps))
}

// refillStart returns the instant from which a check of this COUNT refills tokens. It is on the
// path of every check, and short enough to be inlined.
func (e *entry) refillStart(count uint32) bucket.Instant {
	if e.param() != 0 {
		return e.refillStartLeased(count)
	}
	return bucket.Instant(e.data[tokenWritten])
}

func (e *entry) refillStartLeased(count uint32) bucket.Instant {
	at := e.writtenAt()
	if refillTime(e.data[tokenWhole], e.data[tokenPart], count, uint64(e.span())) < e.expiry()-at {
		return max(at, e.leasedUntil())
	}
	return at
}

// tokenMissing packs two numbers. The low 22 bits are a number of tokens, the others a time in
// steps of 1,024 µs. See noteMissing.
const (
	missingBits = 22
	missingMask = 1<<missingBits - 1
	missingStep = 10
)

// recordMissing notes how many tokens were missing when something is spent.
//
// A refund must not give back tokens that the bucket has refilled by itself. It did so if it would
// have been full without the refunded hits. The line does not remember its whole past, but it knows
// the least number of tokens that was missing at any spending since some time. If that is at least
// as large as the refund, the bucket was never full without these hits, and all of them come back.
//
// The time begins anew when hardly any tokens are missing.
func (e *entry) recordMissing(at bucket.Instant, whole uint64, limit *bucket.Limit) {
	switch {
	case whole == 0 || whole < uint64(limit.Burst)/16:
		e.resetMissing(at)
	// The time began within this step. Receipts of this step do not use the number.
	case uint64(at)>>missingStep < e.data[tokenMissing]>>missingBits:
	case whole < e.data[tokenMissing]&missingMask:
		e.data[tokenMissing] = e.data[tokenMissing]&^missingMask | whole
	}
}

// resetMissing notes that hardly any tokens were missing at `at`, or that it is not known.
func (e *entry) resetMissing(at bucket.Instant) {
	e.data[tokenMissing] = (uint64(at)>>missingStep+1)<<missingBits | missingMask
}

// tokenRefund gives back the tokens that are still missing because of these hits. Hits that were
// lent count as spent when the loan ended; their receipt names that moment.
func (e *entry) tokenRefund(now, at bucket.Instant, count uint32, hits uint64) bool {
	if at >= 0 && at < e.notFullSince() {
		return true // the bucket was full since, so they came back by themselves
	}
	asOf := e.refillStart(count)
	now = max(now, asOf)
	whole, frac := e.tokenSpent(now, count)
	back, part := e.tokenRefundable(now, at, count, hits)
	if back > whole || (back == whole && part >= frac) {
		return false
	}
	// The line stays written as of the same instant, because that must remain the time of the last
	// spending.
	whole, frac = e.data[tokenWhole]-back, e.data[tokenPart]
	if part > frac {
		whole, frac = whole-1, frac+uint64(e.span())
	}
	e.tokenWrite(asOf, whole, frac-part, count)
	return true
}

// tokenRefundable returns how many of the hits are still missing. It takes the larger of two lower
// bounds: what cannot have refilled in the time between `at` and the last spending, and what
// noteMissing knows. If at < 0 the hits count as the latest ones.
//
// It also lowers the number of noteMissing: without these hits, as many tokens fewer would have
// been missing. When the number is used up it begins anew.
func (e *entry) tokenRefundable(now, at bucket.Instant, count uint32, hits uint64) (whole, frac uint64) {
	last := max(e.refillStart(count), e.leasedUntil())
	if at < 0 {
		at = now
	}
	whole = hits
	deep := e.data[tokenMissing] & missingMask
	if at < last {
		whole, frac = spentAfter(hits, 0, uint64(last-at), count, uint64(e.span()))
		if all := min(hits, deep); uint64(at)>>missingStep >= e.data[tokenMissing]>>missingBits && all > whole {
			whole, frac = all, 0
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
