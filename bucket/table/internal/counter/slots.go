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
// after the entry has expired, so Retry never exceeds the window.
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
	return slotring.New(e.Kind().slotSize(), uint64(e.Span()), e.param())
}

// A View is a copy of an entry's slots at one instant, without the expired hits. A check
// computes it once, and uses it to count, to spend and to compute waits.
type View struct {
	layout  slotring.Layout
	data    [5]uint64
	current uint64 // the number of the slot that the instant is in
	Valid   bool   // false: the view was not made, or the entry has changed since
}

// View fills in v for an entry that has slots. If now is before the last hit, the view is of the last hit's instant.
func (e *Entry) View(v *View, now bucket.Instant) {
	v.layout = e.layout()
	v.Valid = true
	v.data = e.data
	last := e.Expiry() - e.Span()
	if now <= last {
		v.current = v.layout.Slot(last)
		return
	}
	v.current = v.layout.Slot(now)
	if last >= v.layout.Start(v.current) {
		return
	}
	v.layout.ClearPassed(&v.data, v.layout.Slot(last), v.current)
}

// Used returns how many hits count at the instant of the view.
func (v *View) Used() uint64 { return v.layout.Sum(&v.data) }

// Wait is Entry.WaitUntil at the instant of the view.
func (v *View) Wait(need uint64, expiry bucket.Instant) bucket.Instant {
	return v.layout.Wait(&v.data, v.current, need, expiry)
}

func (e *Entry) slotsUsed(now bucket.Instant) uint64 {
	var v View
	e.View(&v, now)
	return v.Used()
}

func (e *Entry) slotsWait(now bucket.Instant, need uint64) bucket.Instant {
	var v View
	e.View(&v, now)
	return v.Wait(need, e.Expiry())
}

func (e *Entry) slotsSpend(now bucket.Instant, hits uint64) {
	var v View
	e.View(&v, now)
	e.SpendInView(&v, now, hits)
}

// CountAttempts adds denied attempts to an entry of the kind Attempts.
func (e *Entry) CountAttempts(now bucket.Instant, n uint64) {
	if now >= e.Expiry() {
		e.Clear(Attempts)
	}
	e.slotsSpend(now, n)
}

// SpendInView spends hits on the entry, and keeps its view up to date.
func (e *Entry) SpendInView(v *View, now bucket.Instant, hits uint64) {
	span := e.Span()
	now = max(now, e.Expiry()-span)
	e.SetExpiry(now + span)
	for {
		n := saturating.Add(v.layout.Hits(&v.data, v.current), hits)
		if n > v.layout.MaxHits() {
			if !v.layout.IsWidest() {
				// The slot overflows: COUNT was raised on the live entry, or generations were
				// compacted.
				e.data = v.data
				e.convert(max(e.Kind()+1, slidingKind(n)), 0)
				e.View(v, now)
				continue
			}
			n = v.layout.MaxHits()
		}
		v.layout.SetHits(&v.data, v.current, n)
		e.data = v.data
		return
	}
}

// slotsRefund keeps expired hits: if the clock jumps backward, they count again.
func (e *Entry) slotsRefund(now, at bucket.Instant, hits uint64) bool {
	g := e.layout()
	span := e.Span()
	last := e.Expiry() - span
	now = max(now, last)
	first, end := g.Slot(now)-(g.SlotCount()-1), g.Slot(last)
	take := func(s uint64) {
		v := g.Hits(&e.data, s)
		d := min(v, hits)
		g.SetHits(&e.data, s, v-d)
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
	for s := end; s > end-g.SlotCount(); s-- {
		if g.Hits(&e.data, s) > 0 {
			// The hits that are left were spent before their slot ended.
			e.SetExpiry(min(last, g.Start(s+1)-1) + span)
			return true
		}
	}
	return false
}
