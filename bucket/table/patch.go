package table

import (
	"math/bits"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// A node saves a full export of each partition now and then, and in between only patches.
//
// A partition has 1,024 sections of keys, and a bit for each that has changed since it was saved. A patch has all entries
// of those sections, and replaces what any earlier export had in them. So it needs no record of a removal, and an entry
// that was reset, refunded or evicted cannot return. Expiry changes no section, because the saved entry expires too.
//
// The changed bit of an entry cannot serve here: it belongs to replication, which clears it every few milliseconds.

const (
	// sectionBits makes a patch carry one unchanged entry for each changed one in a table of 4 million.
	sectionBits  = 10
	sectionCount = 1 << sectionBits
)

// A sectionSet has a bit for each section.
type sectionSet [sectionCount / 64]uint64

var allSections = sectionSet(slices.Repeat([]uint64{1<<64 - 1}, sectionCount/64))

func sectionOf(key uint64) uint64 { return key >> (64 - sectionBits) }

func (s *sectionSet) add(section uint64)      { s[section/64] |= 1 << (section % 64) }
func (s *sectionSet) has(section uint64) bool { return s[section/64]>>(section%64)&1 != 0 }

func (s *sectionSet) len() (n int) {
	for _, word := range s {
		n += bits.OnesCount64(word)
	}
	return n
}

// all yields the sections in ascending order.
func (s *sectionSet) all(yield func(section uint64) bool) {
	for i, word := range s {
		for ; word != 0; word &= word - 1 {
			if !yield(uint64(i*64 + bits.TrailingZeros64(word))) {
				return
			}
		}
	}
}

// addAll adds the sections of another set, and returns those that were new.
func (s *sectionSet) addAll(other *sectionSet) (added sectionSet) {
	for i := range s {
		added[i] = other[i] &^ s[i]
		s[i] |= other[i]
	}
	return added
}

// markUnsaved must be called for each entry that changes, or that is removed before it has expired.
func (p *Partition) markUnsaved(e *entry) { p.unsaved.add(sectionOf(e.ID.Key)) }

// MarkUnsaved makes the next patch complete, so that it needs no earlier export.
func (p *Partition) MarkUnsaved() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsaved = allSections
}

// MarkSaved leaves all changes so far out of the next patch. Call it before the Snapshot that saves them.
func (p *Partition) MarkSaved() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsaved = sectionSet{}
}

// Unsaved reports whether the next patch has a section, and estimates its entries.
func (p *Partition) Unsaved() (entries int, hasChanged bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	sections, count := p.unsaved.len(), p.entryCount()
	return min(sections+count*sections/sectionCount, count), sections > 0
}

// A Patch is the encoding of a partition's changed sections. patch_format.go has the format.
type Patch struct {
	// Generations lists the partition's generations. It is the same in most patches of a partition.
	Generations []byte
	// Sections has the sequence number and the entries.
	Sections []byte
	// At is when the patch was made, by the clock of the table that reads or writes it.
	At bucket.Instant
}

// A Patcher makes patches. It reuses its memory, so a patch is valid until the next. The zero value is ready for use.
type Patcher struct {
	export Export
	patch  Patch
}

// Take returns what has changed in a partition since its last patch or MarkSaved, and its sequence number. For the
// changed sections, the patch has what Snapshot has without short windows.
func (x *Patcher) Take(p *Partition, now bucket.Instant) (_ Patch, seq uint64) {
	x.patch.At = clamp(now)
	sections := p.exportUnsaved(&x.export, x.patch.At)
	x.patch.encode(&x.export, &sections)
	return x.patch, x.export.Seq
}

// exportUnsaved also lists the generations that have no entry in these sections.
func (p *Partition) exportUnsaved(export *Export, now bucket.Instant) sectionSet {
	p.mu.Lock()
	defer p.mu.Unlock()
	export.Seq, export.Full = p.own.seq, true
	export.Retired, export.Generations = append(export.Retired[:0], p.retired...), export.Generations[:0]
	for gen := range p.generations {
		c := export.add(gen.name, gen.seq)
		for section := range p.unsaved.all {
			first := section << (64 - sectionBits)
			gen.eachBetween(first, first|(1<<(64-sectionBits)-1), func(e *entry) {
				if !isShort(e.ID) && e.Kind() != counter.Attempts && !p.expired(e, now) {
					c.Records = append(c.Records, p.record(e, now))
				}
			})
		}
	}
	p.exportHistories(export, now, false, &p.unsaved)
	p.exportSpacings(export)
	sections := p.unsaved
	p.unsaved = sectionSet{}
	return sections
}
