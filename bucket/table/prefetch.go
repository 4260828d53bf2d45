package table

import (
	"unsafe"

	"github.com/stint-limiter/stint/bucket/table/internal/prefetch"
)

// Finding a line in a large table takes a read from memory, and often another one for the
// partition. The decision itself takes a tenth of that time. For a single check nothing can be
// done. For a batch the reads can overlap: while the first line is loaded, so are the others.

// A Location says where a line will be searched for.
type Location struct {
	Partition int
	Key       uint64
}

// MaxPrefetch is how many lines should be prefetched at once. With more, the first ones leave the
// processor's cache before they are used.
const MaxPrefetch = 16

// Prefetch starts to load the lines at these locations into the processor's cache, and does not
// wait for them. It only makes the next checks faster. It may be called from any goroutine.
//
// The second pass prefetches the lines, whose addresses depend on what the first pass has loaded.
// Reading a partition's table needs its lock. If the lock is taken, the partition is in use, and
// probably in the cache.
func (t *Table) Prefetch(locations []Location) {
	for i := range locations {
		t.partitions[locations[i].Partition].prefetch()
	}
	for i := range locations {
		if p := &t.partitions[locations[i].Partition]; p.mu.TryLock() {
			p.own.prefetchEntry(locations[i].Key)
			p.mu.Unlock()
		}
	}
}

// PrefetchAt starts to load the 64 bytes around p into the processor's cache, and does not wait for
// them. It is for other tables that each check reads.
func PrefetchAt(p unsafe.Pointer) { prefetch.Line(p) }

const (
	cacheLine           = 64
	partitionCacheLines = 3 // cache lines of a Partition that a check touches
)

// prefetch prefetches what a check touches of the partition itself.
func (p *Partition) prefetch() {
	for entry := range uintptr(partitionCacheLines) {
		prefetch.Line(unsafe.Add(unsafe.Pointer(p), entry*cacheLine))
	}
}

// prefetchEntry prefetches the line at a key's home.
func (t *entryTable) prefetchEntry(key uint64) {
	if t.count > 0 {
		prefetch.Line(unsafe.Pointer(t.at(t.home(key))))
	}
}
