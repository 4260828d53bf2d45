package hashkey

import (
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
)

// An Agreement has the hash key of this node, and replaces it while that forgets nothing, or the
// least. Its methods may be called from any goroutine, and do not block.
//
//	Derived, Stored ──Begin──► DerivedAlone, StoredAlone ──Confirm──► InForce
//	     └──────────┴──Hear: the claim of a member beats this one──────┘
//
// Nodes that began while they could not reach the others may have another key. When they meet, one
// side takes the key of the other, and what it has counted is forgotten. All nodes choose the same
// key, in whatever order they hear of each other, because each takes the highest claim
// ([Claim.beats]).
type Agreement struct {
	startID uint64

	mu     sync.Mutex // protects following fields
	own    Proposal
	hasher table.Hasher
}

// A Choice is the key that a node should use now.
type Choice struct {
	Hasher table.Hasher
	// Key is the key, if nodes may store it and tell it to others. Public: it is the public
	// constant, or an operator has it in a file.
	Key Key
	// Agreed: the nodes find the key by themselves.
	Agreed bool
}

// IsExposed reports whether everybody knows the key, though the cluster has a secret.
func (c Choice) IsExposed() bool { return c.Agreed && c.Key == Public }

// Fixed returns an Agreement that always has this hasher. Nodes with another one are refused.
func Fixed(h table.Hasher) *Agreement {
	return &Agreement{hasher: h, own: Proposal{Priority: Configured, Fingerprint: h.Fingerprint()}}
}

// FromSecret returns the Agreement of a node that has stored no key.
func FromSecret(secret []byte, startID uint64) *Agreement {
	return newAgreement(Derived, 0, Derive(secret), startID)
}

// FromPublic returns the Agreement of a node that begins with the public constant, because no other
// node has its secret.
func FromPublic(startID uint64) *Agreement { return newAgreement(Derived, 0, Public, startID) }

// FromData returns the Agreement of a node that has counts from before, and the key under which
// they were stored at this time.
func FromData(k Key, stored time.Time, startID uint64) *Agreement {
	return newAgreement(Stored, uint64(max(stored.UnixMicro(), 0)), k, startID)
}

func newAgreement(s Priority, rank uint64, k Key, startID uint64) *Agreement {
	h := k.Hasher()
	return &Agreement{startID: startID, hasher: h, own: Proposal{Priority: s, Rank: rank, Key: k, Fingerprint: h.Fingerprint()}}
}

// Current returns the key to use, and what this node says about it.
func (a *Agreement) Current() (Choice, Proposal) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return Choice{a.hasher, a.own.Key, a.own.Priority != Configured}, a.own
}

// Choice returns the first part of Now, and Claim the second.
func (a *Agreement) Choice() Choice     { choice, _ := a.Current(); return choice }
func (a *Agreement) Proposal() Proposal { _, proposal := a.Current(); return proposal }

// ConflictsWith reports whether this node and one with that claim can never have the same key.
func (a *Agreement) ConflictsWith(c Proposal) bool {
	own := a.Proposal()
	if own.Fingerprint == c.Fingerprint {
		return false
	}
	return own.Priority == Configured || c.Priority == Configured
}

// Observe takes in the claim of a live member. It reports whether this node's own claim has changed.
func (a *Agreement) Observe(c Proposal) (changed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.own.Priority == Configured || c.Priority == Configured || !c.outranks(a.own) {
		return false
	}
	if c.Fingerprint != a.own.Fingerprint {
		a.hasher = c.Key.Hasher()
	}
	a.own = c
	return true
}

// Begin says that this node is about to decide under the key of h. It returns false if another key
// has taken the place of that of h: then the node must take over the new one first.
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
		a.own.Rank = ^a.startID // the older one of two keeps its key, because it has counted more
	}
}

// Confirm says that this node and another one decide under the key of h.
func (a *Agreement) Confirm(h table.Hasher) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.hasher == h && a.own.Priority < Active {
		a.beginLocked()
		a.own.Priority = Active
	}
}
