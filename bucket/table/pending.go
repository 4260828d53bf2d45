package table

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// Hits on loan count as spent (lend.go), but what the borrower does not hand out comes back when
// the loan ends. Reserved hits count as spent, too (settle.go), but what the job does not use comes
// back when it is settled. A check that is denied because of them may pass then. So a partition
// remembers both while they are out, and tells a denied caller to come back when they may be back,
// if that is sooner.
//
// How much will come back is not known, so the caller may be denied again. Until the moment that it
// was told, nothing more is lent from the line. Otherwise the hits that it waits for would leave
// again before it comes.
//
// Only the told wait depends on this. Whether a check is allowed depends on what is spent.

// LeaseReturnTime is how long after the end of a loan the rest of it is usually back. The borrower
// finds it with its next tick and sends it.
const LeaseReturnTime = 25 * time.Millisecond

const (
	leaseReturn = bucket.Instant(LeaseReturnTime / time.Microsecond)
	// leaseGracePeriod is how long after its end a loan is still expected. Later, all of it was
	// handed out or the rest is lost.
	leaseGracePeriod = bucket.Instant(400 * time.Millisecond / time.Microsecond)
	// maxPending bounds what a partition remembers of each kind. Beyond it the oldest are forgotten,
	// and callers are told longer waits.
	maxPending = 1024
)

// A pendingHits is what one loan took from one line.
type pendingHits struct {
	id   ID
	hits uint64
	ends bucket.Instant
}

// pendingRefunds are the loans of a partition.
type pendingRefunds struct {
	leased   []pendingHits // those that may still come back, oldest first
	reserved []pendingHits // by jobs that are not settled, oldest first; `ends` is when they were reserved
	paused   []pendingHits // lines from which nothing is lent until `ends`, because a denied check waits for them
}

// ensurePending returns the partition's pendingRefunds, and allocates them on first use.
func (p *Partition) ensurePending() *pendingRefunds {
	if p.pending == nil {
		p.pending = new(pendingRefunds)
	}
	return p.pending
}

func (item *pendingHits) overdue(now bucket.Instant) bool { return now >= item.ends+leaseGracePeriod }

// stillCounts reports whether the lent hits still count on their line. Those that no longer do will
// not come back.
func (item *pendingHits) stillCounts(now bucket.Instant, on *entry) bool {
	switch {
	case on == nil:
		return false
	case on.kind() == fixed:
		return item.ends >= on.fixedStart()
	case on.kind() == token:
		return item.ends >= on.notFullSince()
	}
	return now < item.ends+on.span()
}

// addLease remembers that n hits of every want are lent until end.
func (r *pendingRefunds) addLease(now, end bucket.Instant, reqs []LimitRequest, n uint64) {
	r.leased = slices.DeleteFunc(r.leased, func(item pendingHits) bool { return item.overdue(now) })
	if more := len(r.leased) + len(reqs) - maxPending; more > 0 {
		r.leased = slices.Delete(r.leased, 0, more)
	}
	for i := range reqs {
		if !isDuplicate(reqs, i) {
			r.leased = append(r.leased, pendingHits{reqs[i].ID, n, end})
		}
	}
}

// removeLease forgets the loan that ended at `end`, because its rest came back.
func (r *pendingRefunds) removeLease(end bucket.Instant, reqs []LimitRequest, unused uint64) {
	if r == nil {
		return
	}
	for i := range reqs {
		r.leased = withoutPending(r.leased, reqs[i].ID, end, unused)
	}
}

// withoutPending removes a loan of a line. Two of them may end at the same instant, that of their
// slot. Either will do if it was large enough.
func withoutPending(all []pendingHits, of ID, end bucket.Instant, hits uint64) []pendingHits {
	if k := slices.IndexFunc(all, func(item pendingHits) bool { return item.id == of && item.ends == end && item.hits >= hits }); k >= 0 {
		return slices.Delete(all, k, k+1)
	}
	return all
}

// addReserved remembers that a job has reserved hits of a line.
func (r *pendingRefunds) addReserved(now bucket.Instant, of ID, hits uint64) {
	if len(r.reserved) == maxPending {
		// a quarter at once, as each deletion moves the rest
		r.reserved = slices.Delete(r.reserved, 0, maxPending/4)
	}
	r.reserved = append(r.reserved, pendingHits{of, hits, now})
}

// removeReserved forgets hits that were reserved at an instant, because their job is settled.
func (r *pendingRefunds) removeReserved(at bucket.Instant, of ID, hits uint64) {
	if r != nil {
		r.reserved = withoutPending(r.reserved, of, at, hits)
	}
}

// shortenWaits shortens Retry and Reset of a limit that denies or has nothing left, to the time at
// which its loans may be back. n hits were asked for.
func (r *pendingRefunds) shortenWaits(now bucket.Instant, req *LimitRequest, ev *evaluation, n uint64, s *bucket.State) {
	capacity := uint64(req.Limit.Most())
	if s.Retry > 0 {
		at := r.waitWithRefunds(now, req, ev, ev.used+n-capacity, s.Retry)
		if at < s.Retry {
			r.pauseLeasing(now, req.ID, now.Add(at))
		}
		s.Retry = at
	}
	if ev.used >= capacity {
		s.Reset = r.waitWithRefunds(now, req, ev, ev.used-capacity+1, s.Reset)
	}
	if s.Retry > 0 {
		s.Reset = min(s.Reset, s.Retry) // once n hits fit, more is left than now
	}
}

// waitWithRefunds returns how long it takes until `need` of the used hits no longer count, if all
// that is lent or reserved comes back. Without such hits it takes `alone`.
//
// Which loan brings back how much is not known, so the wait is until the last one is back. A job
// may end at any moment.
func (r *pendingRefunds) waitWithRefunds(now bucket.Instant, req *LimitRequest, ev *evaluation, need uint64, alone time.Duration) time.Duration {
	var back uint64
	var ends bucket.Instant
	var wait time.Duration
	for i := range r.leased {
		if item := &r.leased[i]; item.id == req.ID && !item.overdue(now) && item.stillCounts(now, ev.own) {
			back, ends = back+item.hits, max(ends, item.ends)
		}
	}
	if back > 0 {
		// A loan that is late is given as much time again as it is late already.
		wait = max(ends+leaseReturn, now+now-ends).Sub(now)
	}
	for i := range r.reserved {
		if item := &r.reserved[i]; item.id == req.ID && now < item.ends+ticketWindow.Micros() && item.stillCounts(now, ev.own) {
			back, wait = back+item.hits, max(wait, jobRetry)
		}
	}
	if back == 0 {
		return alone
	}
	if back < need {
		wait = max(wait, ev.timeUntil(req, now, need-back))
	}
	return min(wait, alone)
}

// pauseLeasing makes sure that nothing is lent from a line until a moment.
func (r *pendingRefunds) pauseLeasing(now bucket.Instant, id ID, until bucket.Instant) {
	r.paused = slices.DeleteFunc(r.paused, func(item pendingHits) bool { return item.id == id || now >= item.ends })
	if len(r.paused) < maxPending {
		r.paused = append(r.paused, pendingHits{id: id, ends: until})
	}
}

// leasingPaused reports whether a denied check waits for hits of this line that are on loan.
func (r *pendingRefunds) leasingPaused(now bucket.Instant, id ID) bool {
	return r != nil && slices.ContainsFunc(r.paused, func(item pendingHits) bool { return item.id == id && now < item.ends })
}
