package counter

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/saturating"
	"github.com/stint-limiter/stint/bucket/table/internal/slotring"
)

// A sliding window with COUNT above 10 counts its hits in time slots: 40 slots of one byte, 20 of
// two or 10 of four, whichever is the smallest that can count to COUNT.
//
// The n slots form a ring (package slotring). Each lasts window/(n−1), rounded up, and a hit counts
// for n slots from the start of its own. That is at least the window, so there is no
// over-admission, and at most one slot more. Slots of window/n would be too short: a hit at the end
// of a slot would expire after n−1 slots, and up to twice COUNT could be allowed. No hit counts
// after the entry has expired, so Retry never exceeds the window. Evenly spaced hits expire sooner than their
// slot (slots_spacing.go).
//
// param/128 is the phase: the fraction of a slot by which all slots are shifted. It is 0 in a new
// entry. An imported entry keeps the phase that it had on the other node, rounded up. So k
// transfers make it stricter by k/128 of a slot, not by k slots.

// slotSize is for the kinds that have slots. For attempts it is above FourBytes, which slotring.New
// treats as FourBytes.
func (k Kind) slotSize() slotring.Size { return slotring.Size(k - Slots1) }

// HasSlots reports whether the entry is a sliding window that counts in slots, and not with exact timestamps.
func (e *Entry) HasSlots() bool { return Slots1 <= e.Kind() && e.Kind() <= Slots4 }

func (e *Entry) layout() slotring.Layout {
	_, phase := e.spacing()
	return slotring.New(e.Kind().slotSize(), uint64(e.Span()), phase)
}

// A View is a copy of an entry's counts at one instant, without the expired slots. A check
// computes it once, and uses it to count, to spend and to compute waits.
type View struct {
	layout    slotring.Layout
	spacing   slotring.Spacing
	counts    [5]uint64
	total     uint64 // the sum of the counts
	expired   uint64 // how many hits of the oldest slot have expired by their spacing; the counts include them
	current   uint64 // the number of the slot that the instant is in
	inCurrent uint64 // the count of that slot
	Valid     bool   // false: the view was not made, or the entry has changed since
}

// View fills in v for an entry that has slots. If now is before the last hit, the current slot is that of the last hit.
func (e *Entry) View(v *View, now bucket.Instant) { e.viewAhead(v, now, now) }

// viewAhead is View with the current slot of `at`, which is not before now. Hits expire by their spacing only
// up to now: during a lease, the last hit and `at` are in the future.
func (e *Entry) viewAhead(v *View, now, at bucket.Instant) {
	span := e.Span()
	spacing, phase := e.spacing()
	g := slotring.New(e.Kind().slotSize(), uint64(span), phase)
	last := e.Expiry() - span
	v.layout, v.spacing, v.Valid = g, spacing, true
	v.current = g.Slot(max(at, last))
	g.Counts(spacing, &e.data, &v.counts)
	v.inCurrent, v.expired = 0, 0
	switch {
	case last >= g.Start(v.current):
		v.inCurrent = g.Hits(&v.counts, v.current)
	case last >= g.Start(v.current-1): // a shortcut for the usual case
		g.SetHits(&v.counts, v.current, 0)
	default:
		g.ClearPassed(&v.counts, g.Slot(last), v.current)
	}
	v.total = g.Sum(&v.counts)
	if v.total > v.inCurrent { // otherwise the oldest slot may hold hits of an earlier round
		v.expired = g.Expired(spacing, &e.data, v.oldest(), now)
	}
}

// oldest returns the number of the slot that expires next.
func (v *View) oldest() uint64 { return v.current - (v.layout.SlotCount() - 1) }

// Used returns how many hits count at the instant of the view.
func (v *View) Used() uint64 { return v.total - v.expired }

// usedIn is Used for one slot.
func (v *View) usedIn(s uint64) uint64 {
	if s == v.oldest() {
		return v.layout.Hits(&v.counts, s) - v.expired
	}
	return v.layout.Hits(&v.counts, s)
}

// WaitInView is WaitUntil at the instant of the entry's view.
func (e *Entry) WaitInView(v *View, need uint64) bucket.Instant {
	s, k, ok := v.current, need-1, need <= v.total
	if v.total > v.inCurrent { // otherwise Find would scan the whole ring
		s, k, ok = v.layout.Find(&v.counts, v.current, v.expired+need)
	}
	if !ok {
		return e.Expiry()
	}
	return min(v.layout.HitLeavesAt(v.spacing, &e.data, s, k), e.Expiry())
}

func (e *Entry) slotsUsed(now bucket.Instant) uint64 {
	var v View
	e.View(&v, now)
	return v.Used()
}

func (e *Entry) slotsWait(now bucket.Instant, need uint64) bucket.Instant {
	var v View
	e.View(&v, now)
	return e.WaitInView(&v, need)
}

func (e *Entry) slotsSpend(now bucket.Instant, count uint32, hits uint64) {
	var v View
	e.View(&v, now)
	e.SpendInView(&v, now, count, hits)
}

// CountAttempts adds denied attempts to an entry of the kind Attempts.
func (e *Entry) CountAttempts(now bucket.Instant, n uint64) {
	if now >= e.Expiry() {
		e.Clear(Attempts)
	}
	e.slotsSpend(now, 0, n) // without a COUNT, it gets no spacing
}

// SpendInView spends hits as of an instant in the current slot, and keeps the entry's view up to date. count is
// the limit's COUNT.
func (e *Entry) SpendInView(v *View, at bucket.Instant, count uint32, hits uint64) {
	span := e.Span()
	at = max(at, e.Expiry()-span)
	e.SetExpiry(at + span)
	beginsSlot := v.inCurrent == 0
	if beginsSlot {
		v.layout.SetCounts(v.spacing, &e.data, &v.counts)
	}
	n := saturating.Add(v.inCurrent, hits)
	overflows := v.spacing.IsSet() && !v.spacing.Fits(n)
	if overflows || (beginsSlot && !v.layout.Suits(v.spacing, uint64(span), uint64(count), &v.counts, n)) {
		e.adjustSpacing(v, count, n)
	}
	for n > v.layout.MaxHits() && !v.layout.IsWidest() {
		// The slot overflows: COUNT was raised on the live entry, or generations were compacted.
		e.convert(max(e.Kind()+1, slidingKind(n)), 0)
		e.View(v, at)
		n = saturating.Add(v.inCurrent, hits)
	}
	added := min(n, v.layout.MaxHits()) - v.inCurrent
	v.layout.Add(v.spacing, &e.data, &v.counts, v.current, added, at)
	v.total += added
	v.inCurrent += added
}

// slotsRefund keeps expired slots: if the clock jumps backward, they count again.
func (e *Entry) slotsRefund(now, at bucket.Instant, hits uint64) bool {
	var v View
	e.View(&v, now)
	g, span := v.layout, e.Span()
	last := e.Expiry() - span
	now = max(now, last)
	first, end := v.oldest(), g.Slot(last)
	take := func(s uint64) {
		if s == first {
			e.dropExpired(&v)
		}
		d := min(g.Hits(&v.counts, s), hits)
		g.Remove(v.spacing, &e.data, &v.counts, s, d)
		hits -= d
	}
	if isKnown(at) {
		s := g.Slot(at)
		if at+span <= now || s < first || at > last {
			return true // the hits have expired, or the entry has been reset since
		}
		for i := s; i <= min(s+1, end); i++ { // convert may have moved the hits to s+1
			take(i)
		}
	}
	for s := first; hits > 0 && s <= end; s++ {
		take(s)
	}
	var left [5]uint64
	g.Counts(v.spacing, &e.data, &left)
	for s := end; s > end-g.SlotCount(); s-- {
		if g.Hits(&left, s) > 0 {
			// The hits that are left were spent before their slot ended.
			e.SetExpiry(min(last, g.Start(s+1)-1) + span)
			return true
		}
	}
	return false
}
