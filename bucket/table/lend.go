package table

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A holder can lend hits to another member: it spends them here in advance, and the member hands
// them out without asking for each.
//
// The member may hand them out at any moment until the loan ends, and the holder does not learn
// when. So each algorithm charges them in a way that is right for every moment:
//   - A sliding window in slots charges them to the instant at which the loan ends. That is within the
//     current slot, so they leave when it does. The line has then seen an instant that is less than a slot
//     ahead. What is spent meanwhile goes into the same slot.
//   - A fixed window charges them to itself, and the loan ends before the window does.
//   - A token bucket that is nearly full would not refill what is handed out at the end of the
//     loan. So the tokens that it refills during the loan count as spent too, unless at least as
//     many are missing already.
//
// Nothing is lent from a line that stores the time of each hit, because these times are not known.
// Nor if the partition has several histories, or if COUNT is below LeaseMinCount.

// LeaseMinCount is the smallest COUNT that is lent from. Below it, `remaining` is exact on every node.
const LeaseMinCount = 1000

const (
	// minLeaseTerm: a shorter loan would be over before it is of use.
	minLeaseTerm = bucket.Instant(5 * time.Millisecond / time.Microsecond)
	// maxLeaseTerm is what fits into a token bucket's line, and longer than hits should be out of sight.
	maxLeaseTerm = bucket.Instant(500 * time.Millisecond / time.Microsecond)
	// tokenLeaseDivisor: a token bucket lends for a twentieth of its window at most, because what it
	// refills in that time may count as spent.
	tokenLeaseDivisor = 20
)

// Lease spends up to `hits` hits on every want, for another member to hand out within the term. The
// member returns once what it did not hand out, by ReturnLoan with out.Receipt. Then exactly what
// was handed out stays spent; of a token bucket, at most what it refills during the term more. What
// does not come back stays spent.
//
// The term is at most `most` and 500 ms, and at least 5 ms. It ends within the slot or window that
// the hits are charged to.
//
// If nothing can be lent, granted is 0 and nothing is spent. That is so if
//   - nothing is left, or a denied check waits for hits that are on loan (loans.go);
//   - a want is a shadow, counts denied attempts or no hits, locks callers out, or has a COUNT
//     below LeaseMinCount;
//   - a line stores the time of each hit, or the partition has several histories;
//   - the clock is behind the slot or window that the line has seen, or the term would be too short.
//
// out says how the limits stand afterwards; Allowed is true. During the term, a wait that callers
// are told may be too short by the rest of the term. Errors are those of Take.
func (p *Partition) Lease(now bucket.Instant, reqs []LimitRequest, hits uint32, most time.Duration, out *bucket.Outcome) (granted uint32, term time.Duration, err error) {
	if err := p.lockToDecide(reqs); err != nil {
		return 0, 0, err
	}
	defer p.mu.Unlock()
	now = clamp(now)
	ts := p.evaluations(len(reqs))
	for i := range reqs {
		p.evaluate(now, &reqs[i], 0, &ts[i])
	}
	*out = bucket.Outcome{Each: out.Each, By: -1, Allowed: true}
	n, d := p.leasable(now, reqs, ts, uint64(hits), min(bucket.Instant(most/time.Microsecond), maxLeaseTerm))
	for i := range ts {
		ts[i].amount = n
	}
	if n > 0 && p.insertMissing(now, reqs, ts, 0) {
		p.spend(now, now+d, reqs, ts)
		granted, term = uint32(n), time.Duration(d)*time.Microsecond
		out.Receipt = receipt(now+d, p.epoch)
		p.addLease(now, now+d, reqs, n)
	}
	for i := range reqs {
		ts[i].fits = true
	}
	p.report(now, reqs, ts, 0, out)
	return granted, term, nil
}

// leasable returns how many hits can be lent, and for how long.
func (p *Partition) leasable(now bucket.Instant, reqs []LimitRequest, ts []evaluation, n uint64, term bucket.Instant) (uint64, bucket.Instant) {
	if len(p.others) > 0 {
		return 0, 0
	}
	for i := range reqs {
		w := &reqs[i]
		if w.Shadow || w.CountDenied || w.Limit.Unit != bucket.Hits || w.Limit.LocksOut() || w.Limit.Count < LeaseMinCount || p.leasingPaused(now, w.ID) {
			return 0, 0
		}
		term = min(term, ts[i].longestTerm(now, w))
	}
	for i := range reqs {
		if reqs[i].Limit.Algorithm == bucket.TokenBucket {
			term = (now+term)>>leaseStep<<leaseStep - now // the end is a whole step, as the line notes it
			break
		}
	}
	if term < minLeaseTerm {
		return 0, 0
	}
	for i := range reqs {
		w, t := &reqs[i], &ts[i]
		used := t.used
		if w.Limit.Algorithm == bucket.TokenBucket {
			whole, frac := refillIn(term, w.Limit.Count, w.ID.Window().Micros())
			if frac > 0 {
				whole++
			}
			used = max(used, whole)
		}
		n = min(n, subSat(uint64(w.Limit.Most()), used))
	}
	return n, term
}

// longestTerm returns for how long hits of the want may be lent: until the last microsecond of
// their slot or window.
func (t *evaluation) longestTerm(now bucket.Instant, w *LimitRequest) bucket.Instant {
	l := t.own
	switch w.Limit.Algorithm {
	case bucket.TokenBucket:
		return w.ID.Window().Micros() / tokenLeaseDivisor
	case bucket.FixedWindow, bucket.FirstHitWindow:
		if l == nil {
			l = &entry{id: w.ID}
		}
		if end := l.fixedEnd(); now < end {
			if now < l.fixedStart() && now < l.fixedEarliest(w) {
				return 0
			}
			return end - 1 - now
		}
		return l.fixedNextEnd(now, w) - 1 - now
	}
	// The grid that a new line will have.
	if l == nil || now >= l.expiry() {
		g := layoutOf(kindFor(&w.Limit), uint64(w.ID.Window().Micros()), 0)
		return g.start(g.slot(now)+1) - 1 - now
	}
	if !t.slots.valid || now < t.slots.layout.start(t.slots.current) {
		return 0
	}
	return t.slots.layout.start(t.slots.current+1) - 1 - now
}

// spendLeased spends the tally's amount, to be handed out until end.
func (t *evaluation) spendLeased(now, end bucket.Instant, w *LimitRequest) {
	switch {
	case w.Limit.Algorithm == bucket.TokenBucket:
		t.own.tokenLease(now, end, &w.Limit, t.amount)
		t.used = t.own.used(now, w.Limit.Count) - t.amount // what refills during the loan may count as used too
	case w.Limit.Algorithm != bucket.SlidingWindow:
		t.own.spend(now, w, t.amount)
	case t.slots.valid: // not line.spend: at `end` the line may have expired, but it counts until then
		t.own.slotsAdd(&t.slots, end, t.amount)
	default:
		t.own.spend(end, w, t.amount)
	}
}
