package table

import (
	"math/bits"

	"github.com/stint-limiter/stint/bucket"
)

// A token bucket holds up to burst tokens, and refills COUNT of them per window.
//
// The entry stores the missing tokens, which were spent and not yet refilled, as a whole number and
// a fraction. The denominator is the window in µs, because in t µs the bucket refills exactly t ×
// COUNT such parts. So nothing is rounded, whatever COUNT a check has. The time since the last
// write is refilled at the COUNT of the next check.
//
// This is the generic cell rate algorithm (GCRA, ATM Forum TM 4.0), with tokens in place of the
// theoretical arrival time.

// The indexes in data of a token bucket.
const (
	tokenWhole        = iota // whole tokens that are missing
	tokenPart                // and the fraction
	tokenWritten             // the instant of the last spend, to which the missing tokens refer
	tokenNotFullSince        // when the bucket was last full; a receipt from before needs no refund. Also see idle.
	tokenMissing             // for refunds; see recordMissing
)

func (e *entry) writtenAt() bucket.Instant { return bucket.Instant(e.data[tokenWritten]) }
func (e *entry) notFullSince() bucket.Instant {
	return bucket.Instant(e.data[tokenNotFullSince] & instantMask)
}
func (e *entry) lacksTokens() bool { return e.data[tokenWhole]|e.data[tokenPart] != 0 }

func (e *entry) missingAtWrite() tokenAmount {
	return tokenAmount{e.data[tokenWhole], e.data[tokenPart]}
}

// tokenSpent returns the tokens that are missing at now.
func (e *entry) tokenSpent(now bucket.Instant, count uint32) (whole, frac uint64) {
	at := e.refillStart(count)
	if now <= at {
		return e.data[tokenWhole], e.data[tokenPart]
	}
	return spentAfter(e.data[tokenWhole], e.data[tokenPart], uint64(now-at), count, uint64(e.span()))
}

// spentAfter returns how many of the given tokens are still missing after elapsed µs.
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

// refillIn returns how many tokens are refilled in elapsed, which is at most maxLeaseTerm.
func refillIn(elapsed bucket.Instant, count uint32, span bucket.Instant) (whole, frac uint64) {
	n := uint64(elapsed) * uint64(count)
	return n / uint64(span), n % uint64(span)
}

// refillTime returns how many µs it takes to refill the given tokens, rounded up.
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

// tokenWait returns the instant by which `need` tokens are refilled. A fraction counts as one token.
func (e *entry) tokenWait(now bucket.Instant, count uint32, need uint64) bucket.Instant {
	now = max(now, e.refillStart(count))
	whole, frac := e.tokenSpent(now, count)
	if frac > 0 {
		need-- // the fraction is refilled first
	}
	// If the entry was last written under a larger COUNT, it expires sooner than this COUNT would say.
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

// maxMissing caps the missing tokens. Charges can exceed any limit, and PrepareInto rejects a
// record with 2^40 missing tokens, and its whole partition with it.
const maxMissing = 1<<40 - 1

// tokenWrite sets the missing tokens as of now, and the resulting expiry. It preserves the end of a
// lease.
func (e *entry) tokenWrite(now bucket.Instant, whole, frac uint64, count uint32) {
	if e.param() != 0 {
		e.setLeasedUntil(e.leasedUntil(), now)
	}
	e.data[tokenWhole], e.data[tokenPart] = whole, frac
	e.data[tokenWritten] = uint64(now)
	e.setExpiry(now + refillTime(whole, frac, count, uint64(e.span())))
}

// leaseStep is log2 of the unit in which param stores the end of a lease: 2^12 µs, about 4 ms.
const leaseStep = 12

// tokenLease spends hits that another member may use until end. lease.go explains how they are charged.
//
// The entry records the end because COUNT may be raised during the lease. The bucket would then
// refill faster than the lease assumed, could become full, and would lose hits that are still to be
// used. So under a COUNT above that of the last write, nothing refills until the end (refillStart).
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

// leasedUntil returns the end of the latest lease. Without a lease it is not after the last write.
func (e *entry) leasedUntil() bucket.Instant {
	return (e.writtenAt()>>leaseStep + bucket.Instant(e.param())) << leaseStep
}

// setLeasedUntil records the end of a lease, rounded up to a whole step. `at` is the time of the write.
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

// tokenReturn subtracts refunded tokens from the missing ones. It returns false if the bucket is then full.
func (e *entry) tokenReturn(now bucket.Instant, count uint32, back tokenAmount) bool {
	whole, frac := e.tokenSpent(now, count)
	if !back.less(tokenAmount{whole, frac}) {
		return false
	}
	// Keep the time of the write, which must remain that of the last spend.
	missing := e.missingAtWrite().minus(back, uint64(e.span()))
	e.tokenWrite(e.refillStart(count), missing.whole, missing.frac, count)
	return true
}

// A tokenAmount is a number of tokens with a fraction, as in an entry.
type tokenAmount struct{ whole, frac uint64 }

// rounded returns the nearest whole number. span is the denominator of the fraction.
func (t tokenAmount) rounded(span uint64) uint64 { return t.whole + 2*t.frac/span }

func (t tokenAmount) less(o tokenAmount) bool {
	if t.whole == o.whole {
		return t.frac < o.frac
	}
	return t.whole < o.whole
}

func (t tokenAmount) min(o tokenAmount) tokenAmount {
	if t.less(o) {
		return t
	}
	return o
}

func (t tokenAmount) max(o tokenAmount) tokenAmount {
	if t.less(o) {
		return o
	}
	return t
}

func (t tokenAmount) plus(o tokenAmount, span uint64) tokenAmount {
	frac := t.frac + o.frac
	if frac >= span {
		return tokenAmount{t.whole + o.whole + 1, frac - span}
	}
	return tokenAmount{t.whole + o.whole, frac}
}

// minus subtracts o, which is at most t.
func (t tokenAmount) minus(o tokenAmount, span uint64) tokenAmount {
	if o.frac > t.frac {
		t.whole, t.frac = t.whole-1, t.frac+span
	}
	return tokenAmount{t.whole - o.whole, t.frac - o.frac}
}
