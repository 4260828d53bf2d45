package table

import (
	"math/bits"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A member that keeps a copy of a partition for a crash is sent the lines that changed, every few
// milliseconds.
//
// Each line has a bit for that: it changed since it was last exported. To find these lines without
// looking at all, the partition has a small map: a bit for each of 256 ranges of keys, set if a
// line in the range may have changed. Lines are sorted by key, so those of a range lie together,
// and moving them does not touch the map.
//
// Two sorts of lines take no part in this, do not raise Seq and are not copied for a crash: lines
// of windows below BackupMinWindow, and lines of attempts.

// MinReplicatedWindow is the shortest window whose lines are copied for a crash. A shorter one is
// nearly over before anybody notices the crash, and its lines change so often that they would be
// most of what is sent. A handoff brings them too.
const MinReplicatedWindow = 5 * time.Second

// This does not compile if a permit can be too short to be replicated.
const _ = uint64(bucket.MinPlaceWindow - bucket.Window(MinReplicatedWindow/time.Millisecond))

// minReplicatedID separates the two sorts: ID.Line is below it exactly if the window is below
// BackupMinWindow.
const minReplicatedID = uint64(MinReplicatedWindow/time.Millisecond) << hashBits

func (id ID) short() bool { return id.Entry < minReplicatedID }

// keepChangedFor is how long an expired line is kept if a copy has yet to hear of its change. It is
// longer than it takes to send changes again that were not acknowledged.
const keepChangedFor = bucket.Instant(5 * time.Second / time.Microsecond)

// keyRangeBits: there are 256 ranges of keys, each with about eight lines in a table of 8 million.
const keyRangeBits = 8

// keyRanges has a bit for each range of keys.
type keyRanges [1 << keyRangeBits / 64]uint64

func (r *keyRanges) set(key uint64) {
	r[key>>(64-keyRangeBits+6)] |= 1 << (key >> (64 - keyRangeBits) & 63)
}

// each calls f with the first and last key of every range that is set.
func (r *keyRanges) each(f func(first, last uint64)) {
	for i, w := range r {
		for ; w != 0; w &= w - 1 {
			first := uint64(i*64+bits.TrailingZeros64(w)) << (64 - keyRangeBits)
			f(first, first|(1<<(64-keyRangeBits)-1))
		}
	}
}

// Seq returns the partition's count of changes. It rises with every change that a copy should have.
func (p *Partition) Seq() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.own.seq
}

// SetSeq makes the count of changes go on from seq. It never lowers it.
func (p *Partition) SetSeq(seq uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.own.seq = max(p.own.seq, seq)
}

// recordChange notes that a line has changed. Every check calls it, so it is short enough to be inlined.
func (p *Partition) recordChange(e *entry) {
	if e.id.Entry >= minReplicatedID {
		p.own.seq++
		if e.header&changedMask == 0 {
			p.markChanged(e)
		}
	}
}

// markChanged marks a line as changed since the last export.
func (p *Partition) markChanged(e *entry) {
	e.header |= changedMask
	p.changedRanges.set(e.id.Key)
	if e.kind() != token || len(p.others) == 0 {
		return
	}
	// A token bucket refills its histories one after the other. Copies of its lines only add up if
	// they are all exported at the same instant.
	var buf [maxGenerations]*entry
	for _, m := range p.entriesOf(e.id, tokenFamily, buf[:0]) {
		m.header |= changedMask
	}
}

// markDenying notes that the line denies. That keeps it under memory pressure, here and in a copy.
func (p *Partition) markDenying(e *entry) {
	if !e.denying() {
		e.setDenying()
		p.recordChange(e)
	}
}

// exportsChangesOf reports whether a copy will hear of the line's changes.
func (p *Partition) exportsChangesOf(e *entry) bool {
	return p.hasReplica && !e.id.short() && e.kind() != attempts
}

// hasUnsentChange reports whether an expired line must stay, because a copy has yet to hear of its
// change.
func (p *Partition) hasUnsentChange(e *entry, now bucket.Instant) bool {
	return p.hasReplica && e.changed() && now < e.expiry()+keepChangedFor
}

// MarkChangedAgain is for exported lines that no member has acknowledged. They count as changed
// again, so the next ExportChanges has them, and Seq rises. If the partition was shut meanwhile, it
// does nothing: the changes are those of another holder.
func (p *Partition) MarkChangedAgain(export *Export) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.access == Closed {
		return
	}
	p.own.seq++
	if export.Full {
		p.exportAllNext = true
		return
	}
	for i := range export.Generations {
		c := &export.Generations[i]
		gen := p.generationNamed(c.Name)
		if gen == nil {
			p.exportAllNext = true
			return
		}
		for j := range c.Records {
			p.markRecordChanged(gen, &c.Records[j], export.at)
		}
	}
}

func (p *Partition) markRecordChanged(gen *generation, r *Record, at bucket.Instant) {
	if r.ID.short() {
		return
	}
	e := gen.find(r.ID, r.family())
	if e == nil {
		// The line was removed meanwhile. An empty one takes its place until the copy has heard of
		// that. If there is no room for it, the copy counts its hits for longer than necessary.
		if !p.hasReplica || p.entryCount() >= MaxPartitionEntries || !p.table.reserve(1) {
			return
		}
		e = p.insertIn(gen, r.ID, r.kind())
		e.end(at)
	}
	p.markChanged(e)
}
