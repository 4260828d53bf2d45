package table

import (
	"runtime"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
)

// Each check with an ID leaves a job record in the partition of its key. One busy key can so fill a small table,
// while a new entry of any other partition finds only counters to evict. A full table therefore first takes job
// records from a crowded partition, which is one that is much larger than the others.
//
// For example, 6,000 keys have 3 entries in each partition, and another key has 8,000 job records. New entries
// replace those records until their partition is down to about 70 entries.

const (
	// crowdSearchPause follows a search that has freed nothing, because each one locks all partitions in turn.
	crowdSearchPause bucket.Instant = 100_000
	// maxLockAttempts bounds the wait for other partitions. The crowded one is also the busiest.
	maxLockAttempts = 100
)

type crowdState struct {
	crowded    atomic.Pointer[crowd] // nil if none is known
	nextSearch atomic.Int64          // an Instant
}

type crowd struct {
	partition *Partition
	usualSize int // the most entries of a partition that is not crowded
}

// evictFromCrowded drops a job record of a crowded partition, and reports whether there was one. held is the
// partition whose lock the caller holds, or nil.
func (t *Table) evictFromCrowded(now bucket.Instant, held *Partition) bool {
	state := &t.evict.crowds
	locks := lockBudget{held: held, attempts: maxLockAttempts}
	if known := state.crowded.Load(); known != nil {
		if known.evict(now, &locks) {
			return true
		}
		state.crowded.CompareAndSwap(known, nil)
	}
	due := state.nextSearch.Load()
	if int64(now) < due || !state.nextSearch.CompareAndSwap(due, int64(now+crowdSearchPause)) {
		return false
	}
	locks.attempts = maxLockAttempts
	largest := t.largestPartition(&locks)
	// The margin makes each search pay for many evictions.
	if largest.size < largest.usualSize+evictSample || !largest.evict(now, &locks) {
		return false
	}
	state.crowded.Store(new(largest.crowd))
	state.nextSearch.Store(0)
	return true
}

type sizedCrowd struct {
	crowd
	size int
}

func (t *Table) largestPartition(locks *lockBudget) (largest sizedCrowd) {
	entries, inUse := 0, 0
	for i := range t.partitions {
		p := &t.partitions[i]
		if !locks.lock(p) {
			continue
		}
		size := p.entryCount()
		if size > 0 || p.access == Open {
			inUse++
		}
		locks.unlock(p)
		entries += size
		if size > largest.size {
			largest.partition, largest.size = p, size
		}
	}
	largest.usualSize = 2*(entries-largest.size)/max(inUse-1, 1) + evictSample
	return largest
}

func (c *crowd) evict(now bucket.Instant, locks *lockBudget) bool {
	p := c.partition
	if !locks.lock(p) {
		return false
	}
	defer locks.unlock(p)
	return p.entryCount() > c.usualSize && p.access != Frozen && p.preparedCount == 0 && p.evictJobRecord(now)
}

// evictJobRecord drops the oldest job record of a sample, unless other entries are what fills the partition.
func (p *Partition) evictJobRecord(now bucket.Instant) bool {
	in := p.largestGeneration()
	var oldest *entry
	records, seen := 0, 0
	for i := 0; i < in.size() && seen < evictSample; i++ {
		p.evictCursor = (p.evictCursor + 1) % in.size()
		e := in.at(p.evictCursor)
		if e.IsEmpty() {
			continue
		}
		seen++
		if auxKindOf(e) == auxJob {
			records++
			if oldest == nil || e.Expiry() < oldest.Expiry() {
				oldest = e
			}
		}
	}
	if 2*records <= seen {
		return false
	}
	if oldest.IsActive(now) {
		p.table.jobsEvicted.Add(1)
	}
	p.markUnsaved(oldest)
	in.removeEntry(oldest)
	p.release(1)
	return true
}

// A lockBudget locks further partitions. It never blocks, because their holders may wait for the held one.
type lockBudget struct {
	held     *Partition
	attempts int // that may still fail
}

func (b *lockBudget) lock(p *Partition) bool {
	for p != b.held && !p.mu.TryLock() {
		if b.attempts == 0 {
			return false
		}
		b.attempts--
		runtime.Gosched()
	}
	return true
}

func (b *lockBudget) unlock(p *Partition) {
	if p != b.held {
		p.mu.Unlock()
	}
}
