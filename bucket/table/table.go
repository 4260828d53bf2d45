package table

import "sync/atomic"

// A Table stores all counters of one node, in partitions. A Table and its partitions are safe for
// concurrent use.
type Table struct {
	partitions []Partition  // fixed length; see Config.Partitions
	maxEntries atomic.Int64 // bound on lines; only SetMaxLines changes it

	// entries counts the lines that exist and those that are reserved for lines to come. It exceeds
	// maxLines for a moment in reserve, and after SetMaxLines lowered that, until Trim is done.
	// bytes is the memory of all lines, and of the room between them.
	entries, bytes atomic.Int64
	// These only rise; see Stats.
	expired, evicted, full atomic.Uint64
	compacted, jobsEvicted atomic.Uint64
	skipped                atomic.Uint64

	// counts the partitions that Expire has visited, so the next call goes on from there
	expireCursor atomic.Uint64
	trimCursor   atomic.Uint64 // the same for Trim
	evict        evictState    // what is known of lines that could be evicted
}

// A Config configures a Table.
type Config struct {
	// Partitions is the number of partitions. A node has ring.Partitions.
	Partitions int
	// MaxEntries is the maximum number of counters in the table, including replicas. Default:
	// 8,388,608, which takes about 640 MB.
	MaxEntries int
}

// DefaultMaxEntries is used if Config.MaxLines is 0.
const DefaultMaxEntries = 8 << 20

// NewTable returns an empty table. All its partitions are shut: they decide no checks until they
// are opened.
func NewTable(c Config) *Table {
	if c.MaxEntries <= 0 {
		c.MaxEntries = DefaultMaxEntries
	}
	t := &Table{partitions: make([]Partition, max(1, c.Partitions))}
	t.SetMaxEntries(c.MaxEntries)
	for i := range t.partitions {
		t.partitions[i].table = t
	}
	return t
}

// Partition returns partition i, from 0.
func (t *Table) Partition(i int) *Partition { return &t.partitions[i] }

// Stats are a table's counters, for metrics. Lines, Max and Bytes are of this moment, the others
// only rise.
type Stats struct {
	Entries int64  // lines, reserved ones included
	Max     int64  // the most there may be; see SetMaxLines
	Bytes   int64  // memory of all lines, and of the room between them
	Expired uint64 // lines dropped after they expired
	Evicted uint64 // lines dropped before they expired, to make room
	Full    uint64 // checks that found no room
	Skipped uint64 // lines that arrived from other nodes and found no room; see PrepareWhatFits
	// JobsEvicted counts marks and tickets of jobs that were dropped early, because a partition had
	// too many (forget.go).
	JobsEvicted uint64
	Compacted   uint64 // how often two histories became one because a partition had too many
}

// Stats returns the table's counters.
func (t *Table) Stats() Stats {
	return Stats{
		Entries:     t.entries.Load(),
		Max:         t.maxEntries.Load(),
		Bytes:       t.bytes.Load(),
		Expired:     t.expired.Load(),
		Evicted:     t.evicted.Load(),
		Full:        t.full.Load(),
		Skipped:     t.skipped.Load(),
		Compacted:   t.compacted.Load(),
		JobsEvicted: t.jobsEvicted.Load(),
	}
}

// reserve counts k lines that are about to be made, if there is room for all of them.
func (t *Table) reserve(k int) bool {
	if t.entries.Add(int64(k)) <= t.maxEntries.Load() {
		return true
	}
	t.entries.Add(-int64(k))
	return false
}

// release counts k lines fewer.
func (t *Table) release(k int) { t.entries.Add(-int64(k)) }
