package replica

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// ErrNone is returned by Put for the removal of a record that does not exist.
var ErrNone = errors.New("no such override or block")

// A Config says for which node a Store works.
type Config struct {
	// Node is its start ID.
	Node uint64
	// HashKeyName names the key with which secrets in records are hashed. Under another key they would match nobody,
	// so the file has this name.
	HashKeyName string
	// Changed is called after each change. It must not block, and may be nil.
	Changed func()
}

// A Store has all records. It is safe for concurrent use after Register.
type Store struct {
	Config
	kinds   map[string]*Kind
	order   []*Kind // as they were registered
	indexes []Index

	loadedHashKeyName string // see LoadedHashKeyName

	mu        sync.Mutex                  // protects the following fields
	all       map[uint64]*Entry           // by id
	byKind    map[*Kind]map[uint64]*Entry // the same entries
	sums      [parts]uint64               // sum of the hashes of each part's records
	maxStamp  int64                       // the highest Header.Stamp seen
	isChanged bool                        // since the last settle
	journal   journal
	sides     sides

	bytes      atomic.Int64  // of the entries; written under mu
	checksum   atomic.Uint64 // see Checksum; written under mu
	clockAhead atomic.Int64  // a Duration; see SetClockAhead
}

// New returns an empty store.
func New(c Config) *Store {
	return &Store{Config: c, kinds: map[string]*Kind{}, all: map[uint64]*Entry{}, byKind: map[*Kind]map[uint64]*Entry{unknownKind: {}}}
}

// Register adds kinds. Call it before the store has records.
func (s *Store) Register(kinds ...*Kind) {
	for _, k := range kinds {
		s.kinds[k.Name], s.byKind[k] = k, map[uint64]*Entry{}
		s.order = append(s.order, k)
		if k.Index != nil && !slices.Contains(s.indexes, k.Index) {
			s.indexes = append(s.indexes, k.Index)
		}
	}
}

// Kinds returns those that were registered, in their order.
func (s *Store) Kinds() []*Kind { return slices.Clone(s.order) }

// Put stamps some values, and stores all or none of them. It returns the entries that the peers must get.
func (s *Store) Put(now time.Time, values ...Value) ([]*Entry, error) {
	for _, v := range values {
		if s.kinds[v.Meta().Kind] == nil {
			return nil, fmt.Errorf("unknown kind of record %.20q", v.Meta().Kind)
		}
		if err := v.Valid(); err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	entries := make([]*Entry, len(values))
	for i, v := range values {
		var err error
		if entries[i], err = s.prepare(v, s.nextStamp(now)); err != nil {
			return nil, err
		}
	}
	for i, e := range entries {
		entries[i] = s.mergeEntry(e)
	}
	s.settle(now)
	return entries, nil
}

func (s *Store) nextStamp(now time.Time) int64 { return max(now.UnixMilli(), s.maxStamp+1) }

// NewStamp returns a stamp that is higher than all that this node has seen or returned.
func (s *Store) NewStamp(now time.Time) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.maxStamp = s.nextStamp(now)
	return s.maxStamp
}

// prepare completes the header of a new record, and encodes it.
func (s *Store) prepare(v Value, stamp int64) (*Entry, error) {
	h := v.Meta()
	h.Stamp, h.Node = stamp, s.Node
	old := s.all[h.id()]
	switch {
	case h.Kept == Forever: // its kind needs it even if it replaces nothing
	case h.Removed && (old == nil || old.Removed):
		return nil, ErrNone
	case old == nil:
		h.Kept = 0
	default:
		h.Kept = min(old.retainUntil().UnixMilli(), stamp+KeepReplaced.Milliseconds())
	}
	if heir, is := v.(Heir); is && old != nil {
		heir.Inherit(old.Value)
	}
	e, err := s.encode(v)
	if err == nil && e.kind.Admit != nil {
		err = e.kind.Admit(old, e, Counts{All: len(s.all), OfKind: len(s.byKind[e.kind])})
	}
	return e, err
}

// Merge stores records from a peer or from disk, and returns those that were new. The error is that of the first
// unreadable record.
func (s *Store) Merge(now time.Time, raws []json.RawMessage) (accepted []*Entry, err error) {
	entries, err := s.decodeAll(raws)
	return s.merge(now, entries), err
}

// decodeAll needs no lock, which matters because large tables take long. The error is that of the first unreadable record.
func (s *Store) decodeAll(raws []json.RawMessage) (entries []*Entry, err error) {
	for _, raw := range raws {
		e, bad := s.decode(raw)
		if bad == nil {
			entries = append(entries, e)
		}
		err = cmp.Or(err, bad)
	}
	return entries, err
}

func (s *Store) merge(now time.Time, entries []*Entry) (accepted []*Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range entries {
		old := s.all[e.id]
		if !e.winsOver(old) {
			continue
		}
		if isAnswered := s.overrule(now, old, e); isAnswered {
			continue
		}
		switch {
		case !now.After(e.retainUntil()):
			s.replace(old, e)
			accepted = append(accepted, e)
		case old != nil: // a file can have both a record and its removal
			s.replace(old, nil)
		}
	}
	s.settle(now)
	return slices.DeleteFunc(accepted, func(e *Entry) bool { return s.all[e.id] != e })
}

// winsOver reports whether e takes the place of a record with its identity, which may be nil.
func (e *Entry) winsOver(old *Entry) bool {
	return old == nil || (e.sum != old.sum && e.kind.Merge(old, e) == e)
}

// mergeEntry returns the entry that the store has afterward.
func (s *Store) mergeEntry(e *Entry) *Entry {
	if old := s.all[e.id]; e.winsOver(old) {
		s.replace(old, e)
	}
	return s.all[e.id]
}

// replace puts e in the place of old. One of them may be nil. The caller must settle.
func (s *Store) replace(old, e *Entry) {
	if old != nil {
		delete(s.all, old.id)
		delete(s.byKind[old.kind], old.id)
		s.addToSums(old.id, -old.sum)
		s.bytes.Add(-old.Bytes())
	}
	if e != nil {
		s.all[e.id], s.byKind[e.kind][e.id] = e, e
		s.addToSums(e.id, e.sum)
		s.bytes.Add(e.Bytes())
		s.maxStamp = max(s.maxStamp, e.Stamp)
	}
	s.journal.note(old, e)
	s.isChanged = true
	if index := cmp.Or(e, old).kind.Index; index != nil {
		index.Replace(old, e)
	}
}

// settle ends a batch of changes.
func (s *Store) settle(now time.Time) {
	for _, index := range s.indexes {
		for obsolete := index.Settle(now); len(obsolete) > 0; obsolete = index.Settle(now) {
			for _, e := range obsolete {
				s.replace(e, nil)
			}
		}
	}
	if s.isChanged && s.Changed != nil {
		s.Changed()
	}
	s.isChanged = false
}

// Prune deletes the records whose retention has ended, and lets the indexes drop those that have expired.
func (s *Store) Prune(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.all {
		if now.After(e.retainUntil()) {
			s.replace(e, nil)
		}
	}
	for _, index := range s.indexes {
		if index.Expire(now) {
			s.isChanged = true
		}
	}
	s.settle(now)
}

// Get returns the record with the identity of a header, even a tombstone, or nil.
func (s *Store) Get(identity Header) *Entry {
	id := identity.id()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all[id]
}

// All returns the records of a kind, including tombstones, in no particular order. T must be their type.
func All[T Value](s *Store, kind string) []T {
	s.mu.Lock()
	defer s.mu.Unlock()
	var values []T
	for _, e := range s.byKind[s.kinds[kind]] {
		values = append(values, e.Value.(T))
	}
	return values
}

// WithEffect returns the records of the kinds that have one of some effects, including tombstones. They are in the
// order of their kinds.
func (s *Store) WithEffect(effects ...Effect) (entries []*Entry) {
	s.each(effects, func(e *Entry) bool {
		entries = append(entries, e)
		return true
	})
	return entries
}

// each calls f under the lock until it returns false, and reports whether it never has.
func (s *Store) each(effects []Effect, f func(*Entry) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, kind := range s.order {
		if !slices.Contains(effects, kind.Effect) {
			continue
		}
		for _, e := range s.byKind[kind] {
			if !f(e) {
				return false
			}
		}
	}
	return true
}

// Bytes estimates the memory of all records and indexes. It takes no lock.
func (s *Store) Bytes() int64 {
	n := s.bytes.Load()
	for _, index := range s.indexes {
		n += index.Bytes()
	}
	return n
}
