package table

import (
	"math"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// A full table evicts an entry for each new one: an expired entry if there is one, else one of those
// that are worth least (evict_worth.go). A denying entry is never evicted. So a flood of new keys
// evicts its own counters, and never admits a caller that was denied. The job records of a busy key
// go before all of those (evict_crowded.go), and those of automatic IDs first of all
// (evict_expendable.go).
//
// The search starts in the partition of the new entry and continues through the others. It uses
// TryLock on those, because two checks that search each other's partitions would otherwise
// deadlock. It usually ends after shortSample entries, with a candidate below the table's evictBar.
// Otherwise the bar doubles with each longSample, until it has a candidate. So a partition that has only
// valuable entries keeps them while other partitions have cheap ones: to evict an entry that is worth
// 1,000 times the last one, a search must first scan 1,120 others. After a check, the bar stays as
// high as its search has raised it. That keeps the average search short: if cheap entries are rarer
// than one in 30, valuable ones are evicted until they are not.
//
// A partition without a candidate stores a hint that is valid until its first entry expires
// (nothingToEvictUntil). After a pass over all partitions, the table does the same. So a flood of
// new keys against a table full of denying entries causes one search, not one per key. Adding an
// entry or clearing a denying bit clears both hints.
//
// One check scans at most maxEvictScan entries, and the rest of that partition. If it finds no
// candidate, it reports a full table. The next check gets further, because the scanned partitions
// have their hints.

// An evictState is the table-wide state of the search for entries to evict.
type evictState struct {
	cursor       atomic.Uint64 // the partition at which the next round begins
	hintsCleared atomic.Uint64 // how often a partition cleared its hint
	hint         atomic.Pointer[evictHint]
	stride       uint64 // from one partition of a round to the next; see strideFor
	bar          evictBar
	history      evictHistory
	crowds       crowdState
}

// strideFor returns a step that visits all of n partitions, and spreads any few visits over their whole range.
// Neighbors are alike: the first ones of a snapshot, for example, have filled the table with their cheap entries.
func strideFor(n int) uint64 {
	stride := uint64(float64(n) / math.Phi)
	for !areCoprime(stride, uint64(n)) {
		stride++
	}
	return stride
}

func areCoprime(a, b uint64) bool {
	for b != 0 {
		a, b = b, a%b
	}
	return a == 1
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

// The sample sizes of an eviction.
const (
	shortSample = 10
	// evictSample is how many entries of one generation are compared before the search moves on.
	evictSample = 64
	// longSample counts entries and partitions.
	longSample = 112
)

// maxEvictScan is how many entries one check may scan: about 50 µs.
const maxEvictScan = 1 << 13

// reserveEvicting reserves capacity for k new entries in this partition, evicting others if
// necessary. It never evicts the entries of reqs. It reports whether it succeeded.
func (p *Partition) reserveEvicting(now bucket.Instant, reqs []LimitRequest, k int) bool {
	if int64(k) > p.table.maxEntries.Load() {
		return false
	}
	for p.entryCount()+k > MaxPartitionEntries {
		if p.evictHere(now, reqs) == 0 {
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
		if p.evictCheapest(now, reqs) == 0 {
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

// evictHere drops entries of this partition, but none of reqs. It returns how many.
func (p *Partition) evictHere(now bucket.Instant, reqs []LimitRequest) int {
	s := search{held: p, now: now, reqs: reqs}
	s.visit(p)
	return s.finish(priceless)
}

// evictCheapest drops entries of this partition or another, but none of reqs. It returns how many.
func (p *Partition) evictCheapest(now bucket.Instant, reqs []LimitRequest) int {
	bar := p.table.evict.bar.load()
	s := search{held: p, now: now, reqs: reqs, bar: bar}
	s.visit(p)
	dropped := s.continueInTable(priceless)
	if s.bar > bar && dropped > 0 {
		p.table.evict.bar.store(min(s.bar, highestBar))
	}
	return dropped
}

// evictForImport drops entries that are worth at most ceiling, and returns how many. It does not favor this partition,
// whose entries the import may bring back.
func (p *Partition) evictForImport(now bucket.Instant, ceiling worth) int {
	s := search{held: p, now: now, bar: p.table.evict.bar.load()}
	return s.continueInTable(ceiling)
}

// A search looks for an entry to evict. The partition of its candidate stays locked until finish.
type search struct {
	held *Partition // locked by the caller
	now  bucket.Instant
	reqs []LimitRequest // of the held partition; their entries stay
	bar  worth

	hasVisitedHeld bool
	sinceRise      int // entries and partitions searched since bar last rose
	seen           int // entries scanned
	dropped        int // expired entries that were dropped
	best           candidate
}

// A candidate is an entry that may be evicted. The zero value is none.
type candidate struct {
	entry     *entry
	table     *entryTable
	partition *Partition
	worth     worth
}

func (c *candidate) isCheaperThan(other *candidate) bool {
	return c.entry != nil && (other.entry == nil || c.worth < other.worth)
}

func (s *search) isOver() bool {
	if s.dropped > 0 || s.seen >= maxEvictScan {
		return true
	}
	return s.best.entry != nil && s.best.worth <= s.bar
}

// continueInTable searches the partitions in turn, unless the search is over. It then evicts the candidate if that is
// worth at most ceiling, and returns how many entries were dropped.
func (s *search) continueInTable(ceiling worth) int {
	t := s.held.table
	if !s.isOver() && !t.nothingToEvict(s.now) {
		s.visitAll(t)
	}
	if s.dropped == 0 && s.best.entry != nil {
		t.evict.bar.follow(s.best.worth)
	}
	return s.finish(ceiling)
}

func (s *search) visitAll(t *Table) {
	cleared := t.evict.hintsCleared.Load()
	firstHint := bucket.Instant(math.MaxInt64)
	at := t.evict.cursor.Load()
	for range t.partitions {
		firstHint = min(firstHint, s.visit(&t.partitions[at]))
		at = (at + t.evict.stride) % uint64(len(t.partitions))
		if s.isOver() {
			t.evict.cursor.Store(at)
			return
		}
	}
	if firstHint > s.now {
		t.evict.hint.Store(&evictHint{firstHint, cleared})
	}
}

// visit samples a partition. It returns until when that has nothing to evict, or 0 if that is unknown.
func (s *search) visit(p *Partition) (hint bucket.Instant) {
	v := sample{p: p, now: s.now, bar: s.bar, nextExpiry: math.MaxInt64}
	switch {
	case p != s.held:
		if !p.mu.TryLock() {
			return 0
		}
	case s.hasVisitedHeld:
		return p.nothingToEvictUntil
	default:
		s.hasVisitedHeld, v.reqs = true, s.reqs
	}
	v.take()
	for s.sinceRise += 1 + v.seen; s.sinceRise >= longSample; s.sinceRise -= longSample {
		s.bar *= 2
	}
	s.seen += v.seen
	s.dropped += v.dropped
	hint = p.nothingToEvictUntil
	if v.best.isCheaperThan(&s.best) {
		s.best, p = v.best, s.best.partition
	}
	s.unlock(p)
	return hint
}

func (s *search) unlock(p *Partition) {
	if p != nil && p != s.held {
		p.mu.Unlock()
	}
}

// finish evicts the candidate if nothing has expired and it is worth at most ceiling. It returns how many entries the
// search has dropped.
func (s *search) finish(ceiling worth) int {
	if c := &s.best; s.dropped == 0 && c.entry != nil && c.worth <= ceiling {
		s.dropped = c.evict(s.now)
	}
	s.unlock(s.best.partition)
	return s.dropped
}

func (c *candidate) evict(now bucket.Instant) (dropped int) {
	p := c.partition
	if isCounter(c.entry) {
		p.table.evict.history.add(c.entry.ID, c.entry.Spent(now).Hits, p.table.maxEntries.Load())
	}
	p.markUnsaved(c.entry)
	if auxKindOf(c.entry) == auxEnd {
		dropped = p.removeEverywhere(c.entry.ID) // an incomplete account would apply twice
	} else {
		c.table.removeEntry(c.entry)
		dropped = 1
	}
	p.table.evicted.Add(uint64(dropped))
	p.release(dropped)
	return dropped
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
