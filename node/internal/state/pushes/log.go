package pushes

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// A Log is the index of a store's pushes. It is safe for concurrent use.
type Log struct {
	store     *replica.Store
	freeBytes func() int64 // see SetFreeBytes; may be nil

	// The store's lock protects these two.
	entries map[*replica.Entry]struct{}
	isStale bool // entries have changed since the snapshot was made

	snapshot   atomic.Pointer[Snapshot]
	committing sync.Mutex // so that each step of this node builds on the one before
}

// NewLog returns the index of a store. The caller must register its Kinds.
func NewLog(store *replica.Store) *Log {
	l := &Log{store: store, entries: map[*replica.Entry]struct{}{}}
	l.snapshot.Store(new(Snapshot))
	return l
}

// SetFreeBytes tells the log how much of its memory budget is unused. Call it before the first Commit.
func (l *Log) SetFreeBytes(free func() int64) { l.freeBytes = free }

// Snapshot returns the present heads and their history. It takes no lock.
func (l *Log) Snapshot() *Snapshot { return l.snapshot.Load() }

// Replace implements replica.Index.
func (l *Log) Replace(old, e *replica.Entry) {
	delete(l.entries, old)
	if e != nil {
		l.entries[e] = struct{}{}
	}
	l.isStale = true
}

// Settle implements replica.Index.
func (l *Log) Settle(time.Time) (obsolete []*replica.Entry) {
	if !l.isStale {
		return nil
	}
	records := sortRecords(slices.Collect(maps.Keys(l.entries)))
	next := records.snapshot(l.store.HashKeyName)
	if obsolete = records.obsolete(next); len(obsolete) > 0 {
		return obsolete
	}
	next.keepActiveTexts()
	l.snapshot.Store(next)
	l.isStale = false
	return nil
}

// Expire implements replica.Index. No push expires.
func (l *Log) Expire(time.Time) (hasChanged bool) { return false }

// Bytes implements replica.Index.
func (l *Log) Bytes() int64 { return l.Snapshot().activeBytes }

// Commit stores a draft as one step, and returns the entries that the peers must get. The step builds on the heads as
// they are now, because another push may have been stored since the draft was begun.
func (l *Log) Commit(now time.Time, d *Draft) ([]*replica.Entry, error) {
	l.committing.Lock()
	defer l.committing.Unlock()
	// A rollback was checked against the heads that it has found. A later push may have revoked a key, for example.
	isMoved := func(c *Change) bool { return l.Snapshot().Of(c.Policy).Step != d.History.Of(c.Policy).Step }
	if d.Restores != nil && slices.ContainsFunc(d.Changes, isMoved) {
		return nil, ErrMoved
	}
	d.startFrom(l.Snapshot())
	d.completeAs(Step{Stamp: l.store.NewStamp(now), Node: l.store.Node})
	if err := d.CheckSize(); err != nil {
		return nil, err
	}
	var values []replica.Value
	for _, v := range slices.Concat(d.leftOut, d.Versions) {
		v.HistoryRoom = l.historyRoom()
		if v.HasHashes {
			v.HashKey = l.store.HashKeyName
		}
		if v.Replaced == (Step{}) && d.History.find(v.Policy, Step{}) == nil {
			values = append(values, newVersionRecord(&Version{Policy: v.Policy})) // for a rollback of the first change
		}
		values = append(values, newVersionRecord(v), newHead(v, d.LastPush()))
	}
	isTaken := map[string]bool{}
	for _, c := range d.Changes {
		for _, f := range c.Files {
			if !isTaken[f.sum] {
				values = append(values, &fileRecord{Kind: fileKind, Key: f.sum, Gzip: f.gzip})
			}
			isTaken[f.sum] = true
		}
	}
	return l.store.Put(now, values...)
}

func (l *Log) historyRoom() int {
	if l.freeBytes == nil {
		return maxHistoryBytes
	}
	return int(min(maxHistoryBytes, max(l.freeBytes(), 0)/historyShare))
}
