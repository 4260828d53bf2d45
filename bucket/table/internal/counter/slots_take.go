package counter

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/saturating"
	"github.com/stint-limiter/stint/bucket/table/internal/slotring"
)

// A Verdict is the result of TakeInPlace.
type Verdict uint8

const (
	Undecided Verdict = iota // nothing has changed, and the caller must use a View
	Spent
	Denied
)

// TakeInPlace decides a check of n hits, at least one, on an entry with slots, and fills in its state. It
// is the fastest path, because it does not copy the slots. The check is Undecided if more than one slot has
// passed, or if the entry must change its kind. s must be zero.
func (e *Entry) TakeInPlace(now bucket.Instant, count uint32, n uint64, s *bucket.State) Verdict {
	span := e.Span()
	g := slotring.New(e.Kind().slotSize(), uint64(span), e.param())
	m, expiry := &e.data, e.Expiry()
	last := expiry - span
	cur := g.Slot(max(now, last))
	// The last hit is nearly always in the current slot or the previous one. Then the only expired
	// hits are at the current slot's position in the ring.
	var used, inCurrent uint64
	switch {
	case last >= g.Start(cur):
		used, inCurrent = g.Sum(m), g.Hits(m, cur)
	case now < expiry && last >= g.Start(cur-1):
		used = g.Sum(m) - g.Hits(m, cur)
	default:
		return Undecided
	}
	capacity, verdict := uint64(count), Denied
	if used+n <= capacity {
		inCurrent += n
		if inCurrent > g.MaxHits() {
			return Undecided // COUNT was raised
		}
		g.SetHits(m, cur, inCurrent)
		if now > last {
			expiry = min(now+span, MaxExpiry)
			e.SetExpiry(expiry)
		}
		used += n
		verdict = Spent
	}
	s.Limit = count
	s.Remaining = uint32(saturating.Sub(capacity, used))
	s.Current = used
	if used == 0 {
		return verdict
	}
	need := uint64(1)
	if used > capacity {
		need = used - capacity + 1
	}
	at := min(g.LeavesAt(cur), expiry)
	if used != inCurrent { // otherwise all hits are in the current slot, and Wait would scan the whole ring
		at = g.Wait(m, cur, need, expiry)
	}
	s.Reset = ClampWait(at-now, span)
	if verdict == Denied && n <= capacity {
		s.Retry = s.Reset
		if again := used + n - capacity; again != need {
			s.Retry = ClampWait(g.Wait(m, cur, again, expiry)-now, span)
		}
	}
	return verdict
}
