package table

import (
	"cmp"
	"math"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
)

// A full table makes room for a new line by dropping another: an expired line if there is one, else
// a line of attempts, else the line that expires first and does not deny. Memory pressure never
// drops a line that denies. So a flood of new keys can reset a caller that is within its limit,
// which is counted (Stats.Evicted), but it never lets one through that was denied.
//
// The search begins in the partition of the new line, and goes on through the others. It uses
// TryLock there: two checks that search in each other's partitions would otherwise wait for each
// other for ever. It ends as soon as it has seen evictSample lines and found something to drop.
//
// If a whole partition has nothing to drop, it notes until when that is so: until its first line
// expires (nothingToEvictUntil). After a round through all partitions the table notes the same. So
// a flood of new keys against a table full of denying lines searches once, not once per key.
// Whoever adds a line or makes one stop denying clears both hints.
//
// A single check looks at evictElsewhereLines lines of other partitions at most. If it finds
// nothing among them, it is told that the table is full. The next check gets further, because the
// partitions that were searched have their hints.

// An evictState is what a table knows of lines that could be evicted.
type evictState struct {
	cursor       atomic.Uint64 // the partition at which the next round begins
	hintsCleared atomic.Uint64 // how often a partition cleared its hint
	hint         atomic.Pointer[evictHint]
}

// An evictHint says that until an instant no partition has a line to drop. It is void if a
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

// evictSample is how many lines are looked at if there are lines to drop. Of 64 lines, the one that
// expires first is among the first thirtieth of all with probability 0.9.
const evictSample = 64

// evictElsewhereEntries is how many lines of other partitions one check looks at: about 50 µs.
const evictElsewhereEntries = 1 << 13

// reserveEvicting reserves room for k new lines of this partition, and drops others if it must. It
// spares the lines of wants. It returns false if there is no room.
func (p *Partition) reserveEvicting(now bucket.Instant, reqs []LimitRequest, k int) bool {
	if int64(k) > p.table.maxEntries.Load() {
		return false
	}
	for p.entryCount()+k > MaxPartitionEntries {
		if n, _ := p.evict(now, reqs); n == 0 {
			return false
		}
	}
	// Each round drops at least one line, but other checks may take the room first.
	for range k + 100 {
		if p.table.reserve(k) {
			return true
		}
		if n, _ := p.evict(now, reqs); n == 0 && p.table.evictElsewhere(now, p) == 0 {
			return false
		}
	}
	// After SetMaxLines, the table is above its maximum until Trim has caught up. The new lines
	// then take the place of those that were just dropped.
	if p.table.entries.Load() <= p.table.maxEntries.Load() {
		return p.table.reserve(k)
	}
	p.table.entries.Add(int64(k))
	return true
}

// clearEvictHint clears the hint that nothing can be evicted, because a line was added or stopped
// denying.
func (p *Partition) clearEvictHint() {
	if p.nothingToEvictUntil != 0 {
		p.nothingToEvictUntil = 0
		p.table.evict.hintsCleared.Add(1)
	}
}

// evictElsewhere drops lines of a partition other than p, and returns how many.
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

// evict drops expired lines, or else the one line that can best be spared. It spares the lines of
// wants. It returns how many lines it dropped and how many it looked at.
func (p *Partition) evict(now bucket.Instant, reqs []LimitRequest) (dropped, seen int) {
	if now < p.nothingToEvictUntil || p.access == Frozen || p.preparedCount > 0 {
		return 0, 0 // a frozen partition must reach the next holder as it is
	}
	v := eviction{p: p, now: now, reqs: reqs, nextExpiry: math.MaxInt64}
	v.scan(&p.own.entryTable, &p.evictCursor)
	for i := 0; i < len(p.others) && !v.enough(); i++ {
		v.scan(&p.others[i].entryTable, &p.evictCursor)
	}
	switch {
	case v.dropped > 0:
		p.table.expired.Add(uint64(v.dropped))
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

// An eviction is one search of a partition.
type eviction struct {
	p    *Partition
	now  bucket.Instant
	reqs []LimitRequest

	seen             int            // lines looked at
	dropped          int            // expired lines that were dropped
	skippedRequested bool           // a line of wants was spared, so there may be something to drop next time
	nextExpiry       bucket.Instant // when the first of the denying lines expires, or its lockout ends
	candidate        *entry         // the line that can best be spared
	candidateTable   *entryTable    // and its table
}

func (v *eviction) enough() bool {
	return v.seen >= evictSample && (v.dropped > 0 || v.candidate != nil)
}

// scan looks through one table, from *cursor on.
func (v *eviction) scan(t *entryTable, cursor *int) {
	for c := 0; c < t.size() && !v.enough(); c++ {
		*cursor++
		if *cursor >= t.size() {
			*cursor = 0
		}
		i := *cursor
		for e := t.at(i); !e.empty() && v.p.expired(e, v.now) && !v.isRequested(e); {
			// remove moves the next line here. It may move the candidate too, but once something
			// was dropped the candidate is not used.
			t.remove(i)
			v.dropped++
			v.seen++
		}
		e := t.at(i)
		if e.empty() {
			continue
		}
		v.seen++
		switch {
		case v.isRequested(e):
			v.skippedRequested = true
		case e.denying() && (e.lockoutEnd() == 0 || v.now < e.lockoutEnd()):
			v.nextExpiry = min(v.nextExpiry, cmp.Or(e.lockoutEnd(), e.expiry()))
		case v.candidate == nil || e.evictBefore(v.candidate):
			v.candidate, v.candidateTable = e, t
		}
	}
}

// evictBefore reports whether l can better be spared than m.
func (e *entry) evictBefore(m *entry) bool {
	if a, b := e.kind() == attempts, m.kind() == attempts; a != b {
		return a
	}
	return e.expiry() < m.expiry()
}

func (v *eviction) isRequested(e *entry) bool {
	for i := range v.reqs {
		if v.reqs[i].ID == e.id {
			return true
		}
	}
	return false
}

// EvictFor drops lines of other partitions, so that k lines can arrive in this one. This node is
// about to hold it, so its lines are worth more than some that would only begin afresh. Lines that
// deny are never dropped. The partitions for which first returns true lose lines first, then all
// do. It returns how many lines it dropped.
//
// The caller must not hold the lock of a partition. Partitions that are locked at the moment are
// passed over.
func (p *Partition) EvictFor(now bucket.Instant, k int, first func(partition int) bool) (dropped int) {
	now = clamp(now)
	t := p.table
	if t.nothingToEvict(now) {
		return 0
	}
	missing := func() bool { return t.entries.Load()+int64(k) > t.maxEntries.Load() }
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

// evictFraction drops a part (0 to 1) of the partition's lines, as long as needed returns true.
func (p *Partition) evictFraction(now bucket.Instant, part float64, needed func() bool) (dropped int) {
	for capacity := int(float64(p.entryCount())*part) + 1; dropped < capacity && needed(); {
		n, _ := p.evict(now, nil)
		if n == 0 {
			break
		}
		dropped += n
	}
	return dropped
}

// evictStep is how much a partition loses before the next one must give, so that none loses all.
const evictStep = 1.0 / 16
