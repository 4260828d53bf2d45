package table

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// If a partition has several histories, checks are decided on their sum: what each of them spent
// counts, and only the own one is written.
//
// The hits of windows simply add up. Tokens do not: if every history's bucket refilled for itself,
// two would refill twice as fast. So the lines count as one bucket, which refills them one after
// the other, in the order in which they were last written.

// usedInAll returns how many hits count at now, of all histories.
func (t *evaluation) usedInAll(w *LimitRequest, now bucket.Instant) uint64 {
	ls := t.all[:t.generations]
	if w.Limit.Algorithm == bucket.TokenBucket {
		whole, frac := unrefilled(ls, now, w.Limit.Count)
		if frac > 0 {
			whole++
		}
		return whole
	}
	var n uint64
	for _, l := range ls {
		n = addSat(n, l.used(now, w.Limit.Count))
	}
	return n
}

// waitInAll returns the instant at which `need` of the used hits no longer count. It searches for
// it by halves, which is fast enough for a rare case.
func (t *evaluation) waitInAll(w *LimitRequest, now bucket.Instant, need uint64) bucket.Instant {
	ls := t.all[:t.generations]
	var last bucket.Instant // by then all lines have expired
	if w.Limit.Algorithm == bucket.TokenBucket {
		last = fullAgainAt(ls)
	}
	for _, l := range ls {
		last = max(last, l.expiry())
	}
	lo, hi := now, max(now, last) // too many are used at lo, and few enough at hi
	for lo+1 < hi {
		mid := lo + (hi-lo)/2
		if t.usedInAll(w, mid) > t.used-need {
			lo = mid
		} else {
			hi = mid
		}
	}
	return hi
}

// spendWithOthers spends the tally's amount on the own line. It makes up for a clock that is behind
// what the other histories have seen.
func (t *evaluation) spendWithOthers(w *LimitRequest, now bucket.Instant) {
	switch w.Limit.Algorithm {
	case bucket.TokenBucket:
		t.writeTokenSum(now, w.Limit.Count, t.amount, 0)
		return
	case bucket.SlidingWindow:
		for _, l := range t.all[:t.generations] {
			if now < l.expiry() {
				now = max(now, l.expiry()-l.span())
			}
		}
	case bucket.FixedWindow:
		for _, l := range t.all[:t.generations] {
			if t.own.fixedEnd() <= now && now < l.fixedEnd() {
				now = max(now, l.fixedStart())
			}
		}
	case bucket.FirstHitWindow:
		// A window that another history has begun goes on in the own line, and ends when it would have.
		end := now
		for _, l := range t.all[:t.generations] {
			end = max(end, l.fixedEnd())
		}
		if t.own.fixedEnd() <= now && now < end {
			t.own.fixedBegin(now, end, firstHit, t.amount)
			return
		}
	}
	t.own.spend(now, w, t.amount)
}

// sortByWrite sorts the lines of a token bucket by when they were last written.
func sortByWrite(ls []*entry) {
	slices.SortFunc(ls, func(a, b *entry) int { return cmp.Compare(a.writtenAt(), b.writtenAt()) })
}

// unrefilled returns how many tokens are missing of what all lines spent. It sorts them.
func unrefilled(ls []*entry, now bucket.Instant, count uint32) (whole, frac uint64) {
	if now >= fullAgainAt(ls) {
		return 0, 0
	}
	span := uint64(ls[0].span())
	var at bucket.Instant // until then the bucket has refilled
	refill := func(until bucket.Instant) {
		if until > at {
			whole, frac = spentAfter(whole, frac, uint64(until-at), count, span)
			at = until
		}
	}
	for _, l := range ls {
		refill(min(l.writtenAt(), now))
		whole, frac = addSat(whole, l.data[tokenWhole]), frac+l.data[tokenPart]
		if frac >= span {
			whole, frac = addSat(whole, 1), frac-span
		}
	}
	refill(now)
	return whole, frac
}

// fullAgainAt returns when all lines of a token bucket will be refilled, each at the COUNT that it
// was written under.
func fullAgainAt(ls []*entry) bucket.Instant {
	sortByWrite(ls)
	var end bucket.Instant
	for _, l := range ls {
		at := l.writtenAt()
		end = max(end, at) + max(l.expiry()-at, 0)
	}
	return min(end, maxExpiry)
}

// writeTokenSum writes the own line so that `spend` tokens more or `give` tokens fewer are missing
// in all, but never fewer than none. The own line is then the last one written, so the bucket
// refills the others first. That is why what is missing of them is subtracted as if they were
// alone.
func (t *evaluation) writeTokenSum(now bucket.Instant, count uint32, spend, give uint64) {
	ls := t.all[:t.generations]
	for _, l := range ls {
		now = max(now, l.writtenAt())
	}
	whole, frac := unrefilled(ls, now, count)
	if whole == 0 && frac == 0 {
		t.own.data[tokenNotFullSince] = uint64(now)
	}
	all := t.all
	others := slices.DeleteFunc(all[:t.generations], func(l *entry) bool { return l == t.own })
	othersWhole, othersFrac := unrefilled(others, now, count)
	span := uint64(t.own.span())
	if othersFrac > frac {
		frac, othersWhole = frac+span, othersWhole+1
	}
	frac -= othersFrac
	whole = min(subSat(addSat(whole, spend), othersWhole), maxMissing)
	if give > whole {
		whole, frac = 0, 0
	} else {
		whole -= give
	}
	t.own.resetMissing(now)
	t.own.tokenWrite(now, whole, frac, count)
}

// tokenRefundable returns how many of the hits that were spent at `at` the bucket has not refilled
// since.
func (t *evaluation) tokenRefundable(at bucket.Instant, count uint32, hits uint64) uint64 {
	last := at
	for _, l := range t.all[:t.generations] {
		last = max(last, l.writtenAt())
	}
	whole, _ := spentAfter(hits, 0, uint64(last-at), count, uint64(t.own.span()))
	return whole
}
