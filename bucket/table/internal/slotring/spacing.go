package slotring

import (
	"math/bits"

	"github.com/stint-limiter/stint/bucket"
)

// A Spacing lets the hits of a slot expire one by one. The package comment explains it, and proves it safe.
// The zero value is no spacing: a slot has only its count, and its hits expire together.
type Spacing struct {
	// Gap is the time between the deadlines of two hits of a slot, in 1/1024 µs.
	Gap uint64
	// CountBits is how many of the low bits of a slot are its count. Its lead is above them.
	CountBits uint64
}

const (
	// gapShift converts a Gap to µs.
	gapShift = 10
	// maxLeadBits keeps the product of a lead and the width of a slot within 64 bits.
	maxLeadBits = 12
)

// IsSet reports whether the slots have leads.
func (p Spacing) IsSet() bool { return p.CountBits != 0 }

// Fits reports whether a slot can count n hits beside its lead.
func (p Spacing) Fits(n uint64) bool { return n>>(p.CountBits&63) == 0 }

func (p Spacing) count(slot uint64) uint64 { return slot & (1<<(p.CountBits&63) - 1) }

// gaps returns the length of n gaps in µs, rounded down. It saturates above the width of any slot.
func gaps(n, gap uint64) uint64 {
	high, low := bits.Mul64(n, gap)
	if high != 0 {
		return 1 << (64 - gapShift)
	}
	return low >> gapShift
}

// gapOf returns the gap of a slot that has n hits, at least one. That of a burst is 0.
func (g Layout) gapOf(p Spacing, n uint64) uint64 {
	if isBurst := gaps(n-1, p.Gap) > g.Width+g.Width/4; isBurst {
		return 0
	}
	return p.Gap
}

// SpacingFor returns the spacing for a limit of count hits in span µs, under which a slot can hold n hits and any
// of these counts. It returns no spacing if that leaves no bit for a lead, or if count is 0.
func (g Layout) SpacingFor(span, count uint64, counts *[5]uint64, n uint64) Spacing {
	usable := int(g.usableBits())
	countBits := max(bits.Len64(g.bitsOfAll(counts)|n), usable-maxLeadBits, 1)
	if countBits >= usable || count == 0 {
		return Spacing{}
	}
	return Spacing{Gap: decodeGap(encodeGap(max(span<<gapShift/count, 1))), CountBits: uint64(countBits)}
}

// Suits reports whether p is as precise as the result of SpacingFor, without its division.
func (g Layout) Suits(p Spacing, span, count uint64, counts *[5]uint64, n uint64) bool {
	window := span << gapShift
	overflow, spaced := bits.Mul64(p.Gap, count)
	if overflow != 0 || spaced > window || spaced+count <= window-window>>gapFractionBits || !p.Fits(n) {
		return false
	}
	all := counts[0] | counts[1] | counts[2] | counts[3] | counts[4] | n
	return p.CountBits+maxLeadBits == g.usableBits() || all&^g.lowBits(p.CountBits-1) != 0
}

// The unexported methods work on the bits of one slot, as Hits returns them, so that a check locates it once.

// lag returns the time from the start of a slot to the deadline of its first hit, in µs. It is at most Width.
// p must be set.
func (g Layout) lag(p Spacing, slot uint64) uint64 {
	leadBits := (g.usableBits() - p.CountBits) & 63
	lead := slot >> (p.CountBits & 63) & (1<<leadBits - 1)
	return g.Width - lead*g.Width>>leadBits
}

// with returns the slot with the count n and a lag, which it rounds up. p must be set.
func (g Layout) with(p Spacing, slot, n, lag uint64) uint64 {
	usable := g.usableBits() & 63
	leadBits := (usable - p.CountBits) & 63
	lead := min((g.Width-min(lag, g.Width))<<leadBits/g.Width, 1<<leadBits-1)
	return slot>>usable<<usable | lead<<(p.CountBits&63) | n
}

// Add adds n hits to slot s, and to its copy in counts. The sum must fit. `at` is in that slot, and none of its
// hits, old or new, is later.
func (g Layout) Add(p Spacing, m, counts *[5]uint64, s, n uint64, at bucket.Instant) {
	w, shift := g.position(s)
	slot := m[w] >> shift & g.MaxHits()
	counts[w] += n << shift
	changed := slot + n
	if p.IsSet() {
		before := p.count(slot)
		offset, spread := uint64(at-g.Start(s)), gaps(before, g.gapOf(p, before+n))
		if before == 0 || offset > g.lag(p, slot)+spread {
			changed = g.with(p, slot, before+n, offset-spread)
		}
	}
	m[w] ^= (slot ^ changed) << shift
}

// Remove removes n of the hits of slot s, and of its copy in counts. The others keep the latest deadlines.
func (g Layout) Remove(p Spacing, m, counts *[5]uint64, s, n uint64) {
	slot, before := g.Hits(m, s), g.Hits(counts, s)
	g.SetHits(counts, s, before-n)
	if n == 0 || g.gapOf(p, before) == 0 { // a burst, or no spacing
		g.SetHits(m, s, slot-n)
		return
	}
	g.SetHits(m, s, g.with(p, slot, before-n, g.lag(p, slot)+gaps(n, p.Gap)+1))
}

// Expired returns how many hits of slot s have expired at now, which is before LeavesAt(s).
func (g Layout) Expired(p Spacing, m *[5]uint64, s uint64, now bucket.Instant) uint64 {
	slot := g.Hits(m, s)
	n := p.count(slot)
	if n == 0 { // or there is no spacing
		return 0
	}
	first, gap := g.LeavesAt(s-1)+bucket.Instant(g.lag(p, slot)), g.gapOf(p, n)
	switch {
	case now < first:
		return 0
	case uint64(now-first) >= gaps(n-1, gap):
		return n
	}
	return (uint64(now-first+1)<<gapShift + gap - 1) / gap
}

// HitLeavesAt returns the instant at which hit k of slot s no longer counts. The first hit is number 0.
func (g Layout) HitLeavesAt(p Spacing, m *[5]uint64, s, k uint64) bucket.Instant {
	if !p.IsSet() {
		return g.LeavesAt(s)
	}
	slot := g.Hits(m, s)
	deadline := g.lag(p, slot)
	if k > 0 {
		deadline = min(deadline+gaps(k, g.gapOf(p, p.count(slot))), g.Width)
	}
	return g.LeavesAt(s-1) + bucket.Instant(deadline)
}

// ChangeSpacing converts the slots to another spacing, under which their counts fit. No deadline becomes earlier.
// If the new spacing is set, the spare bits get its gap and the phase.
func (g Layout) ChangeSpacing(from, to Spacing, m *[5]uint64, phase uint64) {
	var counts [5]uint64
	g.Counts(from, m, &counts)
	if !to.IsSet() {
		*m = counts
		return
	}
	if from.IsSet() && to.Gap != from.Gap {
		for s := range g.SlotCount() {
			if n := g.Hits(&counts, s); n > 1 && g.gapOf(to, n) < g.gapOf(from, n) {
				slot := g.Hits(m, s)
				lag := g.lag(from, slot) + gaps(n-1, from.Gap-g.gapOf(to, n)) + 1
				g.SetHits(m, s, g.with(from, slot, n, lag))
			}
		}
	}
	// A lead is a binary fraction, so it is rounded down when it loses its low bits.
	leads := g.leadMask(to)
	for i := range m {
		m[i] = m[i]&leads | counts[i]
	}
	g.writeSpare(m, to.Gap, phase)
}
