package hashkey

import "cmp"

// A Priority says how firmly a node has its hash key. If two nodes have different keys, the one
// with the lower standing takes the other's key. The numbers are part of gossip.
type Priority uint8

const (
	Derived      Priority = iota + 1 // from the secret; nothing is decided yet
	DerivedAlone                     // the same, and one node decides that has met no other one
	Stored                           // from --data; nothing is decided yet
	StoredAlone                      // the same, and one node decides that has met no other one
	Active                           // several nodes decide under it. Of two such keys the older one stays
	// by a file, or there is no secret: it never changes, and is not told to others
	Configured
)

// decides reports whether some node counts hits under the key.
func (s Priority) decides() bool { return s != Derived && s != Stored }

// A Proposal is what a node says about its hash key.
type Proposal struct {
	Priority Priority
	// Rank decides between nodes of one standing: the higher one keeps its key. For Stored it is
	// when the counts were stored. If a node decides, it is the complement of the start ID of the
	// first node that did.
	Rank uint64
	// Key is the key. It is not set for Configured.
	Key Key
	// Fingerprint is that of the key's hasher.
	Fingerprint uint64
}

// FromGossip returns the claim of a member from what it gossips.
func FromGossip(priority Priority, rank uint64, key Key, fingerprint uint64) Proposal {
	if priority < Derived || priority >= Configured {
		return Proposal{Priority: Configured, Fingerprint: fingerprint}
	}
	return Proposal{Priority: priority, Rank: rank, Key: key, Fingerprint: key.Hasher().Fingerprint()}
}

// Accepts reports whether a node with the claim o may be a member for one with c: it has the same
// key, or it decides nothing before it has taken the key of c.
func (c Proposal) Accepts(o Proposal) bool {
	return c.Fingerprint == o.Fingerprint || (c.Priority == Active && !o.Priority.decides())
}

// outranks reports whether a node with the claim o takes the key of c. Of any two claims with
// different keys, one beats the other.
func (c Proposal) outranks(o Proposal) bool {
	return cmp.Or(cmp.Compare(c.Priority, o.Priority), cmp.Compare(c.Rank, o.Rank), cmp.Compare(o.Fingerprint, c.Fingerprint)) > 0
}
