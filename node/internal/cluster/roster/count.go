package roster

import (
	"slices"
	"time"
)

// A Count is the size of one side of a network partition. Members that are gone count for no side.
type Count struct {
	Ours, Whole int // seats
	// Missing has the members that may be on another side, sorted. A member that is away is in it
	// only if this side is no majority.
	Missing []string
	// HasFirstSeat breaks a tie, because it is true for at most one side. It is set only if a member is missing.
	HasFirstSeat bool
}

// IsWhole reports whether no member is missing.
func (c Count) IsWhole() bool { return len(c.Missing) == 0 }

// IsMajority reports whether no other side can have as many seats.
func (c Count) IsMajority() bool { return c.IsWhole() || 2*c.Ours > c.Whole }

// Count counts a side.
func (m *Machine) Count(members Members, includes func(name string) bool) Count {
	return m.roster.count(members, includes)
}

func (r Roster) count(members Members, includes func(name string) bool) Count {
	isOnSide := members.heldBy(includes)
	ours, theirs := r.tally(isOnSide, members.isGone)
	c := Count{Ours: ours, Whole: ours + theirs}
	if theirs == 0 {
		return c
	}
	for seat := range r.held {
		isExcused := seat.Away && ours > theirs
		if !members.isGone(seat) && !isOnSide(seat) && !isExcused {
			c.Missing = append(c.Missing, seat.Holder)
		}
	}
	slices.Sort(c.Missing)
	c.Missing = slices.Compact(c.Missing)
	if c.IsWhole() {
		c.Whole = c.Ours
	} else {
		c.HasFirstSeat = r.hasFirstSeat(isOnSide, members.isGone)
	}
	return c
}

// hasFirstSeat reports whether a side holds the first seat that counts, whichever proposals take effect.
func (r Roster) hasFirstSeat(isOnSide, ignores func(Seat) bool) (has bool) {
	counts := func(seat Seat) bool { return seat.Holder != "" && !ignores(seat) }
	isNotOurs := func(seat Seat) bool { return !counts(seat) || !isOnSide(seat) }
	isFound := false
	r.eachSeat(func(versions []Seat) {
		if !isFound && slices.ContainsFunc(versions, counts) {
			isFound = true
			has = !slices.ContainsFunc(versions, isNotOurs)
		}
	})
	return has
}

// A Removal says when a missing member will lose its seat.
type Removal struct {
	Name string
	// IsPlanned is false if the member may still run, and this side has no quorum.
	IsPlanned   bool
	In          time.Duration
	Replacement string // the newcomer that waits for the seat, or ""
}

// Removals returns the plan for each of the missing members.
func (m *Machine) Removals(members Members, missing []string) (list []Removal) {
	newcomers := m.Newcomers()
	newcomers = newcomers[min(m.countOpenSeats(members), len(newcomers)):]
	for _, name := range missing {
		i := slices.IndexFunc(m.roster.Seats, func(seat Seat) bool { return seat.Holder == name })
		seat := Seat{Holder: name} // it may only be proposed
		if i >= 0 {
			seat = m.roster.Seats[i]
		}
		r := Removal{Name: name, IsPlanned: m.isRemoving(seat, members)}
		if r.IsPlanned {
			r.In = m.untilRemoved(seat, members)
		}
		mayBeReplaced := r.IsPlanned && m.HasQuorum() && i >= 0
		if mayBeReplaced && len(newcomers) > 0 {
			r.Replacement, newcomers = newcomers[0], newcomers[1:]
			r.In = min(r.In, m.untilReplaced(seat, r.Replacement, members, false))
		}
		r.In = max(r.In, 0)
		list = append(list, r)
	}
	return list
}

// countOpenSeats returns how many seats wait for the successor of a member that has left.
func (m *Machine) countOpenSeats(members Members) (n int) {
	seen := map[string]bool{}
	for _, seat := range m.roster.Seats {
		if seat.Away || (seen[seat.Holder] && members.holder(seat).Heard) {
			n++
		}
		seen[seat.Holder] = true
	}
	return n
}
