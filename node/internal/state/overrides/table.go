package overrides

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/btree"
	iradix "github.com/hashicorp/go-immutable-radix"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// A Table is the index of a store's overrides, blocks and shadow modes. It is safe for concurrent use.
type Table struct {
	store     *replica.Store          // nil in the table of Applies
	admit     func(bytes int64) error // see SetBudget; nil: memory is not limited
	freeBytes func() int64            // see SetBudget; may be nil

	bytes, totalBytes atomic.Int64 // written under mu

	plain *plainValues // has its own lock

	mu            sync.Mutex            // protects the following fields; the store's lock comes first
	byIndexKey    map[string][]*entry   // all entries
	touched       []string              // index keys that have changed since the last publish
	names         map[string]int        // how many blocks have a key with these attribute names
	listed        *btree.BTreeG[*entry] // the active entries, by key
	activeDirect  int                   // those of them that have DirectPolicy
	activeHashed  int                   // those for which isFoundByHash holds
	inactive      int                   // entries that are removed or expired
	inactiveBytes int64                 // their memory, including that in the store
	nextExpiry    int64                 // no active record expires earlier
	purges        purges

	activeHashedNames map[string]int // active records with a key NAME=sha256:…, by NAME
	activeSlashed     int            // active records for which mayHaveSlash holds
	counterKinds      []bucket.Limit // see CounterKinds

	index atomic.Pointer[index] // written under mu
	// directEnded is when the last record with DirectPolicy ended, in Unix milliseconds, or 0. See HadDirect.
	directEnded atomic.Int64
}

// An entry is a record in the table.
type entry struct {
	*Record
	stored   *replica.Entry // nil unless a store has the record
	indexKey string         // see indexKeyOf
	inactive bool           // it is a tombstone, or Expire found it expired; the index omits it
}

func newEntry(r *Record, stored *replica.Entry) *entry {
	return &entry{Record: r, stored: stored, indexKey: indexKeyOf(r), inactive: r.Removed}
}

// NewTable returns the index of a store. The caller must register its Kinds. hashKey is the key with which the cluster
// hashes secrets, or nil.
func NewTable(store *replica.Store, hashKey []byte) *Table {
	t := &Table{store: store, byIndexKey: map[string][]*entry{}, names: map[string]int{}}
	t.listed = btree.NewG(32, listedBefore)
	t.plain = newPlainValues(hashKey)
	t.nextExpiry = math.MaxInt64
	t.activeHashedNames = map[string]int{}
	t.index.Store(&index{tree: iradix.New()})
	return t
}

// Kinds returns the kinds of records that the table indexes.
func (t *Table) Kinds() []*replica.Kind {
	kind := func(name string, effect replica.Effect, maxBytes int) *replica.Kind {
		return &replica.Kind{Name: name, Decode: decode, Merge: replica.Latest, Effect: effect, MaxBytes: maxBytes, Admit: t.checkCapacity, Index: t}
	}
	return []*replica.Kind{
		kind(Shadow, replica.SetsLimits, 0),
		kind(Block, replica.Denies, maxRecord),
		kind(Override, replica.SetsLimits, maxRecord),
		{Name: purgeKind, Decode: replica.JSON[purge], Merge: replica.Latest, Index: t},
	}
}

// Now is replica.Store.Now.
func (t *Table) Now() time.Time { return t.store.Now() }

// Put stores an operator's change. It returns the entries that the peers must get.
func (t *Table) Put(now time.Time, r Record) ([]*replica.Entry, error) {
	t.makeRoom(now)
	entries, err := t.store.Put(now, &r)
	if err != nil && t.pruneIfDue(now) {
		return t.store.Put(now, &r)
	}
	return entries, err
}

// pruneIfDue updates the totals if a record may have expired, and reports whether it did.
func (t *Table) pruneIfDue(now time.Time) bool {
	t.mu.Lock()
	isDue := now.UnixMilli() >= t.nextExpiry
	t.mu.Unlock()
	if isDue {
		t.store.Prune(now)
	}
	return isDue
}

// Replace implements replica.Index.
func (t *Table) Replace(old, e *replica.Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old != nil && old.Kind != purgeKind {
		t.remove(t.entryOf(old.Value.(*Record)))
	}
	switch {
	case e == nil:
	case e.Kind == purgeKind:
		t.purges.note(e.Value.(*purge))
	default:
		t.add(newEntry(e.Value.(*Record), e))
	}
}

// entryOf returns the entry with the identity of a record, or nil.
func (t *Table) entryOf(r *Record) *entry {
	for _, e := range t.byIndexKey[indexKeyOf(r)] {
		if e.Replaces(r) {
			return e
		}
	}
	return nil
}

// add takes an entry whose identity the table lacks. The caller must publish.
func (t *Table) add(e *entry) {
	t.byIndexKey[e.indexKey] = append(t.byIndexKey[e.indexKey], e)
	t.touched = append(t.touched, e.indexKey)
	t.count(e)
	t.noteCounterKinds(e.Record)
}

// remove deletes an entry. The caller must publish.
func (t *Table) remove(e *entry) {
	t.uncount(e)
	t.touched = append(t.touched, e.indexKey)
	rest := slices.DeleteFunc(t.byIndexKey[e.indexKey], func(o *entry) bool { return o == e })
	t.byIndexKey[e.indexKey] = rest
	if len(rest) == 0 {
		delete(t.byIndexKey, e.indexKey)
	}
}

// Settle implements replica.Index.
func (t *Table) Settle(now time.Time) (obsolete []*replica.Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if obsolete = t.purged(now); len(obsolete) == 0 {
		t.publish()
	}
	return obsolete
}

// Expire implements replica.Index. It also brings back the records that have only seemed to expire, by a wrong clock.
func (t *Table) Expire(now time.Time) (hasChanged bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.nextExpiry = math.MaxInt64
	for e := range t.entries {
		switch isOver := !e.IsActive(now); {
		case isOver != e.inactive:
			t.uncount(e)
			e.inactive = isOver
			t.count(e)
			t.touched = append(t.touched, e.indexKey)
		case !isOver && e.Expires > 0:
			t.nextExpiry = min(t.nextExpiry, e.Expires)
		}
	}
	return len(t.touched) > 0
}

// entries yields all entries. The caller holds t.mu.
func (t *Table) entries(yield func(*entry) bool) {
	for _, list := range t.byIndexKey {
		for _, e := range list {
			if !yield(e) {
				return
			}
		}
	}
}
