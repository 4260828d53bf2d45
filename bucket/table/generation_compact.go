package table

import (
	"math/bits"
	"slices"

	"github.com/stint-limiter/stint/bucket/table/internal/counter"
	"github.com/stint-limiter/stint/bucket/table/internal/saturating"
)

// If a partition has too many generations, the two oldest are compacted into one, entry by entry.
// That happens if it is claimed repeatedly within one window, or after a network partition. The own
// generation is never compacted, and a claim spares the one before it. No hit expires sooner, and
// Entry.Compact says by how much later it may.
//
// The name of the result is derived from the two names, so nodes that compact the same generations
// agree on it. Both names are retired: a later export of either overlaps with what is counted here,
// so it is ignored. Hits that only that export had are lost, which is the price of a fifth
// generation.

// compactOldest compacts the two other generations with the lowest names.
func (p *Partition) compactOldest() {
	slices.SortFunc(p.others, func(a, b *generation) int { return a.name.compare(b.name) })
	older, newer := p.others[0], p.others[1]
	retired := []RetiredGeneration{{older.name, compactedSeq}, {newer.name, compactedSeq}}
	name := compactedName(older.name, newer.name)
	to, from := newer, older // the smaller one is put into the larger one
	if from.count > to.count {
		to, from = from, to
	}
	fewer := 0
	for i := range from.size() {
		switch e := from.at(i); {
		case e.IsEmpty():
		case e.Kind() == counter.Attempts:
			fewer++
		default:
			m := to.find(e.ID, e.Family())
			if m == nil {
				*p.insertIn(to, e.ID, e.Kind()) = *e
				continue
			}
			p.compactEntry(m, e)
			fewer++
		}
	}
	p.release(fewer)
	p.freeEntries(from)
	twin := p.generationNamed(name)
	to.name, to.seq = name, saturating.Add(older.seq, newer.seq)
	p.others = slices.DeleteFunc(p.others, func(h *generation) bool { return h == from })
	if twin != nil {
		// Another node compacted the same two, and its result was merged here. Keep the newer one:
		// other nodes reject a partition that has a name twice.
		if twin.seq > to.seq {
			twin = to
		}
		p.release(twin.count)
		p.freeEntries(twin)
		p.others = slices.DeleteFunc(p.others, func(h *generation) bool { return h == twin })
	}
	p.retired.add(retired...)
	p.table.compacted.Add(1)
	p.exportAllNext = true
	p.unsaved = allSections
	p.clearEvictHint()
}

// compactedName returns the name of two compacted generations. It has the later epoch, and a hash
// instead of a start ID.
func compactedName(a, b GenerationName) GenerationName {
	x := (a.Epoch+1)*0x9e3779b97f4a7c15 ^ a.StartID
	x = bits.RotateLeft64(x*0xbf58476d1ce4e5b9, 31) ^ (b.Epoch+1)*0x94d049bb133111eb ^ b.StartID
	return GenerationName{max(a.Epoch, b.Epoch), x * 0x9e3779b97f4a7c15}
}

// compactEntry adds what e counts to m. Both are still in their generations.
func (gs *generationSet) compactEntry(m, e *entry) {
	isDenying := m.IsDenying() || e.IsDenying()
	switch auxKindOf(m) {
	case auxLockoutGroup:
		compactLockoutCompanions(m, e)
	case auxMark:
		compactMarks(m, e)
	case auxEnd:
		compactEnds(m, e)
	default:
		var buf [maxGenerations]*entry
		m.Compact(e, gs.entriesOf(m.ID, m.Family(), buf[:0]))
	}
	if isDenying {
		m.SetDenying()
	}
}
