package lease

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

const (
	// Term is how long a loan (a lease) lives at most, including the return of what is left. It is
	// a hundred round trips long. No denied caller waits longer for hits that are on loan.
	Term = 200 * time.Millisecond
	// A loan is renewed when less than one part in renewShare of its hits or of its time is left.
	renewShare = 4
	// askTimeout is how long a check that asks for a loan may be on its way before another one
	// asks. It is longer than a round trip, and shorter than a loan, as the answer may be lost.
	askTimeout = 50 * time.Millisecond
	// refusedTime is how long no check asks for a loan after the holder refused one. The holder is
	// near the limit then, or does not lend from this one.
	refusedTime = 50 * time.Millisecond
)

// A loan is a number of hits that the holder has spent for this node.
type loan struct {
	left, granted   uint32         // left <= granted; both are 0 if there is no loan
	heardAt         bucket.Instant // when the answer with the loan came
	renewFrom, ends bucket.Instant // from renewFrom on, a check fetches the next loan; at ends it is over
	from            HoldID
	receipt         bucket.Receipt // for returning what is left
	outcome         bucket.Outcome // the answer to the check that brought the loan
}

// tellAgain gives an answer that the holder has given a while ago: `used` more hits were spent
// since, and `passed` is the time.
func tellAgain(heard *bucket.Outcome, used uint32, passed time.Duration, out *bucket.Outcome) {
	each := out.Each
	*out = *heard
	out.Each = each
	age(&out.State, used, passed)
	if len(each) == len(heard.Each) {
		for i := range each {
			each[i] = heard.Each[i]
			age(&each[i], used, passed)
		}
	}
}

// age brings a state up to date: `used` more hits were spent, and `passed` is the time since it was
// heard. The holder made it a little earlier, so no wait comes out too short.
func age(s *bucket.State, used uint32, passed time.Duration) {
	s.Remaining -= min(s.Remaining, used)
	s.Current += uint64(used)
	if s.Reset > 0 {
		s.Reset = max(s.Reset-max(passed, 0), time.Microsecond)
	}
	if s.Retry > 0 {
		s.Retry = max(s.Retry-max(passed, 0), time.Microsecond)
	}
}

// AddLoanLeft adds the hits that this node still has on loan to the Remaining that the holder has
// just told. The holder counts them as spent. So `remaining` counts down evenly for a caller that
// stays with one node, whether a loan or the holder answers.
func (c *Cache) AddLoanLeft(now bucket.Instant, wants []table.LimitRequest, out *bucket.Outcome) {
	s, e := c.lockKnown(wants)
	if e == nil {
		return
	}
	defer s.mu.Unlock()
	if now >= e.loan.ends {
		return
	}
	addBack(&out.State, e.loan.left)
	for i := range out.Each {
		addBack(&out.Each[i], e.loan.left)
	}
}

// addBack makes a state count some spent hits as not spent.
func addBack(s *bucket.State, hits uint32) {
	hits = uint32(min(uint64(hits), s.Current))
	s.Remaining += min(hits, s.Limit-min(s.Remaining, s.Limit))
	s.Current -= uint64(hits)
}

// A Grant is a loan as the holder made it.
type Grant struct {
	Hits    uint32
	Term    time.Duration
	Receipt bucket.Receipt
	From    HoldID
}

// An AskStart is taken before a request is sent to the holder. Its answer counts from then on, and
// is ignored if the cache was dropped since. That matters after the process was suspended: its
// clock may have stood still too, so a loan from before would look young.
type AskStart struct {
	at        bucket.Instant // not after the request was sent
	dropCount uint32
}

// AskStart must be called before the request is sent.
func (c *Cache) AskStart(now bucket.Instant) AskStart { return AskStart{now, c.dropCount.Load()} }

// AddLoan stores a loan. It came at now, with the answer `out` to a check of this shape. Its term
// counts from asked. What is left of the entry's earlier loan will be returned.
func (c *Cache) AddLoan(asked AskStart, now bucket.Instant, wants []table.LimitRequest, g Grant, out *bucket.Outcome) {
	c.stats.loans.Add(1)
	c.stats.granted.Add(uint64(g.Hits))
	ends := asked.at.Add(min(g.Term, Term))
	if now >= ends || !canBorrow(wants) || c.closed.Load() {
		c.keepUnused(Unused{Hits: g.Hits, Receipt: g.Receipt, From: g.From, wants: slices.Clone(wants)})
		return
	}
	s, e := c.lockEntry(now, wants)
	defer s.mu.Unlock()
	c.endLoan(e)
	// Drop and Close first set their mark and then lock one set after the other. So either the mark
	// is seen here, or they find the loan.
	if c.dropCount.Load() != asked.dropCount {
		c.stats.lost.Add(uint64(g.Hits))
		return
	}
	if c.closed.Load() {
		c.keepUnused(Unused{Hits: g.Hits, Receipt: g.Receipt, From: g.From, wants: slices.Clone(wants)})
		return
	}
	each := append(e.loan.outcome.Each[:0], out.Each...)
	e.loan = loan{left: g.Hits, granted: g.Hits, heardAt: now, ends: ends, renewFrom: ends.Add(-min(g.Term, Term) / renewShare), from: g.From, receipt: g.Receipt, outcome: *out}
	e.loan.outcome.Each = each
	e.loan.outcome.Receipt = g.Receipt
	e.loan.outcome.Retry = 0
	e.demand.askingUntil, e.demand.quietUntil = 0, 0
	if e.denial.hits <= g.Hits {
		// The holder lent so many hits, so it would no longer deny them.
		e.denial.hits = 0
	}
	c.stats.live.Add(1)
}

// NoLoanCame notes that the holder answered a request for a loan without one. It does nothing if
// another answer has brought a loan meanwhile.
func (c *Cache) NoLoanCame(now bucket.Instant, wants []table.LimitRequest) {
	s, e := c.lockKnown(wants)
	if e == nil {
		return
	}
	defer s.mu.Unlock()
	if e.demand.askingUntil != 0 {
		e.demand.askingUntil = 0
		if e.loan.left == 0 || now >= e.loan.ends {
			e.demand.quietUntil = now.Add(refusedTime)
		}
	}
}

// endLoan ends an entry's loan, if there is one. What is left of it will be returned. The set must
// be locked.
func (c *Cache) endLoan(e *entry) {
	l := &e.loan
	if l.granted == 0 {
		return
	}
	if l.left > 0 {
		c.keepUnused(Unused{Hits: l.left, Receipt: l.receipt, From: l.from, wants: slices.Clone(e.wants)})
	}
	l.left, l.granted = 0, 0
	c.stats.live.Add(-1)
}

// Sweep ends the loans whose time is over. It reports whether there is anything to return.
func (c *Cache) Sweep(now bucket.Instant) bool {
	if c.stats.live.Load() > 0 {
		c.eachEntry(func(e *entry) {
			if now >= e.loan.ends {
				c.endLoan(e)
			}
		})
	}
	c.unusedMu.Lock()
	defer c.unusedMu.Unlock()
	return len(c.unused) > 0
}

// Close ends all loans, and accepts no more. What is left of them, and of those that still come,
// will be returned.
func (c *Cache) Close() {
	c.closed.Store(true)
	c.eachEntry(c.endLoan)
}

// Drop forgets everything, and returns nothing: hits on loan stay spent. It is for a node that was
// suspended or that misses members, because it does not know what has happened meanwhile.
func (c *Cache) Drop() {
	c.dropCount.Add(1)
	c.eachEntry(func(e *entry) {
		c.CountLost(e.loan.left)
		e.loan.left = 0
		c.endLoan(e)
		e.denial.hits = 0
		e.demand = demand{}
	})
	for _, r := range c.TakeUnused(nil) {
		c.CountLost(r.Hits)
	}
}
