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
func (ls *Export) Len() int {
	n := 0
	for i := range ls.Generations {
		n += len(ls.Generations[i].Records)
	}
	return n
}

// DropExpired takes out the lines that count no more at some time after the export.
func (ls *Export) DropExpired(after time.Duration) {
	// The lines of a token bucket in several histories refill one after the other (sum.go), so
	// their times add up.
	refills := map[ID]bucket.Instant{}
	for _, c := range ls.Generations {
		for i := range c.Records {
			if r := &c.Records[i]; r.kind() == token && len(ls.Generations) > 1 {
				refills[r.ID] += r.left()
			}
		}
	}
	for i := range ls.Generations {
		c := &ls.Generations[i]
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
func (p *Partition) changesLocked(ls *Export, now bucket.Instant, shortWindows bool) *Export {
	p.export(ls, now, p.exportAllNext, shortWindows, true)
	p.changedRanges = keyRanges{}
	p.exportAllNext = false
	p.hasReplica = p.hasReplica || ls.Full
	return ls
}

// export exports all lines, or those that changed. The next export of changes does without them if
// unmark is true.
func (p *Partition) export(ls *Export, now bucket.Instant, all, shortWindows, unmark bool) *Export {
	ls.Seq = p.own.seq
	ls.Full = all
	ls.at = now
	ls.Retired, ls.Generations = append(ls.Retired[:0], p.retired...), ls.Generations[:0]
	for h := range p.generations {
		c := ls.add(h.name, h.seq)
		if !all && !shortWindows {
			h.eachChanged(&p.changedRanges, func(l *entry) { c.Records = append(c.Records, p.record(l, now)) })
		} else {
			c.Records = slices.Grow(c.Records, h.count)
			for i := range h.size() {
				l := h.at(i)
				wanted := all
				if l.id.short() {
					wanted = shortWindows
				}
				if (!all && l.changed()) || (wanted && !l.empty() && l.kind() != attempts && !p.expired(l, now)) {
					c.Records = append(c.Records, p.record(l, now))
				}
				if unmark {
					l.header &^= changedMask
				}
			}
		}
		if len(c.Records) == 0 && h != &p.own {
			ls.Generations = ls.Generations[:len(ls.Generations)-1]
		}
	}
	return ls
}

// eachChanged calls f with every changed line in these ranges of keys, and unmarks it.
func (h *generation) eachChanged(ranges *keyRanges, f func(*entry)) {
	if h.count == 0 {
		return
	}
	ranges.each(func(first, last uint64) {
		for i := h.search(ID{Key: first}); i < h.size(); i++ {
			l := h.at(i)
			if l.empty() {
				continue
			}
			if l.id.Key > last {
				break
			}
			if l.changed() {
				f(l)
				l.header &^= changedMask
			}
		}
	})
}

// add adds a history without records, and reuses the memory of one that was there before.
func (ls *Export) add(name GenerationName, seq uint64) *GenerationExport {
	n := len(ls.Generations)
	if n == cap(ls.Generations) {
		ls.Generations = append(ls.Generations, GenerationExport{})
	} else {
		ls.Generations = ls.Generations[:n+1]
	}
	c := &ls.Generations[n]
	c.Name = name
	c.Seq = seq
	c.Records = c.Records[:0]
	return c
}
