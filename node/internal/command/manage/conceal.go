package manage

import (
	"slices"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
)

// A record from before its attribute was secret has the credential in its key. Commands, lists and the log get the
// record with the key that checks now have, and a change under that key replaces it.

// concealedKey returns the key by which operators know the caller of a record.
func (s *Manager) concealedKey(key string) string {
	for _, p := range s.policies.All() {
		key = p.Identity().ConcealKey(key)
	}
	return key
}

// concealed returns a record, or a copy without its credential. r may be nil.
func (s *Manager) concealed(r *overrides.Record) *overrides.Record {
	if r == nil || r.Group {
		return r
	}
	shown := *r
	if shown.Key = s.concealedKey(r.Key); shown.Key == r.Key {
		return r
	}
	return &shown
}

// concealAll changes the list in place.
func (s *Manager) concealAll(list []overrides.Record) []overrides.Record {
	for i := range list {
		list[i] = *s.concealed(&list[i])
	}
	return list
}

// concealedAs returns the active records that are shown with a key, but stored with another.
func (s *Manager) concealedAs(key string) []overrides.Record {
	plain := s.state.Overrides.PlainKey(key)
	if plain == "" || s.concealedKey(plain) != key {
		return nil
	}
	return s.state.Overrides.OfKey(s.Now(), plain)
}

// asStored returns a change with the key under which its caller already has records.
func (s *Manager) asStored(change overrides.Record) overrides.Record {
	isReplaced := func(r overrides.Record) bool {
		return r.Kind == change.Kind && r.Policy == change.Policy && r.Rule == change.Rule
	}
	isOfCaller := change.Kind == overrides.Override || change.Kind == overrides.Block
	earlier := s.concealedAs(change.Key)
	if isOfCaller && len(earlier) > 0 && !slices.ContainsFunc(s.state.Overrides.OfKey(s.Now(), change.Key), isReplaced) {
		change.Key = earlier[0].Key
	}
	return change
}
