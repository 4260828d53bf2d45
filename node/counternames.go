package node

import (
	"bytes"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

// A value arrives as its hash from one sender, and in plain text from another. Both are one caller, so the counters
// are named by the hash. That applies to limits in code, and to the secrets of shared rules. Checks keep the key that
// they came with.
//
// Release 0.12.0 names every counter by the key as it arrives. Those former names stay in use while a member or a
// region has that release. Afterward their hits are carried over (formercounters.go).

type counterNames struct {
	concealShared                  atomic.Pointer[func(key []byte) []byte]
	hasOlderMember, hasOlderRegion atomic.Bool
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

// HasOlderMember reports whether a member of this cluster needs the former names.
func (n *Node) HasOlderMember() bool { return n.names.hasOlderMember.Load() }

// SetOlderRegion says whether a joined region needs the former names.
func (n *Node) SetOlderRegion(exists bool) { n.setOlder(&n.names.hasOlderRegion, exists) }

// UsesFormerNames reports whether the node names counters as release 0.12.0 does.
func (n *Node) UsesFormerNames() bool { return n.HasOlderMember() || n.names.hasOlderRegion.Load() }

// counterHash returns the hash of the name of a key's counters.
func (n *Node) counterHash(hasher *table.Hasher, key []byte) table.KeyHash {
	switch {
	case n.UsesFormerNames():
		return hasher.Key(key)
	case codekey.HasPlainValue(key):
		var name [codekey.MaxCounterName]byte
		return hasher.Key(codekey.AppendCounterName(name[:0], key))
	}
	return hasher.Key(n.ConcealShared(key))
}

// hasFormerName reports whether the counters of a key have another name now than in release 0.12.0.
func (n *Node) hasFormerName(key []byte) bool {
	return !n.UsesFormerNames() && (codekey.HasPlainValue(key) || !bytes.Equal(n.ConcealShared(key), key))
}

func (lp *loop) followReleases() {
	isOlder := func(m members.Member) bool {
		return m.Name != lp.cfg.Name && m.Live() && !peer.NamesCountersByHash(m.Wire)
	}
	lp.setOlder(&lp.names.hasOlderMember, slices.ContainsFunc(lp.view.Members, isOlder))
}

func (n *Node) setOlder(flag *atomic.Bool, exists bool) {
	if flag.Load() && !exists {
		n.ExpectFormerCounters(n.clock.Now())
		raiseTo(&n.former.usedAt, time.Now().UnixMilli())
	}
	flag.Store(exists)
}
