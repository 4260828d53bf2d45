package table

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// If a partition has several generations, checks are decided on their sum. Only the own generation
// is written.
//
// The hits of windows simply add up. Tokens do not: two independent buckets would refill twice as
// fast. So the entries form one bucket, which refills them in sequence, in the order of their last
// writes.

// usedInAll returns how many hits count at now, of all generations.
func (ev *evaluation) usedInAll(req *LimitRequest, now bucket.Instant) uint64 {
	entries := ev.all[:ev.generations]
	if req.Limit.Algorithm == bucket.TokenBucket {
		whole, frac := unrefilled(entries, now, req.Limit.Count)
		if frac > 0 {
			whole++
		}
		return whole
	}
	var n uint64
	for _, e := range entries {
		n = addSat(n, e.used(now, req.Limit.Count))
	}
	return n
}

// waitInAll returns the instant by which `need` of the used hits have expired. It uses binary
// search, which is fast enough for this rare case.
func (ev *evaluation) waitInAll(req *LimitRequest, now bucket.Instant, need uint64) bucket.Instant {
	entries := ev.all[:ev.generations]
	var last bucket.Instant // by then all entries have expired
	if req.Limit.Algorithm == bucket.TokenBucket {
		last = fullAgainAt(entries)
	}
	for _, e := range entries {
		last = max(last, e.expiry())
	}
	lo, hi := now, max(now, last) // too many are used at lo, and few enough at hi
	for lo+1 < hi {
		mid := lo + (hi-lo)/2
		if ev.usedInAll(req, mid) > ev.used-need {
			lo = mid
		} else {
			hi = mid
		}
	}
	return hi
}

// spendWithOthers spends the evaluation's amount on the own entry. It compensates for a clock that
// is behind what the other generations have seen.
func (ev *evaluation) spendWithOthers(req *LimitRequest, now bucket.Instant) {
	switch req.Limit.Algorithm {
	case bucket.TokenBucket:
		ev.spendTokenSum(now, &req.Limit)
		return
	case bucket.SlidingWindow:
		for _, e := range ev.all[:ev.generations] {
			if now < e.expiry() {
				now = max(now, e.expiry()-e.span())
			}
		}
	case bucket.FixedWindow:
		for _, e := range ev.all[:ev.generations] {
			if ev.own.fixedEnd() <= now && now < e.fixedEnd() {
				now = max(now, e.fixedStart())
			}
		}
	case bucket.FirstHitWindow:
		// A window that another generation started continues in the own entry, with the same end.
		end, start := now, now
		for _, e := range ev.all[:ev.generations] {
			if now < e.fixedEnd() {
				end, start = max(end, e.fixedEnd()), min(start, e.windowStart())
			}
		}
		if ev.own.fixedEnd() <= now && now < end {
			ev.own.fixedBegin(now, end, firstHit, ev.amount)
			ev.own.setOriginal(start)
			return
		}
	}
	ev.own.spend(now, req, ev.amount)
}

// sortByWrite sorts the entries of a token bucket by when they were last written.
func sortByWrite(entries []*entry) {
	slices.SortFunc(entries, func(a, b *entry) int { return cmp.Compare(a.writtenAt(), b.writtenAt()) })
}

// unrefilled returns the missing tokens of all entries together. It sorts entries.
func unrefilled(entries []*entry, now bucket.Instant, count uint32) (whole, frac uint64) {
	if now >= fullAgainAt(entries) {
		return 0, 0
	}
	span := uint64(entries[0].span())
	var at bucket.Instant // until then the bucket has refilled
	refill := func(until bucket.Instant) {
		if until > at {
			whole, frac = spentAfter(whole, frac, uint64(until-at), count, span)
			at = until
		}
	}
	for _, e := range entries {
		refill(min(e.writtenAt(), now))
		whole, frac = addSat(whole, e.data[tokenWhole]), frac+e.data[tokenPart]
		if frac >= span {
			whole, frac = addSat(whole, 1), frac-span
		}
	}
	refill(now)
	return whole, frac
}

// fullAgainAt returns when all entries of a token bucket will be refilled, each at the COUNT that it
// was written under.
func fullAgainAt(entries []*entry) bucket.Instant {
	sortByWrite(entries)
	var end bucket.Instant
	for _, e := range entries {
		at := e.writtenAt()
		end = max(end, at) + max(e.expiry()-at, 0)
	}
	return min(end, maxExpiry)
}

// spendTokenSum writes the own entry so that the total of missing tokens increases by the evaluation's
// amount. The own entry is then the last one written, so the bucket refills the others first. That is
// why their missing tokens are computed as if they were alone.
func (ev *evaluation) spendTokenSum(now bucket.Instant, limit *bucket.Limit) {
	count := limit.Count
	entries := ev.all[:ev.generations]
	for _, e := range entries {
		now = max(now, e.writtenAt())
	}
	whole, frac := unrefilled(entries, now, count)
	all := ev.all
	others := slices.DeleteFunc(all[:ev.generations], func(e *entry) bool { return e == ev.own })
	if !ev.own.lacksTokens() {
		ev.own.continueSummary(now, others)
	}
	if whole == 0 && frac == 0 {
		ev.own.data[tokenNotFullSince] = uint64(now)
	}
	ev.own.recordMissing(now, whole, limit)
	othersWhole, othersFrac := unrefilled(others, now, count)
	span := uint64(ev.own.span())
	if othersFrac > frac {
		frac, othersWhole = frac+span, othersWhole+1
	}
	frac -= othersFrac
	whole = min(subSat(addSat(whole, ev.amount), othersWhole), maxMissing)
	ev.own.tokenWrite(now, whole, frac, count)
}

// continueSummary gives an unused entry the summary of the bucket's other entries.
func (e *entry) continueSummary(now bucket.Instant, others []*entry) {
	e.data[tokenNotFullSince], e.data[tokenMissing] = uint64(now), missingMask
	e.setIdle(maxExpiry)
	for _, o := range others {
		if o.lacksTokens() {
			e.addSummary(o)
		}
	}
}

// applyRefill subtracts from each entry of a token bucket what it has been refilled until now. A merge calls it
// before it replaces one of them. The imported copy counts as written now, so the others would move ahead of it
// in the sequence, and get the refill that it has already had.
func (gs *generationSet) applyRefill(now bucket.Instant, counter ID) {
	var buf [maxGenerations]*entry
	entries := gs.entriesOf(counter, tokenFamily, buf[:0])
	if len(entries) < 2 {
		return
	}
	records := make([]Record, len(entries))
	for i, e := range entries {
		records[i] = gs.record(e, now)
	}
	for i, e := range entries {
		if records[i].left() == 0 {
			e.end(now)
		} else if refilled, ok := records[i].entry(max(now, e.writtenAt())); ok {
			*e = refilled
		}
	}
}
