package overrides

import (
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// This file enforces the capacity of a table.

// MaxRecords bounds the active overrides and blocks. Together with inactive records that are still retained,
// there may be twice as many.
const MaxRecords = 100_000

var (
	// ErrFull is returned by Put when MaxRecords are active.
	ErrFull = fmt.Errorf("the maximum of %d overrides and blocks is reached: remove some first", MaxRecords)

	errWildcards       = fmt.Errorf("the maximum of %d wildcard overrides and blocks is reached: remove some first", maxWildcards)
	errTooManyRetained = fmt.Errorf("the maximum of %d overrides and blocks, including expired and removed ones, is reached: nodes retain those for up to 90 days", 2*MaxRecords)
)

// The heap usage of a record, apart from its strings and its entry in the store. TestBytesCoverTheHeap verifies these.
const (
	recordBytes = 250 // the fields beyond its header
	entryBytes  = 130 // its entry in the table, and its slot in the map
	indexBytes  = 720 // its nodes in the index, while it is active
	limitBytes  = 96  // one parsed limit

	listedRuleBytes = 24 // one of ForRules or NotForRules
)

// Bytes implements replica.Sizer.
func (r *Record) Bytes() int64 {
	n := len(r.Key) + len(r.Policy) + len(r.Rule)
	layers := r.Layers()
	for i, layer := range layers {
		n += recordBytes + len(layer.Reason) + len(layer.Author)
		for _, rule := range slices.Concat(layer.ForRules, layer.NotForRules) {
			n += listedRuleBytes + len(rule)
		}
		if isOnTop := i < len(layers)-1; isOnTop { // entry.bytes has the index of the lowest
			n += indexBytes/2 + limitBytes*len(layer.Limits)
		}
	}
	return int64(n)
}

// bytes estimates the memory of an entry in the table.
func (e *entry) bytes() int64 {
	if e.inactive {
		return entryBytes
	}
	return int64(entryBytes + indexBytes + 2*len(e.indexKey) + limitBytes*len(e.Limits))
}

// totalBytes adds the memory in the store.
func (e *entry) totalBytes() int64 {
	if e.stored == nil {
		return e.bytes()
	}
	return e.bytes() + e.stored.Bytes()
}

// Bytes implements replica.Index.
func (t *Table) Bytes() int64 { return t.bytes.Load() }

// TotalBytes is Bytes with the memory of the records in the store.
func (t *Table) TotalBytes() int64 { return t.totalBytes.Load() }

// Shortage returns a warning for the operator if percent of a maximum number of records is reached, or else "".
func (t *Table) Shortage(percent int) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	const warning = "%d of at most %d %soverrides and blocks are set. Beyond that, new ones are refused. Remove some."
	if active := t.listed.Len(); active*100 >= MaxRecords*percent {
		return fmt.Sprintf(warning, active, MaxRecords, "")
	}
	if wildcards := len(t.index.Load().groups); wildcards*100 >= maxWildcards*percent {
		return fmt.Sprintf(warning, wildcards, maxWildcards, "wildcard ")
	}
	return ""
}

// SetBudget makes Put call admit with the bytes that a new override or block adds, and return its error. free returns
// how much of the budget is unused. Neither may call the store or the table, except for Bytes and TotalBytes. Call SetBudget before
// the first Put.
func (t *Table) SetBudget(admit func(bytes int64) error, free func() int64) {
	t.admit, t.freeBytes = admit, free
}

// checkCapacity implements replica.Kind.Admit.
func (t *Table) checkCapacity(replaced, stored *replica.Entry, held replica.Counts) error {
	if stored.Removed {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	e := newEntry(stored.Value.(*Record), stored)
	growth, isNew := e.totalBytes(), true
	if replaced != nil {
		old := t.entryOf(replaced.Value.(*Record))
		growth, isNew = growth-old.totalBytes(), old.inactive
	}
	switch {
	case isNew && t.listed.Len() >= MaxRecords && e.Kind != Shadow:
		return ErrFull
	case replaced == nil && held.All >= 2*MaxRecords:
		return errTooManyRetained
	case isWildcard(e.indexKey) && len(t.index.Load().groups) >= maxWildcards && t.match(e.indexKey) == nil:
		return errWildcards
	case t.admit == nil || e.Kind == Shadow: // shadow mode must work however little memory is left
		return nil
	case !isNew && growth <= smallGrowth:
		return nil
	}
	return t.admit(growth)
}

// smallGrowth is how much a changed record may grow without a check. A new version is a little
// longer than the one that it replaces, and a full node should still accept it.
const smallGrowth = 64

// count adds an entry to the totals and the list. Call uncount before changing e.inactive.
func (t *Table) count(e *entry) {
	t.bytes.Add(e.bytes())
	t.totalBytes.Add(e.totalBytes())
	if e.inactive {
		t.inactive++
		t.inactiveBytes += e.totalBytes()
		return
	}
	t.countActive(e, 1)
	t.listed.ReplaceOrInsert(e)
	if e.Expires > 0 {
		t.nextExpiry = min(t.nextExpiry, e.Expires)
	}
}

func (t *Table) uncount(e *entry) {
	t.bytes.Add(-e.bytes())
	t.totalBytes.Add(-e.totalBytes())
	if e.inactive {
		t.inactive--
		t.inactiveBytes -= e.totalBytes()
		return
	}
	t.countActive(e, -1)
	t.listed.Delete(e)
}

func (t *Table) countActive(e *entry, n int) {
	t.bytes.Add(t.plain.count(e.Record, n))
	if e.Policy == DirectPolicy {
		t.activeDirect += n
	}
	if e.isFoundByHash() {
		t.activeHashed += n
	}
	if e.mayHaveSlash() {
		t.activeSlashed += n
	}
	if name := e.hashedName(); name != "" {
		t.activeHashedNames[name] += n
		if t.activeHashedNames[name] == 0 {
			delete(t.activeHashedNames, name)
		}
	}
}
