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

// laterStarts maps the names of this process's nodes to the highest start ID that their peers know
// (string to uint64).
var laterStarts sync.Map

// newStartID returns the time, or a higher value if the peers know a later run of this node.
//
// Package hold distinguishes processes only by their start IDs, so two nodes with the same one
// would each mistake the other's holds for its own. The name adds up to a millisecond, for nodes
// that start within one tick of a coarse or simulated clock.
func newStartID(name string, now time.Time) uint64 {
	id := uint64(now.UnixNano()) + xxh3.HashString(name)%uint64(time.Millisecond)
	if later, ok := laterStarts.Load(name); ok {
		id = max(id, later.(uint64)+1)
	}
	return id
}

// recordLaterStart makes the next start succeed if err says that the peers ignore this run of the
// node.
func recordLaterStart(name string, err error) error {
	if later := (*members.LaterStartError)(nil); errors.As(err, &later) {
		laterStarts.Store(name, later.StartID)
		return taggedError{err, ErrStartAgain}
	}
	return err
}
