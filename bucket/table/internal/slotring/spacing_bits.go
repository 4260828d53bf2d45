package slotring

import "math/bits"

// Under a spacing, a slot has three fields. From the most significant bit:
//
//	size       spare  lead and count
//	OneByte    1      7
//	TwoBytes   1      15
//	FourBytes  2      30
//
// The spare bits of all slots together store 20 bits: the gap in 13, and the phase in 7. Of the slots of one
// byte, only every other one takes part.

const (
	topOfQuarters = 0x8000_8000_8000_8000 // the spare bits of a word, for slots of one or two bytes
	topOfHalves   = 0xc000_0000_c000_0000 // and for slots of four bytes

	// gapFractionBits is the precision of a stored gap, which is a floating-point number.
	gapFractionBits = 7
	maxGap          = 1 << 56
)

// encodeGap rounds a gap down, by less than 1/128. The gap is from 1 to maxGap.
func encodeGap(gap uint64) uint64 {
	exponent := uint64(bits.Len64(gap)-1) & 63
	return exponent<<gapFractionBits | gap<<gapFractionBits>>exponent&(1<<gapFractionBits-1)
}

func decodeGap(code uint64) uint64 {
	mantissa := 1<<gapFractionBits | code&(1<<gapFractionBits-1)
	return mantissa << (code >> gapFractionBits & 63) >> gapFractionBits
}

// These tables are indexed by Layout.lanesLog.
var (
	usableBitsOfSlot = [4]uint64{1: 30, 2: 15, 3: 7}
	lowestBitOfSlots = [4]uint64{1: 0x0000_0001_0000_0001, 2: 0x0001_0001_0001_0001, 3: 0x0101_0101_0101_0101}
)

// usableBits returns how many bits of a slot its lead and its count share.
func (g Layout) usableBits() uint64 { return usableBitsOfSlot[g.lanesLog&3] }

// lowBits returns the mask of the n low bits of every slot in a word.
func (g Layout) lowBits(n uint64) uint64 { return lowestBitOfSlots[g.lanesLog&3] * (1<<(n&63) - 1) }

func (g Layout) countMask(p Spacing) uint64 {
	if !p.IsSet() {
		return ^uint64(0)
	}
	return g.lowBits(p.CountBits)
}

func (g Layout) leadMask(p Spacing) uint64 {
	return g.lowBits(g.usableBits()) &^ g.lowBits(p.CountBits)
}

// bitsOfAll returns the bits that are set in any count.
func (g Layout) bitsOfAll(counts *[5]uint64) uint64 {
	all := counts[0] | counts[1] | counts[2] | counts[3] | counts[4]
	for half := uint64(32); half >= 1<<g.bitsLog(); half /= 2 {
		all |= all >> half
	}
	return all & g.MaxHits()
}

// Counts copies only the counts of the slots. The methods that take no Spacing need such a ring.
func (g Layout) Counts(p Spacing, m, counts *[5]uint64) {
	mask := g.countMask(p)
	counts[0], counts[1], counts[2], counts[3], counts[4] = m[0]&mask, m[1]&mask, m[2]&mask, m[3]&mask, m[4]&mask
}

// SetCounts stores counts in which slots were emptied. The lead of an empty slot means nothing, so it stays.
func (g Layout) SetCounts(p Spacing, m, counts *[5]uint64) {
	mask := g.countMask(p)
	for i := range m {
		m[i] = m[i]&^mask | counts[i]
	}
}

// ReadSpare returns the gap and the phase of slots that have a spacing.
func ReadSpare(size Size, m *[5]uint64) (gap, phase uint64) {
	var x uint64 // has ten bits at the top of each half
	if size == FourBytes {
		const top = topOfHalves
		x = m[0]&top | m[1]&top>>2 | m[2]&top>>4 | m[3]&top>>6 | m[4]&top>>8
	} else {
		const top = topOfQuarters
		x = m[0]&top | m[1]&top>>1 | m[2]&top>>2 | m[3]&top>>3 | m[4]&top>>4
		x |= x << 11 // the five bits of a lower quarter join those of the upper one
	}
	spare := x>>54<<10 | x>>22&(1<<10-1)
	return decodeGap(spare >> PhaseBits), spare & (1<<PhaseBits - 1)
}

// writeSpare is the inverse of ReadSpare. The spare bits must be 0.
func (g Layout) writeSpare(m *[5]uint64, gap, phase uint64) {
	spare := encodeGap(gap)<<PhaseBits | phase
	x := spare>>10<<54 | spare&(1<<10-1)<<22
	for i := range m {
		if g.IsWidest() {
			m[i] |= x << (2 * i) & topOfHalves
		} else {
			m[i] |= (x | x>>11) << i & topOfQuarters
		}
	}
}
