package overrides

import (
	"fmt"
	"time"
)

// This file enforces the capacity of a table. Only the node that an operator calls rejects a
// record: if merging did, two full tables would never converge.

// MaxRecords bounds the active overrides, blocks and revocations. Together with inactive records
// that are still retained, there may be twice as many.
const MaxRecords = 100_000

// maxRecordsWithResets keeps resets for other regions from crowding out overrides and blocks.
const maxRecordsWithResets = MaxRecords * 3 / 2

var errTooManyResets = fmt.Errorf("the nodes already retain %d overrides, blocks and resets", maxRecordsWithResets)

var (
	// ErrFull is returned by Put when MaxRecords are active.
	ErrFull = fmt.Errorf("the maximum of %d overrides and blocks is reached: remove some first", MaxRecords)

	errWildcards       = fmt.Errorf("the maximum of %d wildcard overrides and blocks is reached: remove some first", maxWildcards)
	errTooManyRetained = fmt.Errorf("the maximum of %d overrides and blocks, including expired and removed ones, is reached: nodes retain those for up to 90 days", 2*MaxRecords)
)

// The heap usage of a record, apart from its strings. TestBytesCoverTheHeap verifies these.
const (
	entryBytes = 572 // the entry, and its slots in the maps
	indexBytes = 720 // its nodes in the index, while it is active
	limitBytes = 96  // one parsed limit
)

// bytes estimates the memory of an entry.
func (e *entry) bytes() int64 {
	n := entryBytes + cap(e.raw) + len(e.Key) + len(e.Reason) + len(e.Author) + len(e.Policy) + len(e.Rule) + cap(e.Counters)
	for _, f := range e.Files {
		n += cap(f.Text) + cap(f.gzip)
	}
	if e.Past != nil {
		n += cap(e.Past.Archive)
	}
	if e.Sent != nil {
		n += len(e.raw) // its decoded copy
	}
	if top := e.OnTop; top != nil {
		n += entryBytes + len(top.Reason) + len(top.Author) + limitBytes*len(top.Limits)
	}
	if e.isListed() && !e.inactive {
		n += indexBytes + 2*len(e.indexKey) + limitBytes*len(e.Limits)
	}
	return int64(n)
}

// Bytes estimates the memory of all records.
func (t *Table) Bytes() int64 { return t.bytes.Load() }

// SetBudget makes Put call admit with the bytes that a new override or block adds, and return its
// error. admit must not call the table, except for Bytes. Call SetBudget before the first Put.
func (t *Table) SetBudget(admit func(bytes int64) error) { t.admit = admit }

// checkCapacity returns an error if e does not fit in place of old, which may be nil.
func (t *Table) checkCapacity(now time.Time, old, e *entry) error {
	if e.Kind == Reset && len(t.all) >= maxRecordsWithResets {
		return errTooManyResets
	}
	if e.Removed || !e.isCounted() {
		return nil
	}
	err := t.exceeded(old, e)
	if err != nil && t.expire(now) {
		err = t.exceeded(t.all[e.id], e)
	}
	return err
}

// isCounted reports whether a record counts toward MaxRecords.
func (r *Record) isCounted() bool { return r.isListed() || r.Kind == Revocation }

func (t *Table) exceeded(old, e *entry) error {
	growth := e.bytes()
	if old != nil {
		growth -= old.bytes()
	}
	isNew := old == nil || old.inactive
	switch {
	case isNew && t.active >= MaxRecords && e.Kind != Shadow:
		return ErrFull
	case old == nil && len(t.all) >= 2*MaxRecords:
		return errTooManyRetained
	case isWildcard(e.indexKey) && len(t.index.Load().groups) >= maxWildcards && t.match(e.indexKey) == nil:
		return errWildcards
	case t.admit == nil || !e.isListed() || e.Kind == Shadow: // these must work however little memory is left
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
	if e.inactive && e.isListed() {
		t.inactive++
		t.inactiveBytes += e.bytes()
	}
	if e.inactive {
		return
	}
	if e.isCounted() {
		t.countActive(e, 1)
	}
	if e.isListed() {
		t.listed.ReplaceOrInsert(e)
	}
	if e.Expires > 0 {
		t.nextExpiry = min(t.nextExpiry, e.Expires)
	}
}

func (t *Table) uncount(e *entry) {
	t.bytes.Add(-e.bytes())
	if e.inactive && e.isListed() {
		t.inactive--
		t.inactiveBytes -= e.bytes()
	}
	if e.inactive {
		return
	}
	if e.isCounted() {
		t.countActive(e, -1)
	}
	if e.isListed() {
		t.listed.Delete(e)
	}
}

func (t *Table) countActive(e *entry, n int) {
	t.active += n
	t.bytes.Add(t.plain.count(&e.Record, n))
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

// expire updates the totals if a record may have expired, and reports whether it did.
func (t *Table) expire(now time.Time) bool {
	due := now.UnixMilli() >= t.nextExpiry
	if due {
		t.pruneLocked(now)
	}
	return due
}
