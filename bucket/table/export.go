package table

import (
	"cmp"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// MaxPartitionEntries bounds the entries of one partition, in all generations, so that it fits into
// one message (4 MiB). That is 32 times the average in a table of the default size. Beyond it,
// checks that need a new entry are treated as if the table were full. Under a public hash key, a
// caller can craft that many keys for one partition, and so force evictions.
const MaxPartitionEntries = 1 << 16

// An Export holds all entries of a partition, or the changed ones, ready to be sent or stored. It
// contains no instants, only durations relative to the time of the export.
type Export struct {
	// Seq is the partition's sequence number at the export.
	Seq uint64
	// Full means that the export has all entries. Otherwise it has those that changed since the
	// previous export.
	Full bool
	// Generations has at most four elements with distinct names, the own generation first.
	Generations []GenerationExport
	// Retired are generations that the partition no longer has.
	Retired []RetiredGeneration
	// Age is how long before its import the export was made, as far as the importer knows. It is not encoded.
	Age time.Duration

	at bucket.Instant // the time of the export on the exporting node's clock; not encoded
}

// A GenerationExport is the part of an Export that belongs to one generation.
type GenerationExport struct {
	Name GenerationName
	// Seq orders the exports of one generation: a higher one is newer.
	Seq uint64
	// Records are sorted by ID.
	Records []Record
}

func compareRecords(a, b Record) int {
	return cmp.Or(cmp.Compare(a.ID.Key, b.ID.Key), cmp.Compare(a.ID.Entry, b.ID.Entry))
}

func (c *GenerationExport) sort() { slices.SortFunc(c.Records, compareRecords) }

// Entries returns how many of the records become entries of a table. Histories and spacings do not.
func (export *Export) Entries() int {
	n := 0
	for _, c := range export.Generations {
		for i := range c.Records {
			if r := &c.Records[i]; r.Kind() != counter.Fixed || r.ID.Window() != layerWindow {
				n++
			}
		}
	}
	return n
}

// Len returns how many records there are.
func (export *Export) Len() int {
	n := 0
	for i := range export.Generations {
		n += len(export.Generations[i].Records)
	}
	return n
}

// DropExpired removes the entries that expire within the given time after the export.
func (export *Export) DropExpired(after time.Duration) {
	// The entries of a token bucket in several generations refill one after the other
	// (generation_sum.go), so their times add up.
	refills := map[ID]bucket.Instant{}
	for _, c := range export.Generations {
		for i := range c.Records {
			if r := &c.Records[i]; r.Kind() == counter.Token && len(export.Generations) > 1 {
				refills[r.ID] += r.Left()
			}
		}
	}
	for i := range export.Generations {
		c := &export.Generations[i]
		c.Records = slices.DeleteFunc(c.Records, func(r Record) bool { return max(r.Left(), refills[r.ID]) <= bucket.Instant(0).Add(after) })
	}
}

// ExportAll exports all entries as of now, and resets change tracking: the next ExportChanges has
// only later changes.
//
// It omits expired entries and entries of attempts. It includes windows below MinReplicatedWindow
// only if shortWindows is true.
func (p *Partition) ExportAll(now bucket.Instant, shortWindows bool) *Export {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.exportAllNext = true
	return p.changesLocked(new(Export), clamp(now), shortWindows)
}

// Snapshot is ExportAll without the reset of change tracking, for a reader that is not a replica. It
// includes the histories of token buckets and the spacings of denying entries.
func (p *Partition) Snapshot(now bucket.Instant, shortWindows bool) *Export {
	p.mu.Lock()
	defer p.mu.Unlock()
	export := p.export(new(Export), clamp(now), true, shortWindows, false)
	p.exportHistories(export, clamp(now), shortWindows, &allSections)
	p.exportSpacings(export)
	return export
}

// ExportChanges exports the entries that changed since the last ExportChanges or ExportAll. That
// includes those that have expired since, so that the replica drops them too.
//
// If shortWindows is true, it also exports all entries of windows below MinReplicatedWindow, the
// histories of token buckets and the spacings of denying entries, as the end of a handoff requires.
//
// After a merge it exports everything, and sets Export.Full.
func (p *Partition) ExportChanges(now bucket.Instant, shortWindows bool) *Export {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !shortWindows {
		return p.changesLocked(new(Export), clamp(now), false)
	}
	p.markSpacingsChanged()
	export := p.changesLocked(new(Export), clamp(now), true)
	p.exportHistories(export, clamp(now), true, &allSections)
	p.exportSpacings(export)
	return export
}

// changesLocked is ExportChanges into the memory of export.
func (p *Partition) changesLocked(export *Export, now bucket.Instant, shortWindows bool) *Export {
	p.export(export, now, p.exportAllNext, shortWindows, true)
	p.changedRanges = keyRanges{}
	p.exportAllNext = false
	p.hasReplica = p.hasReplica || export.Full
	return export
}

// export exports all entries, or the changed ones. If unmark is true, it clears their changed bits.
func (p *Partition) export(export *Export, now bucket.Instant, all, shortWindows, unmark bool) *Export {
	export.Seq = p.own.seq
	export.Full = all
	export.at = now
	export.Retired, export.Generations = append(export.Retired[:0], p.retired...), export.Generations[:0]
	for gen := range p.generations {
		c := export.add(gen.name, gen.seq)
		if !all && !shortWindows {
			gen.eachChanged(&p.changedRanges, func(e *entry) { c.Records = append(c.Records, p.record(e, now)) })
		} else {
			c.Records = slices.Grow(c.Records, gen.count)
			for i := range gen.size() {
				e := gen.at(i)
				wanted := all
				if isShort(e.ID) {
					wanted = shortWindows
				}
				if (!all && e.IsChanged()) || (wanted && !e.IsEmpty() && e.Kind() != counter.Attempts && !p.expired(e, now)) {
					c.Records = append(c.Records, p.record(e, now))
				}
				if unmark {
					e.ClearChanged()
				}
			}
		}
		if len(c.Records) == 0 && gen != &p.own {
			export.Generations = export.Generations[:len(export.Generations)-1]
			if all { // the importer must not accept an older copy either
				(*retiredList)(&export.Retired).add(RetiredGeneration{gen.name, gen.seq})
			}
		}
	}
	return export
}

// eachChanged calls f with every changed entry in these ranges of keys, and unmarks it.
func (gen *generation) eachChanged(ranges *keyRanges, f func(*entry)) {
	if gen.count == 0 {
		return
	}
	ranges.each(func(first, _ uint64) { gen.prefetchEntry(first) }) // so that the cache misses overlap
	ranges.each(func(first, last uint64) {
		gen.eachBetween(first, last, func(e *entry) {
			if e.IsChanged() {
				f(e)
				e.ClearChanged()
			}
		})
	})
}

// add appends a generation without records, reusing memory from an earlier export.
func (export *Export) add(name GenerationName, seq uint64) *GenerationExport {
	n := len(export.Generations)
	if n == cap(export.Generations) {
		export.Generations = append(export.Generations, GenerationExport{})
	} else {
		export.Generations = export.Generations[:n+1]
	}
	c := &export.Generations[n]
	c.Name = name
	c.Seq = seq
	c.Records = c.Records[:0]
	return c
}
