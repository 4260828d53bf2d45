package manage

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
)

// This file reads overrides and blocks for commands.

// Page returns a page of the active overrides and blocks.
func (s *Manager) Page(after string, limit int) (overrides.Page, error) {
	page, err := s.state.Overrides.Page(s.Now(), after, limit)
	s.concealAll(page.Records)
	return page, err
}

// OfKey returns the active overrides and blocks that have exactly this key.
func (s *Manager) OfKey(key string) []overrides.Record {
	list := s.concealAll(append(s.state.Overrides.OfKey(s.Now(), key), s.concealedAs(key)...))
	return slices.DeleteFunc(list, func(r overrides.Record) bool { return r.Key != key })
}

// Find returns the active records of a key and of its groups, the most specific first. blocked is
// the block that denies the key, or nil.
func (s *Manager) Find(key string) (list []overrides.Record, blocked *overrides.Record) {
	now := s.Now()
	all := s.directory.ForClientKey([]byte(key))
	for scope := all; scope != nil; scope = scope.Wider {
		list = append(list, scope.Records(now)...)
	}
	return s.concealAll(list), s.concealed(all.BlockAt(now))
}

// Within returns active records of the callers and smaller groups in a group.
func (s *Manager) Within(group string) (list []overrides.Record) {
	for _, match := range s.state.Overrides.Within(group) {
		list = append(list, match.Records(s.Now())...)
	}
	return s.concealAll(list)
}

// Rulings is enforce.Directory.Rulings.
func (s *Manager) Rulings(checks []transport.Check, pending []overrides.Record) []overrides.Ruling {
	pending = slices.Clone(pending)
	for i := range pending {
		pending[i] = s.asStored(pending[i])
	}
	rulings := s.directory.Rulings(checks, pending)
	for i, r := range rulings {
		rulings[i].Block, rulings[i].Override = s.concealed(r.Block), s.concealed(r.Override)
	}
	return rulings
}

// CounterKinds is overrides.Table.CounterKinds.
func (s *Manager) CounterKinds() []bucket.Limit { return s.state.Overrides.CounterKinds() }
