package table

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// MaxPartitionEntries bounds the lines of one partition, in all histories, so that it fits into one
// message (4 MiB). That is 32 times the average in a table of the default size. Beyond it, checks
// that need a new line are answered as if the table were full.
const MaxPartitionEntries = 1 << 16

// Export are the lines of a partition, or those that changed, ready to be sent or stored. They have
// no instants, only durations as of the moment of the export.
type Export struct {
	// Seq is the partition's count of changes at the export.
	Seq uint64
	// Full: these are all lines of the partition. Otherwise they are those that changed since the
	// export before.
	Full bool
	// Generations are at most four, the own one first, each name once.
	Generations []GenerationExport
	// Retired are histories that the partition no longer has.
	Retired []RetiredGeneration

	at bucket.Instant // when they were exported, by the exporting node's clock; 0 after they have travelled
}

// A GenerationExport is a history, or a part of it.
type GenerationExport struct {
	Name GenerationName
	// Seq orders the copies of one history: the larger one is newer.
	Seq uint64
	// Records are sorted by ID.
	Records []Record
}

// Len returns how many lines there are.
func (export *Export) Len() int {
	n := 0
	for i := range export.Generations {
		n += len(export.Generations[i].Records)
	}
	return n
}

// DropExpired takes out the lines that count no more at some time after the export.
func (export *Export) DropExpired(after time.Duration) {
	// The lines of a token bucket in several histories refill one after the other (sum.go), so
	// their times add up.
	refills := map[ID]bucket.Instant{}
	for _, c := range export.Generations {
		for i := range c.Records {
			if r := &c.Records[i]; r.kind() == token && len(export.Generations) > 1 {
				refills[r.ID] += r.left()
			}
		}
	}
	for i := range export.Generations {
		c := &export.Generations[i]
		c.Records = slices.DeleteFunc(c.Records, func(r Record) bool { return max(r.left(), refills[r.ID]) <= bucket.Instant(0).Add(after) })
	}
}

// ExportAll exports all lines as they are at now, and begins a new round of changes: the next
// ExportChanges has what changed after it.
//
// Expired lines and lines of attempts are left out. Lines of windows below BackupMinWindow are only
// exported if shortWindows is true.
func (p *Partition) ExportAll(now bucket.Instant, shortWindows bool) *Export {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.exportAllNext = true
	return p.changesLocked(new(Export), clamp(now), shortWindows)
}

// Snapshot is ExportAll for a reader that does not follow the changes. It begins no new round.
func (p *Partition) Snapshot(now bucket.Instant, shortWindows bool) *Export {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.export(new(Export), clamp(now), true, shortWindows, false)
}

// ExportChanges exports the lines that changed since the last ExportChanges or ExportAll. Lines
// that expired since are among them, so that the copy drops them too.
//
// If shortWindows is true, all lines of windows below BackupMinWindow come too; that is for the end
// of a handoff. After histories were merged, everything is exported, and Lines.Whole is true.
func (p *Partition) ExportChanges(now bucket.Instant, shortWindows bool) *Export {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changesLocked(new(Export), clamp(now), shortWindows)
}

// changesLocked is ExportChanges, and uses the memory of ls.
func (p *Partition) changesLocked(export *Export, now bucket.Instant, shortWindows bool) *Export {
	p.export(export, now, p.exportAllNext, shortWindows, true)
	p.changedRanges = keyRanges{}
	p.exportAllNext = false
	p.hasReplica = p.hasReplica || export.Full
	return export
}

// export exports all lines, or those that changed. The next export of changes does without them if
// unmark is true.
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
				if e.id.short() {
					wanted = shortWindows
				}
				if (!all && e.changed()) || (wanted && !e.empty() && e.kind() != attempts && !p.expired(e, now)) {
					c.Records = append(c.Records, p.record(e, now))
				}
				if unmark {
					e.header &^= changedMask
				}
			}
		}
		if len(c.Records) == 0 && gen != &p.own {
			export.Generations = export.Generations[:len(export.Generations)-1]
		}
	}
	return export
}

// eachChanged calls f with every changed line in these ranges of keys, and unmarks it.
func (gen *generation) eachChanged(ranges *keyRanges, f func(*entry)) {
	if gen.count == 0 {
		return
	}
	ranges.each(func(first, last uint64) {
		for i := gen.search(ID{Key: first}); i < gen.size(); i++ {
			e := gen.at(i)
			if e.empty() {
				continue
			}
			if e.id.Key > last {
				break
			}
			if e.changed() {
				f(e)
				e.header &^= changedMask
			}
		}
	})
}

// add adds a history without records, and reuses the memory of one that was there before.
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
