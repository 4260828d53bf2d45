package roster

import (
	"maps"
	"time"
)

// One clock, Keeper.absentFor, leads to the removal of a member. When it runs out, a member that may still
// run loses its seat to a quorum. For one that has certainly ended, any node records the departure.

// isRemoving reports whether the clock of a seat's holder runs. If the holder may still run, that takes a
// quorum. Otherwise a side whose network partition heals would remove the members that it hears last.
func (k *Keeper) isRemoving(seat Seat, members Members) bool {
	if members.holder(seat).Heard || seat.hasDeparted() {
		return false
	}
	return k.HasQuorum() || members.hasEnded(seat)
}

// untilRemoved returns the time that is left on the clock of a seat's holder.
func (k *Keeper) untilRemoved(seat Seat, members Members) time.Duration {
	if members.hasEnded(seat) {
		return RestartWithin - k.absentFor[seat.Holder]
	}
	return RemoveAfter - k.absentFor[seat.Holder]
}

func (k *Keeper) advanceAbsences(elapsed time.Duration, members Members) {
	before := maps.Clone(k.absentFor)
	clear(k.absentFor)
	for seat := range k.roster.held {
		switch name := seat.Holder; {
		case k.isRemoving(seat, members):
			k.absentFor[name] = before[name] + elapsed
		case !members.holder(seat).Heard:
			k.absentFor[name] = max(k.absentFor[name], before[name])
		}
	}
}

// recordDepartures writes into the roster which holders this node knows to be gone for good, or back.
func (k *Keeper) recordDepartures(members Members) {
	k.annotate(func(seat Seat) Seat {
		m := members.holder(seat)
		isOverdue := members.hasEnded(seat) && !m.Heard && k.untilRemoved(seat, members) <= 0
		switch {
		case m.isPresent() && !m.Leaving:
			return seat.withDeparture(false)
		case m.Removed, m.Left && !seat.Away, isOverdue:
			return seat.withDeparture(true)
		}
		return seat
	})
}

// Remove records an operator's word that a member is gone for good. A side without a quorum then also stops
// waiting for members that are away, because it may become the majority only without them.
func (k *Keeper) Remove(name string, members Members) {
	k.annotate(func(seat Seat) Seat {
		isMeant := seat.Holder == name || (seat.Away && !k.HasQuorum())
		if isMeant && !members.holder(seat).isPresent() {
			return seat.withDeparture(true)
		}
		return seat
	})
}

// Expects reports whether a member has a seat, and has not departed.
func (k *Keeper) Expects(name string) bool {
	return k.roster.has(func(seat Seat) bool { return seat.Holder == name && !seat.hasDeparted() })
}
