package table

import "github.com/stint-limiter/stint/bucket"

// Expire drops expired lines from the next n partitions, in turn, and returns how many it dropped.
// Call it regularly: it frees memory, and changes no answer, because an expired line counts
// nothing. It locks one partition at a time, for one pass over its lines (about 2,000 in a table of
// 8 million). Partitions that are mostly empty afterwards shrink.
func (t *Table) Expire(now bucket.Instant, n int) int {
	now = clamp(now)
	dropped := 0
	for range min(n, len(t.partitions)) {
		dropped += t.partitions[t.expireCursor.Add(1)%uint64(len(t.partitions))].expire(now)
	}
	return dropped
}

func (p *Partition) expire(now bucket.Instant) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.expireLocked(now)
}

func (p *Partition) expireLocked(now bucket.Instant) int {
	dropped := 0
	for gen := range p.generations {
		dropped += p.expireIn(&gen.entryTable, now)
	}
	p.dropEmptyGenerations()
	p.release(dropped)
	p.table.expired.Add(uint64(dropped))
	return dropped
}

// expireIn keeps an expired line for a moment if a copy elsewhere has yet to hear of its last change.
func (p *Partition) expireIn(t *entryTable, now bucket.Instant) int {
	dropped := t.removeIf(func(e *entry) bool { return p.expired(e, now) && !p.hasUnsentChange(e, now) })
	p.shrink(t, 1)
	return dropped
}

// SetMaxEntries changes how many lines the table may have. If it has more, they stay until Trim drops
// them.
func (t *Table) SetMaxEntries(n int) { t.maxEntries.Store(int64(max(1, n))) }

// MaxEntries returns how many lines the table may have.
func (t *Table) MaxEntries() int { return int(t.maxEntries.Load()) }

// Trim drops lines from the next n partitions, in turn, while the table has more than SetMaxLines
// allows. Every partition loses the same share. Lines that deny stay. It returns how many lines it
// dropped.
func (t *Table) Trim(now bucket.Instant, n int) (dropped int) {
	now = clamp(now)
	for range min(n, len(t.partitions)) {
		entries, capacity := t.entries.Load(), t.maxEntries.Load()
		if entries <= capacity {
			break
		}
		dropped += t.partitions[t.trimCursor.Add(1)%uint64(len(t.partitions))].trim(now, float64(entries-capacity)/float64(entries))
	}
	return dropped
}

// trim drops a share (0 to 1) of the partition's lines, and frees their memory.
func (p *Partition) trim(now bucket.Instant, part float64) (dropped int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	dropped = p.evictFraction(now, part, func() bool { return true })
	for gen := range p.generations {
		p.shrink(&gen.entryTable, 8)
	}
	return dropped
}

// shrink frees the memory that a table no longer needs, if that is more than one part in `parts` of
// what it needs.
func (p *Partition) shrink(t *entryTable, parts int) {
	before, size := t.bytes(), uint64(t.count+t.count/4+4)
	switch need := sizeFor(size); {
	case t.count == 0:
		t.drop()
	case t.size() > need+need/parts:
		t.rehash(size, slack(size))
	}
	p.table.bytes.Add(t.bytes() - before)
}
