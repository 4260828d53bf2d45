package manage

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
)

const (
	// initialSyncTimeout bounds how long a node that serves stays unready for its initial sync.
	initialSyncTimeout = 3 * time.Second
	// initialSyncInterval is the time between two attempts.
	initialSyncInterval = 100 * time.Millisecond
)

// Synchronized reports whether the initial sync is complete, or has timed out.
func (s *Manager) Synchronized() bool { return s.synchronized.Load() }

// initialSync brings the state of a starting node up to date, and reports whether it has succeeded.
// Nodes that start together may all have outdated files, so an equal state proves nothing unless the
// peer has finished its own initial sync. If none has, the node compares its state with every peer's.
func (s *Manager) initialSync(running context.Context) (isCurrent bool) {
	// Until the node serves, it may not know all members. It is not ready anyway, so no timeout applies.
	wait.Until(running, initialSyncInterval, func() bool {
		if peers := s.LivePeers(); len(peers) > 0 {
			_, isCurrent = s.catchUp(peers[rand.IntN(len(peers))])
		}
		return isCurrent || s.phase() != node.Starting
	})
	if isCurrent {
		return true
	}
	ctx, cancel := context.WithTimeout(running, initialSyncTimeout)
	defer cancel()
	return wait.Until(ctx, initialSyncInterval, func() bool { return s.catchUpWithAll(ctx) })
}

// catchUpWithAll syncs with one peer after another, and reports whether the state is up to date.
func (s *Manager) catchUpWithAll(ctx context.Context) bool {
	peers := s.LivePeers()
	rand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	equalsAll := true
	for _, member := range peers {
		if ctx.Err() != nil {
			return false
		}
		isEqual, isCurrent := s.catchUp(member)
		if isCurrent {
			return true
		}
		equalsAll = equalsAll && isEqual
	}
	return equalsAll
}

// catchUp syncs with a peer. isCurrent says that the states are equal, and that the peer's is up to date.
func (s *Manager) catchUp(member string) (isEqual, isCurrent bool) {
	peerIsStarting := false
	changed, differed, err := s.syncUntilEqual(
		func(q replica.Request) (replica.Response, error) {
			r, err := s.call(member, q)
			peerIsStarting = peerIsStarting || r.Starting
			return r, err
		},
		func(accepted []*replica.Entry) { s.applyAccepted(accepted, member) })
	isEqual = err == nil && (changed || !differed)
	return isEqual, isEqual && !peerIsStarting
}
