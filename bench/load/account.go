package load

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

type Reply uint8

const (
	// Failed: no answer, or `unavailable`, or `full`: nobody has decided. It counts as neither
	// admitted nor denied.
	Failed Reply = iota
	Denied
	Admitted
)

// An Account has what was asked and what was said for every key. Callers add to it at the same time.
type Account struct {
	terms []Terms // of key k: terms[k % len(terms)]
	keys  []entry
	// finished is what Finish has found: Bulk, Lent, and what limits beside the one that denies
	// have counted wrong.
	finished Verdict
}

type entry struct{ asked, admitted, failed atomic.Uint64 }

// NewAccount returns an empty account of so many keys, of which key k is asked for under terms[k %
// len(terms)].
func NewAccount(keys int, terms []Terms) *Account {
	return &Account{terms: terms, keys: make([]entry, keys)}
}

func (a *Account) termsOf(key uint32) *Terms { return &a.terms[int(key)%len(a.terms)] }

// Add enters the reply to a check of so many hits.
func (a *Account) Add(key uint32, hits uint64, r Reply) {
	e := &a.keys[key]
	e.asked.Add(hits)
	switch r {
	case Admitted:
		e.admitted.Add(hits)
	case Failed:
		e.failed.Add(hits)
	}
}

func (a *Account) Of(key uint32) (asked, admitted uint64) {
	return a.keys[key].asked.Load(), a.keys[key].admitted.Load()
}

// missing is how many hits of the key were denied though they were due.
func (a *Account) missing(key uint32) uint64 {
	e := &a.keys[key]
	due, have := a.termsOf(key).due(e.asked.Load()), e.admitted.Load()+e.failed.Load()
	return due - min(due, have)
}

// A Verdict compares hits admitted with hits due, over all keys.
type Verdict struct {
	Asked    uint64 `json:"asked"`
	Admitted uint64 `json:"admitted"`
	// Due is what one bucket on one machine would have admitted: Σ min(asked, COUNT). A check that
	// failed may have been spent unseen, so where some did, admitted may be less by as many, and
	// not more.
	Due    uint64 `json:"due"`
	Failed uint64 `json:"failed"`
	// Bulk is the part of Admitted, and so of Due, that Finish has spent in few checks of many
	// hits: a thousand million may be one check.
	Bulk  uint64 `json:"bulk"`
	Over  uint64 `json:"over"`  // hits admitted beyond what was due, over the keys that had any
	Under uint64 `json:"under"` // hits denied that were due, what failed aside
	// Lent is the part of Admitted that was denied at first, while another node had it on loan, and
	// admitted when it was asked for again after all loans had come back. It is 0 where no answer
	// came from a lease.
	Lent uint64 `json:"denied_while_lent"`
	// Lost are hits that were lent and neither handed out nor taken back, by the nodes' own
	// account. They stay spent, so Under may be as much.
	Lost uint64 `json:"lost_on_loan"`
	Bad  string `json:"bad,omitempty"`
	// Refill: the server gives hits back evenly through the hour (GCRA), so that Due is a lower
	// bound and Over is counted from what may have come back in the time since the first check.
	Refill bool `json:"refill,omitempty"`
}

// Exact reports whether admitted is what was due, but for what was lost on loan.
func (v Verdict) Exact() bool { return v.Over == 0 && v.Under <= v.Lost }

// wrong enters hits that were counted wrong. The first words stay.
func (v *Verdict) wrong(over, under uint64, format string, args ...any) {
	v.Over += over
	v.Under += under
	if over+under > 0 && v.Bad == "" {
		v.Bad = fmt.Sprintf(format, args...)
	}
}

// Verdict compares. It is for when no check is under way. The account has been open for so long;
// refills says that the server gives back hits of every limit evenly through the hour, whatever its
// algorithm.
func (a *Account) Verdict(open time.Duration, refills bool) Verdict {
	v := a.finished
	v.Refill = refills
	for k := range a.keys {
		e, t := &a.keys[k], a.termsOf(uint32(k))
		back := t.back(open)
		if refills {
			back = uint64(float64(t.Count())*open.Hours()) + 1
		}
		asked := e.asked.Load()
		admitted := e.admitted.Load()
		failed := e.failed.Load()
		due := t.due(asked)
		most, least := min(asked, due+back), due-min(due, failed)
		v.Asked += asked
		v.Admitted += admitted
		v.Failed += failed
		v.Due += due
		if admitted > most || admitted < least {
			v.wrong(max(admitted, most)-most, least-min(admitted, least),
				"key %d: %d asked, %d failed, %d admitted of %d due", k, asked, failed, admitted, due)
		}
	}
	return v
}

// Lending is how long after the last check every hit that was lent has come back, and every denial
// that was cached meanwhile is forgotten: a loan lasts up to 200 ms and a denial up to a second.
const Lending = 1500 * time.Millisecond

// Finish brings up to 100 of the keys to their limit, unmeasured, so that in every workload some
// show whether it holds: all that is left has to be admitted, and nothing after. It does nothing
// where the target cannot ask for many hits at once.
func (s *Session) Finish(ctx context.Context) {
	if !s.spends {
		return
	}
	s.settle(ctx)
	for _, k := range s.Workload.sample() {
		t, e := s.Workload.TermsOf(k), &s.Account.keys[k]
		for _, hits := range []uint64{t.due(1<<40) - t.due(e.asked.Load()), uint64(t.Hits)} {
			if ctx.Err() == nil {
				e.asked.Add(hits)
				s.Account.finished.Bulk += s.spend(k, hits)
			}
		}
		s.beside(ctx, k)
	}
}

// settle waits until all loans have come back, and then asks once more for what was denied though
// it was due: now it has to be admitted. Hits on loan to a node are spent, and another node denies
// what they would have allowed. Where nothing was lent nothing excuses that, and nothing is asked
// again.
func (s *Session) settle(ctx context.Context) {
	if lent := s.seen[viaLease]+s.seen[viaDeniedCache] > 0 || (s.Lends && s.seen == (Shares{})); !lent {
		return
	}
	Sleep(ctx, Lending)
	for k := range s.Account.keys {
		if n := s.Account.missing(uint32(k)); n > 0 && ctx.Err() == nil {
			s.Account.finished.Lent += s.spend(uint32(k), n)
		}
	}
}

// spend asks for hits that are in the account already. It returns how many were admitted.
func (s *Session) spend(key uint32, hits uint64) uint64 {
	admitted, failed := s.take(key, s.Workload.TermsOf(key), hits)
	s.Account.keys[key].admitted.Add(admitted)
	s.Account.keys[key].failed.Add(failed)
	return admitted
}

// take asks for so many hits of a key in one check, and, where there are less, for as many of them
// as there are: by halves. It returns how many were admitted, and how many may have been.
func (s *Session) take(key uint32, t *Terms, hits uint64) (admitted, failed uint64) {
	var reply [1]Reply
	for step := hits; step > 0 && hits > 0; {
		step = min(step, hits)
		// then it is Failed
		_ = s.callers[0].Ask([]uint32{key}, &Terms{Limits: t.Limits, Hits: uint32(step), limits: t.limits}, reply[:], new(Shares))
		switch reply[0] {
		case Admitted:
			admitted += step
			hits -= step
		case Denied:
			step = step / 2 / uint64(t.Hits) * uint64(t.Hits)
		default:
			return admitted, hits
		}
	}
	return admitted, 0
}

// beside looks at the limits beside the one that denies: all or nothing, so each has counted what
// was admitted and not a hit of what was denied. Exactly what is left of it must be admitted, and
// nothing after. Hits of the key that are missing already are missing here too, and not counted
// again.
func (s *Session) beside(ctx context.Context, k uint32) {
	t, e := s.Workload.TermsOf(k), &s.Account.keys[k]
	for i, l := range t.limits[1:] {
		alone, left := newTerms(1, t.Limits[1+i]), uint64(l.Count)-e.admitted.Load()
		admitted, failed := s.take(k, &alone, left)
		if failed+e.failed.Load() > 0 || ctx.Err() != nil {
			return // nobody knows whether that was spent
		}
		more, _ := s.take(k, &alone, 1)
		under := left - min(left, admitted+s.Account.missing(k))
		s.Account.finished.wrong(more, under,
			"key %d: %d hits were admitted under %v, and then %d of %d under %s alone", k, e.admitted.Load(), t.Limits, admitted+more, left, l)
	}
}
