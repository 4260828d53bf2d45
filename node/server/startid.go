package server

import (
	"errors"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
)

// ErrStartAgain is wrapped by a fatal error that restarting the node resolves. See [Server.Failed].
var ErrStartAgain = errors.New("the node must be restarted")

// laterStarts has the latest start IDs that other nodes knew of nodes of this process, by name:
// string → uint64.
var laterStarts sync.Map

// newStartID returns the time, or a later one if other nodes know a later run of this node.
//
// Package hold tells processes apart by their start IDs alone, so two nodes with the same one would
// each take the other's holds for its own. The name adds up to a millisecond, for nodes that start
// within one step of a coarse or simulated clock.
func newStartID(name string, now time.Time) uint64 {
	id := uint64(now.UnixNano()) + xxh3.HashString(name)%uint64(time.Millisecond)
	if later, ok := laterStarts.Load(name); ok {
		id = max(id, later.(uint64)+1)
	}
	return id
}

// recordLaterStart sees to it that the next start of a node succeeds if an error of its membership
// says that other nodes know a later one.
func recordLaterStart(name string, err error) error {
	if later := (*members.LaterStartError)(nil); errors.As(err, &later) {
		laterStarts.Store(name, later.StartID)
		return taggedError{err, ErrStartAgain}
	}
	return err
}
