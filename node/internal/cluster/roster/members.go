package roster

import "slices"

// A Member is what a node knows of a member now. The zero value is a member that it has never met.
type Member struct {
	ID       uint64 // see Seat.ID; 0: gossip does not list it
	StartID  uint64 // of the run that messages go to
	Responds bool   // to this node
	Heard    bool   // by this node, or by a member that it has asked
	Dead     bool   // gossip lists it as dead, so it counts for the other side even if it is heard
	Serving  bool   // it may hold partitions
	Leaving  bool
	Exited   bool // its process has certainly ended, but may restart
	Left     bool // it has left gracefully
	Removed  bool // gossip has dropped it, for example at an operator's request
	// ClosedID is the ID of a node with this name that has closed its connections in order, and has not
	// been heard since. Together with a namesake, that shows a process which was restarted elsewhere.
	ClosedID uint64
}

// Members has the members by name, including the node itself.
type Members map[string]Member

func (ms Members) responds(name string) bool { return ms[name].Responds }

func (ms Members) isBack(name string) bool { return ms[name].Heard && !ms[name].Dead }

// anyIsReturning reports whether a member is heard that gossip still lists as dead.
func (ms Members) anyIsReturning() bool {
	for _, m := range ms {
		if m.Heard && m.Dead {
			return true
		}
	}
	return false
}

// AnyIsStarting reports whether a member responds, and does not serve yet.
func (ms Members) AnyIsStarting() bool {
	for _, m := range ms {
		if m.Responds && !m.Serving && !m.Leaving {
			return true
		}
	}
	return false
}

// seatFor returns a seat that a member holds.
func (ms Members) seatFor(name string) Seat { return Seat{Holder: name, ID: ms[name].ID} }

// hasNamesake reports whether the member with the name of a seat's holder is another node.
func (ms Members) hasNamesake(seat Seat) bool {
	id := ms[seat.Holder].ID
	areBothKnown := id != 0 && seat.ID != 0
	return areBothKnown && id != seat.ID
}

// holder returns what is known of a seat's holder. A namesake reveals nothing about it.
func (ms Members) holder(seat Seat) Member {
	if ms.hasNamesake(seat) {
		return Member{}
	}
	return ms[seat.Holder]
}

// heldBy returns a test of whether one of some members holds a seat.
func (ms Members) heldBy(includes func(name string) bool) func(Seat) bool {
	return func(seat Seat) bool { return includes(seat.Holder) && !ms.hasNamesake(seat) }
}

// hasEnded reports whether the process of a seat's holder has certainly ended. It may restart.
func (ms Members) hasEnded(seat Seat) bool { return seat.Away || ms.holder(seat).Exited }

// isGone reports whether a seat's holder is certainly not deciding, and is not expected back.
func (ms Members) isGone(seat Seat) bool { return seat.hasDeparted() && !ms.holder(seat).isPresent() }

// isPresent reports whether a member responds, and gossip agrees that it runs.
func (m Member) isPresent() bool {
	isListedAsGone := m.Dead || m.Left || m.Removed
	return m.Responds && !isListedAsGone
}

// Serving returns the members that serve and respond, sorted. It always includes self.
func (ms Members) Serving(self string) []string {
	names := []string{self}
	for name, m := range ms {
		if name != self && m.Serving && m.Responds {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (ms Members) count(f func(Member) bool) (n int) {
	for _, m := range ms {
		if f(m) {
			n++
		}
	}
	return n
}

// CountResponding returns how many members respond, including the node itself and those that are starting.
func (ms Members) CountResponding() int { return ms.count(func(m Member) bool { return m.Responds }) }
