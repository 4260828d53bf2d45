package node

import (
	"slices"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
)

// A secret arrives as its hash from one sender, and in plain text from another. Both are one caller, so the counters
// are named by the hash. Checks keep the key that they came with.
//
// Release 0.12.0 names every counter by the key as it arrives. Those former names stay in use while a member has that release.

type counterNames struct {
	concealShared  atomic.Pointer[func(key []byte) []byte]
	hasOlderMember atomic.Bool
}

// SetSharedSecrets sets the function that returns a key as a shared rule writes it. It is nil if no such rule has a secret.
func (n *Node) SetSharedSecrets(conceal func(key []byte) []byte) {
	if conceal == nil {
		n.names.concealShared.Store(nil)
	} else {
		n.names.concealShared.Store(&conceal)
	}
}

// ConcealShared returns a key as a shared rule writes it.
func (n *Node) ConcealShared(key []byte) []byte {
	if conceal := n.names.concealShared.Load(); conceal != nil {
		return (*conceal)(key)
	}
	return key
}

// counterHash returns the hash of the name of a key's counters.
func (n *Node) counterHash(hasher *table.Hasher, key []byte) table.KeyHash {
	if n.names.hasOlderMember.Load() {
		return hasher.Key(key)
	}
	return hasher.Key(n.ConcealShared(key))
}

func (lp *loop) followReleases() {
	isOlder := func(m members.Member) bool {
		return m.Name != lp.cfg.Name && m.Live() && !peer.NamesCountersByHash(m.Wire)
	}
	lp.names.hasOlderMember.Store(slices.ContainsFunc(lp.view.Members, isOlder))
}
