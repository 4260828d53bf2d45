package table

import (
	"math/bits"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// The holder sends changed entries to a partition's replicas every few milliseconds.
//
// Each entry has a bit that is set if it changed since its last export. To avoid a full scan, the
// partition also has a bitmap of 256 key ranges that may contain changed entries. Entries are
// sorted by key, so a range is contiguous, and moving an entry does not affect the bitmap.
//
// Entries of attempts and of windows below MinReplicatedWindow are not replicated, and do not
// increase Seq.

// MinReplicatedWindow is the shortest window that is replicated. A shorter one is nearly over
// before a crash is detected, and changes so often that it would dominate the traffic. A handoff
// and the final snapshot still transfer it.
const MinReplicatedWindow = 5 * time.Second

// This does not compile if a permit can be too short to be replicated.
const _ = uint64(bucket.MinSlotWindow - bucket.Window(MinReplicatedWindow/time.Millisecond))

// minReplicatedID is the lowest ID.Entry with a window of at least MinReplicatedWindow.
const minReplicatedID = uint64(MinReplicatedWindow/time.Millisecond) << hashBits

func isShort(id ID) bool { return id.Entry < minReplicatedID }

// HasShortWindows reports whether hits count in a window below MinReplicatedWindow. It scans the
// whole partition.
func (p *Partition) HasShortWindows(now bucket.Instant) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for gen := range p.generations {
		for i := range gen.size() {
			if e := gen.at(i); !e.IsEmpty() && isShort(e.ID) && e.Kind() != counter.Attempts && !p.expired(e, clamp(now)) {
				return true
			}
		}
	}
	return false
}

// keepChangedFor is how long an expired entry is kept if its last change has not been replicated.
// It is longer than the retransmission of unacknowledged changes takes.
const keepChangedFor = bucket.Instant(5 * time.Second / time.Microsecond)

// keyRangeBits gives 256 key ranges, each with about eight entries in a table of 8 million.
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

// Seq returns the partition's sequence number, which increases with every change that is replicated.
func (p *Partition) Seq() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.own.seq
}

// SetSeq raises the sequence number to seq. It never lowers it.
func (p *Partition) SetSeq(seq uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.own.seq = max(p.own.seq, seq)
}

// recordChange tracks a change for replication, and for the next patch.
func (p *Partition) recordChange(e *entry) {
	if e.ID.Entry >= minReplicatedID {
		p.own.seq++
		p.markUnsaved(e)
		if !e.IsChanged() || !p.isListed {
			p.markChanged(e)
		}
	}
}

// markChanged marks an entry as changed since the last export.
func (p *Partition) markChanged(e *entry) {
	e.SetChanged()
	p.changedRanges.set(e.ID.Key)
	p.listAsChanged()
	if e.Kind() != counter.Token || len(p.others) == 0 {
		return
	}
	// A token bucket refills its generations in sequence, so their records only add up if they are
	// exported at the same instant.
	var buf [maxGenerations]*entry
	for _, m := range p.entriesOf(e.ID, counter.TokenFamily, buf[:0]) {
		m.SetChanged()
	}
}

// markDenying protects the entry from eviction, here and on the replicas.
func (p *Partition) markDenying(e *entry) {
	if !e.IsDenying() {
		e.SetDenying()
		p.recordChange(e)
	}
}

// exportsChangesOf reports whether the entry's changes are replicated.
func (p *Partition) exportsChangesOf(e *entry) bool {
	return p.hasReplica && !isShort(e.ID) && e.Kind() != counter.Attempts
}

// hasUnsentChange reports whether an expired entry must stay until its last change is replicated.
func (p *Partition) hasUnsentChange(e *entry, now bucket.Instant) bool {
	return p.hasReplica && e.IsChanged() && now < e.Expiry()+keepChangedFor
}

// MarkChangedAgain marks the entries of an unacknowledged export as changed, so the next
// ExportChanges resends them with a higher Seq. It does nothing if the partition was closed
// meanwhile, because the changes then belong to another holder.
func (p *Partition) MarkChangedAgain(export *Export) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.access == Closed {
		return
	}
	p.own.seq++
	p.listAsChanged()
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
	if isShort(r.ID) {
		return
	}
	e := gen.find(r.ID, r.Family())
	if e == nil {
		// The entry was removed meanwhile, so insert a tombstone until the removal is replicated.
		// Without capacity for it, the replica counts the hits for longer than necessary.
		if !p.hasReplica || p.entryCount() >= MaxPartitionEntries || !p.table.reserve(1) {
			return
		}
		e = p.insertIn(gen, r.ID, r.Kind())
		e.Expire(at)
	}
	p.markChanged(e)
}
