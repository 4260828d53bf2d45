package table

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/slotring"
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
func (p *Partition) Lease(now bucket.Instant, reqs []LimitRequest, hits uint32, capacity time.Duration, out *bucket.Outcome) (granted uint32, term time.Duration, err error) {
	if err := p.lockToDecide(reqs); err != nil {
		return 0, 0, err
	}
	defer p.mu.Unlock()
	now = clamp(now)
	evs := p.evaluations(len(reqs))
	for i := range reqs {
		p.evaluate(now, &reqs[i], 0, &evs[i])
	}
	*out = bucket.Outcome{Each: out.Each, By: -1, Allowed: true}
	n, d := p.leasable(now, reqs, evs, uint64(hits), min(bucket.Instant(capacity/time.Microsecond), maxLeaseTerm))
	for i := range evs {
		evs[i].amount = n
	}
	if n > 0 && p.insertMissing(now, reqs, evs, 0) {
		p.spend(now, now+d, reqs, evs)
		granted, term = uint32(n), time.Duration(d)*time.Microsecond
		out.Receipt = receipt(now+d, p.epoch)
		p.ensurePending().addLease(now, now+d, reqs, n)
	}
	for i := range reqs {
		evs[i].fits = true
	}
	p.report(now, reqs, evs, 0, out)
	return granted, term, nil
}

// leasable returns how many hits can be lent, and for how long.
func (p *Partition) leasable(now bucket.Instant, reqs []LimitRequest, evs []evaluation, n uint64, term bucket.Instant) (uint64, bucket.Instant) {
	if len(p.others) > 0 {
		return 0, 0
	}
	for i := range reqs {
		req := &reqs[i]
		if req.Shadow || req.CountDenied || req.Limit.Unit != bucket.Hits || req.Limit.LocksOut() || req.Limit.Count < LeaseMinCount || p.pending.leasingPaused(now, req.ID) {
			return 0, 0
		}
		term = min(term, evs[i].longestTerm(now, req))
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
		req, ev := &reqs[i], &evs[i]
		used := ev.used
		if req.Limit.Algorithm == bucket.TokenBucket {
			whole, frac := refillIn(term, req.Limit.Count, req.ID.Window().Micros())
			if frac > 0 {
				whole++
			}
			used = max(used, whole)
		}
		n = min(n, subSat(uint64(req.Limit.Most()), used))
	}
	return n, term
}

// longestTerm returns for how long hits of the want may be lent: until the last microsecond of
// their slot or window.
func (ev *evaluation) longestTerm(now bucket.Instant, req *LimitRequest) bucket.Instant {
	e := ev.own
	switch req.Limit.Algorithm {
	case bucket.TokenBucket:
		return req.ID.Window().Micros() / tokenLeaseDivisor
	case bucket.FixedWindow, bucket.FirstHitWindow:
		if e == nil {
			e = &entry{id: req.ID}
		}
		if end := e.fixedEnd(); now < end {
			if now < e.fixedStart() && now < e.fixedEarliest(req) {
				return 0
			}
			return end - 1 - now
		}
		return e.fixedNextEnd(now, req) - 1 - now
	}
	// The grid that a new line will have.
	if e == nil || now >= e.expiry() {
		g := slotring.New(kindFor(&req.Limit).slotSize(), uint64(req.ID.Window().Micros()), 0)
		return g.Start(g.Slot(now)+1) - 1 - now
	}
	if !ev.slots.valid || now < ev.slots.layout.Start(ev.slots.current) {
		return 0
	}
	return ev.slots.layout.Start(ev.slots.current+1) - 1 - now
}

// spendLeased spends the tally's amount, to be handed out until end.
func (ev *evaluation) spendLeased(now, end bucket.Instant, req *LimitRequest) {
	switch {
	case req.Limit.Algorithm == bucket.TokenBucket:
		ev.own.tokenLease(now, end, &req.Limit, ev.amount)
		ev.used = ev.own.used(now, req.Limit.Count) - ev.amount // what refills during the loan may count as used too
	case req.Limit.Algorithm != bucket.SlidingWindow:
		ev.own.spend(now, req, ev.amount)
	case ev.slots.valid: // not line.spend: at `end` the line may have expired, but it counts until then
		ev.own.slotsAdd(&ev.slots, end, ev.amount)
	default:
		ev.own.spend(end, req, ev.amount)
	}
}
