// Package state is what all members share, apart from counters. Package replica stores it, and knows no kind of record.
//
//	overrides   overrides, blocks and shadow mode
//	pushes      pushed policies, with their history
//	facts       regions' joins, revoked links, accepted gaps, forgotten members and resets
//	knownrules  limits that checks have sent
//
// A new kind is a package here with a replica.Kind, and a line in [New]. Its records are then synchronized, saved,
// backed up, sent to other regions and logged. manage.Manager.Write stores one and sends it to all members.
package state

import (
	"fmt"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/state/knownrules"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// A State is a store with all kinds, and their readers. It is safe for concurrent use.
type State struct {
	*replica.Store
	Overrides *overrides.Table
	Pushes    *pushes.Log
	Facts     facts.Facts
}

// New returns an empty state. hashKey is the key with which the cluster hashes secrets, or nil.
func New(c replica.Config, hashKey []byte) *State {
	store := replica.New(c)
	s := &State{Store: store, Overrides: overrides.NewTable(store, hashKey), Pushes: pushes.NewLog(store), Facts: facts.Facts{Store: store}}
	// This is the list of kinds. Those that change most come first, because comparisons of regions follow its order.
	store.Register(s.Pushes.Kinds()...)
	store.Register(s.Overrides.Kinds()...)
	store.Register(facts.Kinds...)
	store.Register(knownrules.Kind)
	return s
}

// ReadFile returns the state in another file, however old that is. It refuses a file whose secrets were hashed with
// another key.
func (s *State) ReadFile(path string, now time.Time) (*State, error) {
	other := New(replica.Config{HashKeyName: s.HashKeyName}, nil)
	_, stale, err := other.Load(path, now)
	if err == nil { // files may be set aside for longer than members keep tombstones
		_, err = other.Merge(now, stale)
	}
	if err != nil {
		return nil, err
	}
	if name := other.LoadedHashKeyName(); name != "" && name != s.HashKeyName {
		return nil, fmt.Errorf("%s was written with another --hash-key-file", path)
	}
	return other, nil
}
