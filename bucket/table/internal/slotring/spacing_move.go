package slotring

import "math/bits"

// An exported spacing is a ring that has only the leads. Its spare bits have the gap, and CountBits in place of the phase.

// ExportSpacing exports a spacing that is set, beginning with slot first.
func (g Layout) ExportSpacing(p Spacing, m *[5]uint64, first uint64) [5]uint64 {
	leads := g.Rotated(m, first)
	for i := range leads {
		leads[i] &= g.leadMask(p)
	}
	g.writeSpare(&leads, p.Gap, p.CountBits)
	return leads
}

// ForgetLead moves the deadlines of slot s of an exported spacing to the end of that slot.
func (g Layout) ForgetLead(leads *[5]uint64, s uint64) {
	g.SetHits(leads, s, g.Hits(leads, s)>>g.usableBits()<<g.usableBits())
}

// ImportSpacing adds an exported spacing, which begins with slot first, to a ring of counts. If it is invalid, or
// the counts leave it no room, the ring stays as it is and the result is not set.
func (g Layout) ImportSpacing(m, leads *[5]uint64, first, phase uint64) Spacing {
	var p Spacing
	p.Gap, p.CountBits = ReadSpare(Size(3-g.lanesLog), leads)
	p.CountBits = max(p.CountBits, uint64(bits.Len64(g.bitsOfAll(m))))
	isValid := p.IsSet() && p.CountBits+maxLeadBits >= g.usableBits() && 1 <= p.Gap && p.Gap <= maxGap
	if !isValid || p.CountBits >= g.usableBits() {
		return Spacing{}
	}
	for i, word := range g.Rotated(leads, (g.SlotCount()-1)*first) { // that is, back by first
		m[i] |= word & g.leadMask(p)
	}
	g.writeSpare(m, p.Gap, phase)
	return p
}
