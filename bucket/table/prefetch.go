package table

import (
	"unsafe"

	"github.com/stint-limiter/stint/bucket/table/internal/prefetch"
)

// Finding an entry in a large table costs a cache miss, and often a second one for the partition.
// The decision itself takes a tenth of that time. The misses of a batch can overlap with each other,
// and that of a single check with its other work.

// A Location identifies an entry to prefetch.
type Location struct {
	Partition int
	Key       uint64
}

// MaxPrefetch is how many entries should be prefetched at once. With more, the first ones leave the
// processor's cache before they are used.
const MaxPrefetch = 16

// Prefetch starts to load the entries at these locations into the processor's cache, and does not
// wait for them. It only makes the next checks faster. It may be called from any goroutine.
//
// The second pass prefetches the entries, whose addresses depend on what the first pass has loaded.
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
	for line := range uintptr(partitionCacheLines) {
		prefetch.Line(unsafe.Add(unsafe.Pointer(p), line*cacheLine))
	}
}

// prefetchEntry prefetches the entry at a key's home, and the next one, to which a collision moves it.
// The array has slack after its last home.
func (t *entryTable) prefetchEntry(key uint64) {
	if t.count > 0 {
		home := t.home(key)
		prefetch.Line(unsafe.Pointer(t.at(home)))
		prefetch.Line(unsafe.Pointer(t.at(home + 1)))
	}
}
