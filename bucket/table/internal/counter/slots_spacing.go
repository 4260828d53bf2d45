package counter

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/slotring"
)

// Slots have a spacing whenever their counts leave room for it. Their hits then expire one by one (package slotring).
//
// The header has no bit left to say so. A spaced entry is therefore tagged as Exact, which is in the same family,
// and has a param that is too high for a number of timestamps:
//
//	2 bits   its kind minus Exact: 1 to 3
//	5 bits   Spacing.CountBits
//
// Its phase and its gap are in the spare bits of the slots.
//
// A Record has only the counts, so every release can read it. Unless the spacing is exported too (slots_spacing_move.go),
// their hits expire with their slots, and the slots that the next holder begins have a spacing again.

const spacedKindShift = 5

// IsSpaced reports whether the entry has slots with a spacing.
func (e *Entry) IsSpaced() bool {
	return Kind(e.header&kindMask) == Exact && e.param()>>spacedKindShift != 0
}

// spacing returns the spacing and the phase of an entry that has slots.
func (e *Entry) spacing() (p slotring.Spacing, phase uint64) {
	if !e.IsSpaced() {
		return slotring.Spacing{}, e.param()
	}
	gap, phase := slotring.ReadSpare(e.Kind().slotSize(), &e.data)
	return slotring.Spacing{Gap: gap, CountBits: e.param() & (1<<spacedKindShift - 1)}, phase
}

// setSpacing converts the slots of an entry whose layout is g.
func (e *Entry) setSpacing(g slotring.Layout, to slotring.Spacing) {
	from, phase := e.spacing()
	g.ChangeSpacing(from, to, &e.data, phase)
	e.tagSpacing(to, phase)
}

// tagSpacing sets the header for slots that have this spacing.
func (e *Entry) tagSpacing(to slotring.Spacing, phase uint64) {
	tag, param := e.Kind(), phase
	if to.IsSet() {
		tag, param = Exact, uint64(tag-Exact)<<spacedKindShift|to.CountBits
	}
	e.header = e.header&^kindMask | uint64(tag)
	e.setParam(param)
}

// ForgetSpacing makes the hits of a sliding window count until their slots expire. It is needed wherever hits
// may stand in for others of which only the slot is known. It changes no other kind of entry.
func (e *Entry) ForgetSpacing() {
	if e.IsSpaced() {
		e.setSpacing(e.layout(), slotring.Spacing{})
	}
}

// withoutSpacing returns a copy of the entry after ForgetSpacing.
func (e *Entry) withoutSpacing() *Entry {
	plain := *e
	plain.ForgetSpacing()
	return &plain
}

// DropExpired removes the hits of the oldest slot that have expired by their spacing. Call it before a change that
// delays their deadlines, such as ForgetSpacing, or they count again.
func (e *Entry) DropExpired(now bucket.Instant) (hasChanged bool) {
	if !e.IsSpaced() {
		return false
	}
	var v View
	e.View(&v, now)
	hasChanged = v.expired > 0
	e.dropExpired(&v)
	return hasChanged
}

func (e *Entry) dropExpired(v *View) {
	if v.expired == 0 {
		return
	}
	v.layout.Remove(v.spacing, &e.data, &v.counts, v.oldest(), v.expired)
	v.total -= v.expired
	v.expired = 0
}

// adjustSpacing gives the entry the most precise spacing for COUNT under which the current slot can have n hits.
func (e *Entry) adjustSpacing(v *View, count uint32, n uint64) {
	to := v.layout.SpacingFor(uint64(e.Span()), uint64(count), &v.counts, n)
	if to == v.spacing {
		return
	}
	if delaysDeadlines := to.Gap != v.spacing.Gap || to.CountBits > v.spacing.CountBits; delaysDeadlines {
		e.dropExpired(v)
	}
	e.setSpacing(v.layout, to)
	v.spacing = to
}
