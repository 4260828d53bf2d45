package roster

import (
	"maps"
	"time"
)

// One clock, Machine.absentFor, leads to the removal of a member. When it runs out, a member that may still
// run loses its seat to a quorum. For one that has certainly ended, any node records the departure.

// isRemoving reports whether the clock of a seat's holder runs. If the holder may still run, that takes a
// quorum. Otherwise a side whose network partition heals would remove the members that it hears last.
func (m *Machine) isRemoving(seat Seat, members Members) bool {
	if members.holder(seat).Heard || seat.hasDeparted() {
		return false
	}
	return m.HasQuorum() || members.hasEnded(seat)
}

// untilRemoved returns the time that is left on the clock of a seat's holder.
func (m *Machine) untilRemoved(seat Seat, members Members) time.Duration {
	if members.hasEnded(seat) {
		return RestartWithin - m.absentFor[seat.Holder]
	}
	return RemoveAfter - m.absentFor[seat.Holder]
}

func (m *Machine) advanceAbsences(elapsed time.Duration, members Members) {
	before := maps.Clone(m.absentFor)
	clear(m.absentFor)
	for seat := range m.roster.held {
		switch name := seat.Holder; {
		case m.isRemoving(seat, members):
			m.absentFor[name] = before[name] + elapsed
		case !members.holder(seat).Heard:
			m.absentFor[name] = max(m.absentFor[name], before[name])
		}
	}
}

// recordDepartures writes into the roster which holders this node knows to be gone for good, or back.
func (m *Machine) recordDepartures(members Members) {
	m.annotate(func(seat Seat) Seat {
		member := members.holder(seat)
		isOverdue := members.hasEnded(seat) && !member.Heard && m.untilRemoved(seat, members) <= 0
		switch {
		case member.isPresent() && !member.Leaving:
			return seat.withDeparture(false)
		case member.Removed, member.Left && !seat.Away, isOverdue:
			return seat.withDeparture(true)
		}
		return seat
	})
}

// Remove records an operator's word that a member is gone for good. A side without a quorum then also stops
// waiting for members that are away, because it may become the majority only without them.
func (m *Machine) Remove(name string, members Members) {
	m.annotate(func(seat Seat) Seat {
		isMeant := seat.Holder == name || (seat.Away && !m.HasQuorum())
		if isMeant && !members.holder(seat).isPresent() {
			return seat.withDeparture(true)
		}
		return seat
	})
}

// Expects reports whether a member has a seat, and has not departed.
func (m *Machine) Expects(name string) bool {
	return m.roster.has(func(seat Seat) bool { return seat.Holder == name && !seat.hasDeparted() })
}
