package overrides

import (
	"cmp"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/btree"
	iradix "github.com/hashicorp/go-immutable-radix"

	"github.com/stint-limiter/stint/bucket"
)

// parts is the number of checksums that a sync compares. A record belongs to part id % parts.
const parts = 256

// ErrNone is returned by Put for the removal of a record that does not exist.
var ErrNone = errors.New("no such override or block")

// A Table has all records. It is safe for concurrent use.
type Table struct {
	node      uint64 // start ID, for versions
	changed   func()
	admit     func(bytes int64) error // see SetBudget; nil: memory is not limited
	freeBytes func() int64            // see SetFreeBytes; may be nil
	bytes     atomic.Int64            // written under mu

	hashKeyName, loadedHashKeyName string // see hashkey.go

	plain *plainValues // has its own lock

	mu            sync.Mutex            // protects the following fields
	all           map[uint64]*entry     // by id
	byIndexKey    map[string][]*entry   // the same entries by index key
	touched       []string              // index keys that have changed since the last publish
	names         map[string]int        // how many blocks have a key with these attribute names
	sums          [parts]uint64         // sum of the hashes of each part's records
	maxStamp      int64                 // the highest Record.Stamp seen
	pushes        int64                 // highest Record.Push
	listed        *btree.BTreeG[*entry] // the active overrides and blocks, by key
	active        int                   // records that count toward MaxRecords
	activeDirect  int                   // those of them that have DirectPolicy
	activeHashed  int                   // those for which isFoundByHash holds
	inactive      int                   // overrides and blocks that are removed or expired
	inactiveBytes int64                 // their memory
	purgedThrough int64                 // the highest stamp of a purge
	nextExpiry    int64                 // no active record expires earlier
	linkEpoch     int64                 // see LinkEpoch
	journal       journal

	activeHashedNames map[string]int // active records with a key NAME=sha256:…, by NAME
	activeSlashed     int            // active records for which mayHaveSlash holds
	counterKinds      []bucket.Limit // see CounterKinds

	sent map[uint64]*entry // the entries with a Sent, by id

	prevailedAt int64          // see Prevail; in Unix milliseconds, or 0
	overruled   []Record       // see Overruled
	replaced    []replacedPush // see TakeReplacedPush; the oldest first

	index    atomic.Pointer[index] // written under mu
	checksum atomic.Uint64         // see Checksum; written under mu
	// directEnded is when the last record with DirectPolicy ended, in Unix milliseconds, or 0. See HadDirect.
	directEnded atomic.Int64
	clockAhead  atomic.Int64 // a Duration; see SetClockAhead
}

// NewTable returns an empty table of a node with a start ID. It calls changed after each change;
// changed must not block.
func NewTable(node uint64, changed func()) *Table {
	t := &Table{node: node, changed: changed, all: map[uint64]*entry{}, byIndexKey: map[string][]*entry{}, names: map[string]int{}}
	t.listed = btree.NewG(32, listedBefore)
	t.plain = newPlainValues()
	t.sent = map[uint64]*entry{}
	t.nextExpiry = math.MaxInt64
	t.activeHashedNames = map[string]int{}
	t.index.Store(&index{tree: iradix.New()})
	return t
}

// Put stores an operator's change, and returns the encoded record with its version.
func (t *Table) Put(now time.Time, r Record) (raw []byte, err error) {
	if err := r.Valid(); err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.makeRoom(now)
	r.Stamp = max(now.UnixMilli(), t.maxStamp+1)
	r.Node = t.node
	r.Kept = 0
	r.Push = t.nextPush(&r)
	old := t.all[hash(r.identity())]
	switch {
	case r.Catalog != nil:
		if err := t.completePush(&r, old); err != nil {
			return nil, err
		}
	case r.Removed && (old == nil || old.Removed):
		return nil, ErrNone
	case old != nil:
		r.Kept = min(old.retainUntil().UnixMilli(), r.Stamp+keepReplaced.Milliseconds())
		r.inheritCounters(&old.Record)
	}
	e, err := newEntry(&r)
	if err != nil {
		return nil, err
	}
	if err := t.checkCapacity(now, old, e); err != nil {
		return nil, err
	}
	t.store(t.all[e.id], e) // checkCapacity may have pruned old
	t.publish()
	return e.raw, nil
}

// Newer returns the record that has superseded one that Put returned, or nil.
func (t *Table) Newer(than json.RawMessage) *Record {
	if e := t.winnerOver(than); e != nil {
		return &e.Record
	}
	return nil
}

// Merge stores records from a peer or from disk, and returns those that were new. The error is that
// of the first unreadable record.
func (t *Table) Merge(now time.Time, raws []json.RawMessage) (accepted []Record, err error) {
	entries, err := t.readEntries(raws)
	t.mu.Lock()
	defer t.mu.Unlock()
	purgedBefore := t.purgedThrough
	for _, e := range entries {
		old := t.all[e.id]
		joined := joinEntries(old, e)
		if joined == nil && old != nil && !e.version().newer(old.version()) {
			continue
		}
		if t.overrule(now, old, e) {
			continue
		}
		e = cmp.Or(joined, e)
		if t.isPrunable(e, now) {
			if old != nil { // a file can have both a record and its removal
				t.remove(old)
			}
			continue
		}
		if old != nil && old.Kind == Policies && !old.Removed && len(t.replaced) < maxReplacedPushes {
			t.replaced = append(t.replaced, replacedPush{&old.Record, now})
		}
		t.store(old, e)
		accepted = append(accepted, e.Record)
	}
	if t.purgedThrough > purgedBefore {
		t.pruneLocked(now)
	}
	t.publish()
	return accepted, err
}

// readEntries decodes records without the lock, because large tables take long. The error is that of the first
// unreadable one.
func (t *Table) readEntries(raws []json.RawMessage) (entries []*entry, err error) {
	var known Files
	if r := t.Policies(); r != nil {
		known = r.Files
	}
	for _, raw := range raws {
		e, bad := readEntry(raw, known)
		if bad == nil {
			entries = append(entries, e)
		}
		err = cmp.Or(err, bad)
	}
	return entries, err
}

// store replaces old, which may be nil, with an entry of the same identity. The caller must publish.
func (t *Table) store(old, e *entry) {
	if old != nil {
		t.remove(old)
	}
	t.all[e.id], e.inactive = e, e.Removed
	t.byIndexKey[e.indexKey], t.touched = append(t.byIndexKey[e.indexKey], e), append(t.touched, e.indexKey)
	t.addToSums(e.id, e.sum)
	t.maxStamp, t.pushes = max(t.maxStamp, e.Stamp), max(t.pushes, e.Push)
	t.count(e)
	t.journal.add(e)
	t.notePurge(e)
	t.noteCounterKinds(&e.Record)
	if e.Sent != nil {
		t.sent[e.id] = e
	}
	if e.Kind == LinkEpoch && (t.linkEpoch == 0 || e.Stamp < t.linkEpoch) {
		t.linkEpoch = e.Stamp
	}
}

// remove deletes an entry. The caller must publish.
func (t *Table) remove(e *entry) {
	delete(t.all, e.id)
	delete(t.sent, e.id)
	t.uncount(e)
	t.touched = append(t.touched, e.indexKey)
	t.addToSums(e.id, -e.sum)
	rest := slices.DeleteFunc(t.byIndexKey[e.indexKey], func(o *entry) bool { return o == e })
	t.byIndexKey[e.indexKey] = rest
	if len(rest) == 0 {
		delete(t.byIndexKey, e.indexKey)
	}
}

// Prune deletes the records whose retention has ended, and removes expired ones from the index.
func (t *Table) Prune(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pruneLocked(now)
}

func (t *Table) pruneLocked(now time.Time) {
	t.nextExpiry = math.MaxInt64
	for _, e := range t.all {
		switch over := !e.IsActive(now); {
		case t.isPrunable(e, now):
			t.remove(e)
		case over != e.inactive:
			t.uncount(e)
			e.inactive = over
			t.count(e)
			t.touched = append(t.touched, e.indexKey)
		case !over && e.Expires > 0:
			t.nextExpiry = min(t.nextExpiry, e.Expires)
		}
	}
	t.publish()
}

// get returns the latest record of a kind for a key, even a tombstone, or nil.
func (t *Table) get(kind, key string) *Record {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.all[hash((&Record{Kind: kind, Key: key}).identity())]; e != nil {
		return &e.Record
	}
	return nil
}

// HasChanges reports whether there is an override, a block, a rule in shadow mode or a pushed policy.
func (t *Table) HasChanges() bool { return !t.Empty() || t.HasShadows() || t.Policies() != nil }

// Policies returns the record of the pushed policies, or nil.
func (t *Table) Policies() *Record { return t.get(Policies, PoliciesKey) }

// Revocation returns the stamp of the revocation of a key's links. 0: there is none.
func (t *Table) Revocation(key string) int64 {
	if r := t.get(Revocation, key); r != nil {
		return r.Stamp
	}
	return 0
}

// ForgottenAt returns when an operator has last removed a member, or zero.
func (t *Table) ForgottenAt(member string) time.Time {
	if r := t.get(MemberForgotten, member); r != nil {
		return time.UnixMilli(r.Stamp)
	}
	return time.Time{}
}
