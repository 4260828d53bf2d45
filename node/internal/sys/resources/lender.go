package resources

import (
	"cmp"
	"runtime/metrics"
	"sync"
)

// A Table is the counter table of a node.
type Table interface {
	Entries() int64
	EntryBytes() int64
	SetMaxEntries(entries int)
	SetRecall(recall func(entries int64) bool)
}

const (
	// The table keeps 1/tableKeptDivisor of its memory, and room for tableGrowthPercent of its entries.
	// That is enough to take over the partitions of one of three members.
	tableKeptDivisor, tableGrowthPercent = 3, 160
	// lendingPercent is the part of the memory limit beyond which nothing is lent, whatever the
	// budgets say. They rely on estimates of what a connection or a request takes.
	lendingPercent = 70
)

// A tableLender lends the ports the memory that the table does not need, by lowering its capacity.
// The capacity stays above the entries, so a loan evicts no counter. Denying counters that arrive
// from another node recall the loan if they do not fit. It is the budget.Lender of a node. The zero
// value lends nothing.
type tableLender struct {
	cost entryCost

	mu         sync.Mutex // protects the following fields
	table      Table      // nil until the node has started
	bytes      int64      // plan.tableBytes
	maxEntries int        // the operator's capacity, which is never lent; 0 if there is none
	lent       int64
	// By the last measurement of the process, mayLend bytes can be lent, and the table has room for
	// mayHold entries. The process is excess bytes above its soft limit.
	mayLend, mayHold, excess int64
	// recalledFor is the capacity that denying counters have needed, until the ports have returned its
	// memory. It is 0 at other times.
	recalledFor int64
}

// resize sets the memory of the table, and its capacity. bytes is 0 if memory has no known limit.
func (l *tableLender) resize(table Table, bytes int64, maxEntries int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.table, l.bytes, l.maxEntries = table, bytes, maxEntries
	table.SetRecall(l.recall)
	l.setCapacity()
}

// observe records the memory limit of the process, and what it uses of that besides the table.
func (l *tableLender) observe(limit, live int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	used := live + l.table.EntryBytes()
	l.mayLend = l.lent + limit/100*lendingPercent - used
	l.excess = used - limit/100*softLimitPercent
	l.mayHold = l.table.Entries() + max(-l.excess, 0)/(entryBytes+l.cost.fileBytes)
	if l.recalledBytes() == 0 {
		l.recalledFor = 0
	}
	l.setCapacity()
}

// recall raises the capacity to entries, unless the table could not hold them without a loan either.
// The ports return the memory afterward. Until then it comes out of what the soft limit leaves free.
func (l *tableLender) recall(entries int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lent == 0 || l.maxEntries > 0 || entries > int64(l.cost.entriesIn(l.bytes)) {
		return false
	}
	l.recalledFor = max(l.recalledFor, entries)
	l.setCapacity()
	return true
}

// Recalled implements budget.Lender.
func (l *tableLender) Recalled() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.recalledBytes()
}

// recalledBytes returns the part of the loan that denying counters occupy. The caller holds l.mu.
func (l *tableLender) recalledBytes() int64 {
	if l.recalledFor == 0 {
		return 0
	}
	return min(max(l.cost.bytesFor(l.recalledFor)+l.lent-l.bytes, l.excess, 0), l.lent)
}

// Spare implements budget.Lender.
func (l *tableLender) Spare() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bytes == 0 {
		return 0
	}
	needed := l.cost.bytesFor(int64(l.maxEntries))
	if l.maxEntries == 0 {
		needed = max(l.bytes/tableKeptDivisor, l.cost.bytesFor(max(l.table.Entries()*tableGrowthPercent/100, minEntries)))
	}
	// The table frees the memory of expired entries late.
	needed = max(needed, l.table.EntryBytes(), l.cost.bytesFor(l.recalledFor))
	return max(min(l.bytes-needed, l.mayLend), 0)
}

// Lend implements budget.Lender.
func (l *tableLender) Lend(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lent = bytes
	l.setCapacity()
}

func (l *tableLender) lentBytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lent
}

// isLarge reports whether the table keeps most of its memory for itself.
func (l *tableLender) isLarge() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes > 0 && (l.maxEntries > 0 || l.cost.bytesFor(l.table.Entries()*tableGrowthPercent/100) > l.bytes*3/4)
}

// fullByLoan returns the capacity of the table and the loan, if it is full and has lent memory.
func (l *tableLender) fullByLoan() (capacity int, lent int64, isFull bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lent == 0 || l.capacity() >= cmp.Or(l.maxEntries, l.cost.entriesIn(l.bytes)) {
		return 0, 0, false
	}
	return l.capacity(), l.lent, l.table.Entries() >= int64(l.capacity())*99/100
}

// capacity returns how many entries fit in the memory that is not lent. If the borrowers take more than
// their budgets estimate, the table stops growing earlier. The caller holds l.mu.
func (l *tableLender) capacity() int {
	entries := l.cost.entriesIn(l.bytes - l.lent)
	if l.lent > 0 {
		entries = min(entries, int(max(l.mayHold, minEntries)))
		entries = max(entries, int(l.recalledFor))
	}
	return cmp.Or(l.maxEntries, entries)
}

func (l *tableLender) setCapacity() {
	if l.bytes > 0 {
		l.table.SetMaxEntries(l.capacity())
	}
}

// liveBytes returns the memory that no garbage collection would free: the live heap, the stacks, the
// gaps between objects and the runtime's own records. In a flood the last two reach a fifth of the heap.
func liveBytes() int64 {
	samples := [...]metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/metadata/mspan/inuse:bytes"}, {Name: "/memory/classes/metadata/other:bytes"},
	}
	metrics.Read(samples[:])
	var sum uint64
	for _, s := range samples {
		sum += s.Value.Uint64()
	}
	return int64(sum)
}
