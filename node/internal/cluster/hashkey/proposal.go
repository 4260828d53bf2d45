package hashkey

import (
	"cmp"
	"math"
)

// A Priority is how firmly a node is committed to its hash key. If two nodes have different keys,
// the one with the lower priority adopts the other's. The numbers are part of the gossip format.
type Priority uint8

const (
	Derived      Priority = iota + 1 // from the secret, or random; nothing is decided yet
	DerivedAlone                     // the same, and one node decides that has met no other one
	Stored                           // from --data; nothing is decided yet
	StoredAlone                      // the same, and one node decides that has met no other one
	Active                           // several nodes decide under it; of two such keys, the older one wins
	// Configured: from a file. The key never changes, and is not gossiped.
	Configured
)

// prevailingRank is the rank that Agreement.Prevail gives. All releases must agree on it.
const prevailingRank = math.MaxUint64 - 1

// decides reports whether some node counts hits under the key.
func (s Priority) decides() bool { return s != Derived && s != Stored }

// A Proposal is what a node gossips about its hash key.
type Proposal struct {
	Priority Priority
	// Rank breaks ties between nodes of one priority: the higher one keeps its key. For Stored it
	// is when the counters were stored. Once a node decides, it is the complement of the start ID
	// of the first node that did.
	Rank uint64
	// Key is the key. It is not set for Configured.
	Key Key
	// Fingerprint is that of the key's hasher.
	Fingerprint uint64
}

// FromGossip returns a member's proposal from the fields of its metadata.
func FromGossip(priority Priority, rank uint64, key Key, fingerprint uint64) Proposal {
	if priority < Derived || priority >= Configured {
		return Proposal{Priority: Configured, Fingerprint: fingerprint}
	}
	return Proposal{Priority: priority, Rank: rank, Key: key, Fingerprint: key.Hasher().Fingerprint()}
}

// Accepts reports whether a node with the proposal c may list one with o as a member: that has the
// same key, or decides nothing until it has adopted the key of c.
func (c Proposal) Accepts(o Proposal) bool {
	return c.Fingerprint == o.Fingerprint || (c.Priority == Active && !o.Priority.decides())
}

// outranks reports whether a node with the proposal o adopts the key of c. Of any two proposals
// with different keys, one outranks the other.
func (c Proposal) outranks(o Proposal) bool {
	return cmp.Or(
		cmp.Compare(c.Priority, o.Priority),
		cmp.Compare(c.Rank, o.Rank),
		cmp.Compare(o.Fingerprint, c.Fingerprint),
	) > 0
}
