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

// LoanReturnTime is how long after the end of a loan the rest of it is usually back. The borrower
// finds it with its next tick and sends it.
const LoanReturnTime = 25 * time.Millisecond

const (
	loanReturn = bucket.Instant(LoanReturnTime / time.Microsecond)
	// forgetLoanAfter is how long after its end a loan is still expected. Later, all of it was
	// handed out or the rest is lost.
	forgetLoanAfter = bucket.Instant(400 * time.Millisecond / time.Microsecond)
	// maxLoans bounds what a partition remembers of each kind. Beyond it the oldest are forgotten,
	// and callers are told longer waits.
	maxLoans = 1024
)

// A lineLoan is what one loan took from one line.
type lineLoan struct {
	id   ID
	hits uint64
	ends bucket.Instant
}

// loans are the loans of a partition.
type loans struct {
	outstanding []lineLoan // those that may still come back, oldest first
	reserved    []lineLoan // by jobs that are not settled, oldest first; `ends` is when they were reserved
	paused      []lineLoan // lines from which nothing is lent until `ends`, because a denied check waits for them
}

func (l *lineLoan) forgotten(now bucket.Instant) bool { return now >= l.ends+forgetLoanAfter }

// stillCounts reports whether the lent hits still count on their line. Those that no longer do will
// not come back.
func (l *lineLoan) stillCounts(now bucket.Instant, on *entry) bool {
	switch {
	case on == nil:
		return false
	case on.kind() == fixed:
		return l.ends >= on.fixedStart()
	case on.kind() == token:
		return l.ends >= on.notFullSince()
	}
	return now < l.ends+on.span()
}

// addLoan remembers that n hits of every want are lent until end.
func (p *Partition) addLoan(now, end bucket.Instant, reqs []LimitRequest, n uint64) {
	if p.loans == nil {
		p.loans = new(loans)
	}
	ls := p.loans
	ls.outstanding = slices.DeleteFunc(ls.outstanding, func(l lineLoan) bool { return l.forgotten(now) })
	if more := len(ls.outstanding) + len(reqs) - maxLoans; more > 0 {
		ls.outstanding = slices.Delete(ls.outstanding, 0, more)
	}
	for i := range reqs {
		if !isDuplicate(reqs, i) {
			ls.outstanding = append(ls.outstanding, lineLoan{reqs[i].ID, n, end})
		}
	}
}

// removeLoan forgets the loan that ended at `end`, because its rest came back.
func (p *Partition) removeLoan(end bucket.Instant, reqs []LimitRequest, unused uint64) {
	if p.loans == nil {
		return
	}
	for i := range reqs {
		p.loans.outstanding = withoutLoan(p.loans.outstanding, reqs[i].ID, end, unused)
	}
}

// withoutLoan removes a loan of a line. Two of them may end at the same instant, that of their
// slot. Either will do if it was large enough.
func withoutLoan(all []lineLoan, of ID, end bucket.Instant, hits uint64) []lineLoan {
	if k := slices.IndexFunc(all, func(l lineLoan) bool { return l.id == of && l.ends == end && l.hits >= hits }); k >= 0 {
		return slices.Delete(all, k, k+1)
	}
	return all
}

// addReserved remembers that a job has reserved hits of a line.
func (p *Partition) addReserved(now bucket.Instant, of ID, hits uint64) {
	if hits == 0 {
		return
	}
	if p.loans == nil {
		p.loans = new(loans)
	}
	ls := p.loans
	if len(ls.reserved) == maxLoans {
		// a quarter at once, as each deletion moves the rest
		ls.reserved = slices.Delete(ls.reserved, 0, maxLoans/4)
	}
	ls.reserved = append(ls.reserved, lineLoan{of, hits, now})
}

// removeReserved forgets hits that were reserved at an instant, because their job is settled.
func (p *Partition) removeReserved(at bucket.Instant, of ID, hits uint64) {
	if p.loans != nil {
		p.loans.reserved = withoutLoan(p.loans.reserved, of, at, hits)
	}
}

// shortenWaits shortens Retry and Reset of a limit that denies or has nothing left, to the time at
// which its loans may be back. n hits were asked for.
func (p *Partition) shortenWaits(now bucket.Instant, w *LimitRequest, t *tally, n uint64, s *bucket.State) {
	most := uint64(w.Limit.Most())
	if s.Retry > 0 {
		at := p.waitWithLoans(now, w, t, t.used+n-most, s.Retry)
		if at < s.Retry {
			p.pauseLending(now, w.ID, now.Add(at))
		}
		s.Retry = at
	}
	if t.used >= most {
		s.Reset = p.waitWithLoans(now, w, t, t.used-most+1, s.Reset)
	}
	if s.Retry > 0 {
		s.Reset = min(s.Reset, s.Retry) // once n hits fit, more is left than now
	}
}

// waitWithLoans returns how long it takes until `need` of the used hits no longer count, if all
// that is lent or reserved comes back. Without such hits it takes `alone`.
//
// Which loan brings back how much is not known, so the wait is until the last one is back. A job
// may end at any moment.
func (p *Partition) waitWithLoans(now bucket.Instant, w *LimitRequest, t *tally, need uint64, alone time.Duration) time.Duration {
	var back uint64
	var ends bucket.Instant
	var wait time.Duration
	for i := range p.loans.outstanding {
		if l := &p.loans.outstanding[i]; l.id == w.ID && !l.forgotten(now) && l.stillCounts(now, t.own) {
			back, ends = back+l.hits, max(ends, l.ends)
		}
	}
	if back > 0 {
		// A loan that is late is given as much time again as it is late already.
		wait = max(ends+loanReturn, now+now-ends).Sub(now)
	}
	for i := range p.loans.reserved {
		if l := &p.loans.reserved[i]; l.id == w.ID && now < l.ends+ticketWindow.Micros() && l.stillCounts(now, t.own) {
			back, wait = back+l.hits, max(wait, jobRetry)
		}
	}
	if back == 0 {
		return alone
	}
	if back < need {
		wait = max(wait, t.timeUntil(w, now, need-back))
	}
	return min(wait, alone)
}

// pauseLending makes sure that nothing is lent from a line until a moment.
func (p *Partition) pauseLending(now bucket.Instant, id ID, until bucket.Instant) {
	ls := p.loans
	ls.paused = slices.DeleteFunc(ls.paused, func(l lineLoan) bool { return l.id == id || now >= l.ends })
	if len(ls.paused) < maxLoans {
		ls.paused = append(ls.paused, lineLoan{id: id, ends: until})
	}
}

// lendingPaused reports whether a denied check waits for hits of this line that are on loan.
func (p *Partition) lendingPaused(now bucket.Instant, id ID) bool {
	return p.loans != nil && slices.ContainsFunc(p.loans.paused, func(l lineLoan) bool { return l.id == id && now < l.ends })
}
