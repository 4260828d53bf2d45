package hold

import (
	"slices"
	"time"
)

// A peerTable has the other members that this node has heard of, and knows which of their runs are
// gone.
type peerTable struct {
	self   string // this node's name
	byName map[string]*peer
	// names are the sorted names of the peers that are not gone. Iterate over them instead of
	// byName, because a simulation must be repeatable from its seed.
	names []string
	gone  map[string]uint64 // by name, the last run that left or was removed

	eligibleNames []string // cache of eligible; valid if eligibleKnown
	eligibleKnown bool
}

func newPeerTable(self string) peerTable {
	return peerTable{self: self, byName: map[string]*peer{}, gone: map[string]uint64{}}
}

// getOrAdd returns the state of a member, and creates it for an unknown one.
func (t *peerTable) getOrAdd(name string) *peer {
	member := t.byName[name]
	if member == nil {
		member = &peer{Peer: Peer{Name: name}}
		t.byName[name] = member
	}
	return member
}

// startIDOf returns a member's start ID, 0 if it is unknown.
func (t *peerTable) startIDOf(name string) uint64 {
	if member := t.byName[name]; member != nil {
		return member.StartID
	}
	return 0
}

// isListed reports whether gossip lists the member.
func (t *peerTable) isListed(name string) bool {
	member := t.byName[name]
	return name == t.self || (member != nil && member.inGossip && member.StartID > t.gone[name])
}

// canHold reports whether a member may be given replicas and holds.
func (t *peerTable) canHold(name string) bool {
	member := t.byName[name]
	return member != nil && member.inGossip && member.Serving && !member.Leaving && member.StartID > t.gone[name]
}

// mayContact reports whether name is another member that has neither left nor been removed.
func (t *peerTable) mayContact(name string) bool {
	return name != "" && name != t.self && t.gone[name] < max(t.startIDOf(name), 1)
}

// eligible returns the other members that can hold partitions. The list is computed once for each
// event and once for its effects. Testing each member for each partition would take longer than a
// tick while a cluster of 300 starts.
func (t *peerTable) eligible() []string {
	if !t.eligibleKnown {
		t.eligibleKnown, t.eligibleNames = true, t.eligibleNames[:0]
		for _, name := range t.names {
			if t.canHold(name) {
				t.eligibleNames = append(t.eligibleNames, name)
			}
		}
	}
	return t.eligibleNames
}

// silentSince reports whether nothing was heard from a member since that time.
func (t *peerTable) silentSince(name string, since time.Duration) bool {
	member := t.byName[name]
	return member == nil || member.heardAt <= since
}

// markReturned records that a member is new, or back after a long silence.
func (t *peerTable) markReturned(member *peer) {
	member.avoidUntil = 0
	if i, ok := slices.BinarySearch(t.names, member.Name); !ok && member.StartID > t.gone[member.Name] {
		t.names = slices.Insert(t.names, i, member.Name)
	}
}

func (t *peerTable) invalidateEligible() { t.eligibleKnown = false }

// rebuildNames keeps the peers that are not gone, and that gossip lists or that were heard recently.
func (t *peerTable) rebuildNames(heardRecently func(*peer) bool) {
	t.names = t.names[:0]
	for name, member := range t.byName {
		if member.StartID > t.gone[name] && (member.inGossip || heardRecently(member)) {
			t.names = append(t.names, name)
		}
	}
	slices.Sort(t.names)
}

// remove marks the current run of a member as gone. It does nothing, and returns false, if the
// member is unknown or gossip lists it.
func (t *peerTable) remove(name string) bool {
	member := t.byName[name]
	if member == nil || member.inGossip {
		return false
	}
	t.gone[name] = max(t.gone[name], member.StartID)
	t.names = slices.DeleteFunc(t.names, func(n string) bool { return n == name })
	return true
}
