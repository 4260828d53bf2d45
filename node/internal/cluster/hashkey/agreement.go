package hashkey

import (
	"crypto/rand"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
)

// An Agreement has this node's hash key, and replaces it with that of its
// cluster. It is safe for concurrent use, and its methods do not block.
//
//	Derived, Stored ──Begin──► DerivedAlone, StoredAlone ──Confirm──► Active
//	     └──────────┴──Observe: a member's proposal outranks this one──┘
//
// Nodes that started while they could not reach the others may have a different key. When they
// meet, one side adopts the other's key and loses its counters. All nodes choose the same key in
// whatever order they meet, because each adopts the highest proposal ([Proposal.outranks]).
//
// Only members take part, so a key from elsewhere replaces that of a cluster with data only by [Agreement.Prevail].
type Agreement struct {
	startID uint64

	mu     sync.Mutex // protects following fields
	own    Proposal
	hasher table.Hasher
}

// A Choice is the key that a node should use now.
type Choice struct {
	Hasher table.Hasher
	// Key is the key, if nodes may store and gossip it. It is Public for the public constant, and
	// for a key that an operator has in a file.
	Key Key
	// Agreed is true if the nodes negotiate the key, and false if it is configured.
	Agreed bool
}

// IsExposed reports whether the key is the public constant.
func (c Choice) IsExposed() bool { return c.Agreed && c.Key == Public }

// Fixed returns an Agreement that always has this hasher. Nodes with another one are refused.
func Fixed(h table.Hasher) *Agreement {
	return &Agreement{hasher: h, own: Proposal{Priority: Configured, Fingerprint: h.Fingerprint()}}
}

// FromSecret returns the Agreement of a node that has stored no key.
func FromSecret(secret []byte, startID uint64) *Agreement {
	return newAgreement(Derived, 0, Derive(secret), startID)
}

// Random returns the Agreement of a node that has stored no key, and has no secret.
func Random(startID uint64) *Agreement {
	var k Key
	rand.Read(k[:])
	return newAgreement(Derived, 0, k, startID)
}

// FromPublic returns the Agreement of a node that starts with the public constant.
func FromPublic(startID uint64) *Agreement { return newAgreement(Derived, 0, Public, startID) }

// FromData returns the Agreement of a node that has restored counters, which were stored under the
// key k at the given time.
func FromData(k Key, stored time.Time, startID uint64) *Agreement {
	return newAgreement(Stored, uint64(max(stored.UnixMicro(), 0)), k, startID)
}

// FromEmptyData returns the Agreement of a node that has stored the key k, but nothing that it could lose with it.
func FromEmptyData(k Key, startID uint64) *Agreement { return newAgreement(Derived, 0, k, startID) }

func newAgreement(s Priority, rank uint64, k Key, startID uint64) *Agreement {
	h := k.Hasher()
	return &Agreement{startID: startID, hasher: h, own: Proposal{Priority: s, Rank: rank, Key: k, Fingerprint: h.Fingerprint()}}
}

// Current returns the key to use, and the proposal that this node gossips.
func (a *Agreement) Current() (Choice, Proposal) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return Choice{a.hasher, a.own.Key, a.own.Priority != Configured}, a.own
}

// Choice returns the key to use.
func (a *Agreement) Choice() Choice {
	choice, _ := a.Current()
	return choice
}

// Proposal returns the proposal that this node gossips.
func (a *Agreement) Proposal() Proposal {
	_, proposal := a.Current()
	return proposal
}

// ConflictsWith reports whether this node and one with that proposal can never have the same key.
func (a *Agreement) ConflictsWith(c Proposal) bool {
	own := a.Proposal()
	if own.Fingerprint == c.Fingerprint {
		return false
	}
	return own.Priority == Configured || c.Priority == Configured
}

// Observe merges the proposal of a live member. It reports whether this node's own proposal has
// changed.
func (a *Agreement) Observe(c Proposal) (changed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.own.Priority == Configured || c.Priority == Configured || !c.outranks(a.own) {
		return false
	}
	a.hasher = c.Key.Hasher()
	a.own = c
	return true
}

// Begin records that this node is about to decide under the key of h. It returns false if another
// key has replaced that one, and the node must adopt the new key first.
func (a *Agreement) Begin(h table.Hasher) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.hasher != h {
		return false
	}
	a.beginLocked()
	return true
}

func (a *Agreement) beginLocked() {
	if !a.own.Priority.decides() {
		a.own.Priority++
		a.own.Rank = ^a.startID // of two nodes, the older one keeps its key, because it has counted more
	}
}

// Confirm records that this node and another one decide under the key of h.
func (a *Agreement) Confirm(h table.Hasher) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.hasher == h && a.own.Priority < Active {
		a.beginLocked()
		a.own.Priority = Active
	}
}

// Prevail makes this node's key outrank any that is not configured. Package provenance says when.
func (a *Agreement) Prevail() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.own.Priority != Configured {
		a.own.Priority, a.own.Rank = Active, max(a.own.Rank, prevailingRank)
	}
}
