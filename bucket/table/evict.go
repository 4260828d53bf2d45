package table

import (
	"cmp"
	"math"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// A full table evicts an entry for each new one: an expired entry if there is one, else an entry of
// attempts, else an end record, else the first to expire among those that are not denying. A denying
// entry is never evicted. So a flood of new keys can reset a caller that is within its limit
// (Stats.Evicted), but never admits one that was denied. The job records of a busy key go before all
// of those (evict_crowded.go), and those of automatic IDs first of all (evict_expendable.go).
//
// The search starts in the partition of the new entry and continues through the others. It uses
// TryLock on those, because two checks that search each other's partitions would otherwise
// deadlock. It ends once it has sampled evictSample entries and found a candidate.
//
// A partition without a candidate stores a hint that is valid until its first entry expires
// (nothingToEvictUntil). After a pass over all partitions, the table does the same. So a flood of
// new keys against a table full of denying entries causes one search, not one per key. Adding an
// entry or clearing a denying bit clears both hints.
//
// One check scans at most evictElsewhereEntries entries of other partitions. If it finds no
// candidate, it reports a full table. The next check gets further, because the scanned partitions
// have their hints.

// An evictState is the table-wide state of the search for entries to evict.
type evictState struct {
	cursor       atomic.Uint64 // the partition at which the next round begins
	hintsCleared atomic.Uint64 // how often a partition cleared its hint
	hint         atomic.Pointer[evictHint]
	crowds       crowdState
}

// An evictHint says that until an instant no partition has an entry to drop. It is void if a
// partition has cleared its own hint since the search began: the search may have passed that
// partition before.
type evictHint struct {
	until        bucket.Instant
	hintsCleared uint64 // when the search began
}

// nothingToEvict reports whether a search of all partitions would find nothing.
func (t *Table) nothingToEvict(now bucket.Instant) bool {
	h := t.evict.hint.Load()
	return h != nil && now < h.until && h.hintsCleared == t.evict.hintsCleared.Load()
}

// evictSample is the sample size of an eviction. Of 64 entries, the first to expire is among the
// earliest thirtieth of all with probability 0.9.
const evictSample = 64

// evictElsewhereEntries is how many entries of other partitions one check may scan: about 50 µs.
const evictElsewhereEntries = 1 << 13

// reserveEvicting reserves capacity for k new entries in this partition, evicting others if
// necessary. It never evicts the entries of reqs. It reports whether it succeeded.
func (p *Partition) reserveEvicting(now bucket.Instant, reqs []LimitRequest, k int) bool {
	if int64(k) > p.table.maxEntries.Load() {
		return false
	}
	for p.entryCount()+k > MaxPartitionEntries {
		if n, _ := p.evict(now, reqs); n == 0 {
			return false
		}
	}
	// Each round drops at least one entry, but other checks may take the capacity first.
	for range k + 100 {
		if p.table.reserve(k) {
			return true
		}
		if p.table.freeCapacity(k, p) || p.table.evictFromCrowded(now, p) {
			continue
		}
		if n, _ := p.evict(now, reqs); n == 0 && p.table.evictElsewhere(now, p) == 0 {
			return false
		}
	}
	// After SetMaxEntries, the table is above its maximum until Trim has caught up. The new entries
	// then replace those that were just evicted.
	if p.table.entries.Load() <= p.table.maxEntries.Load() {
		return p.table.reserve(k)
	}
	p.table.entries.Add(int64(k))
	return true
}

// clearEvictHint clears the hint that nothing can be evicted, because an entry was added or stopped
// denying.
func (p *Partition) clearEvictHint() {
	if p.nothingToEvictUntil != 0 {
		p.nothingToEvictUntil = 0
		p.table.evict.hintsCleared.Add(1)
	}
}

// evictElsewhere drops entries of a partition other than p, and returns how many.
func (t *Table) evictElsewhere(now bucket.Instant, p *Partition) int {
	if t.nothingToEvict(now) {
		return 0
	}
	cleared := t.evict.hintsCleared.Load()
	firstExpiry := bucket.Instant(math.MaxInt64)
	allSearched := true
	entriesLeft := evictElsewhereEntries
	start := t.evict.cursor.Load()
	for i := range uint64(len(t.partitions)) {
		at := (start + i) % uint64(len(t.partitions))
		other, hint := &t.partitions[at], p.nothingToEvictUntil
		if other != p {
			if !other.mu.TryLock() {
				allSearched = false
				continue
			}
			n, seen := other.evict(now, nil)
			hint = other.nothingToEvictUntil
			other.mu.Unlock()
			if n > 0 {
				t.evict.cursor.Store(at)
				return n
			}
			entriesLeft -= seen
			if entriesLeft <= 0 {
				return 0
			}
		}
		if hint == 0 {
			allSearched = false
		}
		firstExpiry = min(firstExpiry, hint)
	}
	if allSearched {
		t.evict.hint.Store(&evictHint{firstExpiry, cleared})
	}
	return 0
}

// evict drops expired entries, or else the best candidate, but never an entry of reqs. It returns
// how many entries it dropped and how many it scanned.
func (p *Partition) evict(now bucket.Instant, reqs []LimitRequest) (dropped, seen int) {
	if now < p.nothingToEvictUntil || p.access == Frozen || p.preparedCount > 0 {
		return 0, 0 // a frozen partition must reach the next holder as it is
	}
	v := eviction{p: p, now: now, reqs: reqs, nextExpiry: math.MaxInt64}
	v.scan(&p.own.entryTable, &p.evictCursor)
	for i := 0; i < len(p.others) && !v.enough(); i++ {
		v.scan(&p.others[i].entryTable, &p.evictCursor)
	}
	if v.shouldEvictMark() {
		v.candidate, v.candidateTable = v.mark, v.markTable
	}
	switch {
	case v.dropped > 0:
		p.table.expired.Add(uint64(v.dropped))
	case v.candidate != nil && auxKindOf(v.candidate) == auxEnd:
		v.dropped = p.removeEverywhere(v.candidate.ID) // an incomplete account would apply twice
		p.table.evicted.Add(uint64(v.dropped))
	case v.candidate != nil:
		v.candidateTable.removeEntry(v.candidate)
		p.table.evicted.Add(1)
		v.dropped = 1
	case !v.skippedRequested:
		p.nothingToEvictUntil = v.nextExpiry
	}
	p.release(v.dropped)
	return v.dropped, v.seen
}

// removeEverywhere removes an auxiliary entry from all generations, and returns from how many.
func (gs *generationSet) removeEverywhere(id ID) (removed int) {
	for gen := range gs.generations {
		if e := gen.find(id, counter.FixedFamily); e != nil {
			gen.removeEntry(e)
			removed++
		}
	}
	return removed
}

// An eviction is one search of a partition.
type eviction struct {
	p    *Partition
	now  bucket.Instant
	reqs []LimitRequest

	seen             int            // entries scanned
	dropped          int            // expired entries that were dropped
	skippedRequested bool           // an entry of reqs was skipped, so the next search may find a candidate
	nextExpiry       bucket.Instant // when the first of the denying entries or marks expires, or its lockout ends
	candidate        *entry         // the best entry to evict so far
	candidateTable   *entryTable    // and its table
	marks            int            // marks scanned, which are no candidates (job_series.go)
	mark             *entry         // the last of them
	markTable        *entryTable    // and its table
}

func (v *eviction) enough() bool {
	return v.seen >= evictSample && (v.dropped > 0 || v.candidate != nil)
}

// scan searches one table, starting after *cursor.
func (v *eviction) scan(t *entryTable, cursor *int) {
	for c := 0; c < t.size() && !v.enough(); c++ {
		*cursor++
		if *cursor >= t.size() {
			*cursor = 0
		}
		i := *cursor
		for e := t.at(i); !e.IsEmpty() && v.p.expired(e, v.now) && !v.isRequested(e); {
			// remove moves the next entry here. It may move the candidate too, but once something
			// was dropped the candidate is not used.
			t.remove(i)
			v.dropped++
			v.seen++
		}
		e := t.at(i)
		if e.IsEmpty() {
			continue
		}
		v.seen++
		switch {
		case v.isRequested(e):
			v.skippedRequested = true
		case e.IsDenying() && (lockoutEndOf(e) == 0 || v.now < lockoutEndOf(e)):
			v.nextExpiry = min(v.nextExpiry, cmp.Or(lockoutEndOf(e), e.Expiry()))
		case auxKindOf(e) == auxMark:
			v.marks++
			v.mark, v.markTable = e, t
			v.nextExpiry = min(v.nextExpiry, e.Expiry())
		case v.candidate == nil || evictsBefore(e, v.candidate):
			v.candidate, v.candidateTable = e, t
		}
	}
}

// evictsBefore reports whether e should be evicted before m.
func evictsBefore(e *entry, m *entry) bool {
	if a, b := e.Kind() == counter.Attempts, m.Kind() == counter.Attempts; a != b {
		return a
	}
	if a, b := isSpare(e), isSpare(m); a != b {
		return a
	}
	return e.Expiry() < m.Expiry()
}

func (v *eviction) isRequested(e *entry) bool {
	for i := range v.reqs {
		if v.reqs[i].ID == e.ID {
			return true
		}
	}
	return false
}

// EvictFor evicts entries of other partitions until k entries can be imported into this one. This
// node is about to hold it, so its entries are worth more than ones that are not denying. Denying
// entries are never evicted. It starts with the partitions for which first returns true, and
// returns how many entries it dropped.
//
// The caller must not hold the lock of any partition. Locked partitions are skipped.
func (p *Partition) EvictFor(now bucket.Instant, k int, first func(partition int) bool) (dropped int) {
	now = clamp(now)
	t := p.table
	if t.freeCapacity(k, nil) || t.nothingToEvict(now) {
		return 0
	}
	missing := func() bool { return t.entries.Load()+int64(k) > t.maxEntries.Load() }
	for missing() && t.evictFromCrowded(now, nil) {
		dropped++
	}
	for _, all := range []bool{false, true} {
		for gained := 1; gained > 0; dropped += gained {
			gained = 0
			start := t.evict.cursor.Load()
			for i := range uint64(len(t.partitions)) {
				at := (start + i) % uint64(len(t.partitions))
				if !missing() {
					t.evict.cursor.Store(at)
					return dropped + gained
				}
				if q := &t.partitions[at]; q != p && (all || first(int(at))) && q.mu.TryLock() {
					gained += q.evictFraction(now, evictStep, missing)
					q.mu.Unlock()
				}
			}
		}
	}
	return dropped
}

// evictFraction drops up to a fraction (0 to 1) of the partition's entries, while needed returns true.
func (p *Partition) evictFraction(now bucket.Instant, part float64, needed func() bool) (dropped int) {
	for quota := int(float64(p.entryCount())*part) + 1; dropped < quota && needed(); {
		n, _ := p.evict(now, nil)
		if n == 0 {
			break
		}
		dropped += n
	}
	return dropped
}

// evictStep is the fraction that one partition loses in each round, so that none loses everything.
const evictStep = 1.0 / 16
