package roster

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// A missing member may be deciding behind a network partition, with the share of its seat. So while
// one is missing, the number of seats does not grow, and the shares of the sides add up to at most
// one. That ends when the majority gives the member up.
const (
	// RemoveAfter is how long a member keeps its seat while it is missing.
	RemoveAfter = 10 * time.Minute
	// RestartWithin replaces RemoveAfter if the member's process has certainly ended.
	RestartWithin = time.Minute
	// ReplaceAfter is how long it keeps its seat while a new member waits for one. It outlasts the
	// time for which a deploy runs a new node beside the old one.
	ReplaceAfter = 20 * time.Second
)

// spareSettles is how long a member keeps a seat that it has inherited after the last missing member is back, in
// Config.Settle. The members count that one again at different times, and the last would lose its majority.
const spareSettles = 3

// advanceTimers adds the time since the last step.
func (m *Machine) advanceTimers(elapsed time.Duration, members Members) {
	m.advanceAbsences(elapsed, members)
	waits := func(name string) bool { return m.mayTakeSeat(name, members) && members[name].Heard && !m.HasSeat(name) }
	maps.DeleteFunc(m.waitingFor, func(name string, _ time.Duration) bool { return !waits(name) })
	for name := range members {
		if waits(name) {
			m.waitingFor[name] += elapsed
		}
	}
	m.spareFor = max(m.spareFor-elapsed, 0)
	if !m.Count(members, members.isBack).IsWhole() {
		m.spareFor = spareSettles * m.cfg.Settle
	}
}

func (m *Machine) mayTakeSeat(name string, members Members) bool {
	member, e := members[name], m.exchanges[name]
	return member.Serving && !member.Leaving && (e == nil || !e.isLeaving)
}

// Newcomers returns the members that serve without a seat, the one that has waited longest first.
func (m *Machine) Newcomers() []string {
	return slices.SortedFunc(maps.Keys(m.waitingFor), func(a, b string) int {
		return cmp.Or(cmp.Compare(m.waitingFor[b], m.waitingFor[a]), cmp.Compare(a, b))
	})
}

// change makes the changes that are up to this node.
func (m *Machine) change(members Members) {
	self := members[m.cfg.Self]
	if self.Leaving {
		m.leave(members)
		return
	}
	if !self.Serving {
		return
	}
	m.resumeOwnSeats(members)
	m.passSeatsToSuccessors(members)
	m.handOverSpareSeat(members)
	if m.state == active && len(m.roster.Proposals) == 0 && m.mayPropose(members) {
		if holders := m.dueChanges(members); len(holders) > 0 {
			m.set(m.roster.propose(holders, members))
		}
	}
}

// fewNewcomers is the number of newcomers up to which all members propose at once.
const fewNewcomers = 6

// mayPropose lets the members take turns by name, one in each Config.Settle, while many newcomers wait. Each
// member has seen them arrive in another order, and would give them other seats. With 200 newcomers, the combined
// proposals could number 40,000, which no message can carry.
func (m *Machine) mayPropose(members Members) bool {
	if len(m.waitingFor) <= fewNewcomers {
		return true
	}
	turn := slices.Index(members.Serving(m.cfg.Self), m.cfg.Self)
	return m.waitingFor[m.Newcomers()[0]] >= time.Duration(turn)*m.cfg.Settle
}

func (m *Machine) ownSeats(members Members) (indexes []int) {
	for i, seat := range m.roster.Seats {
		if seat.Holder == m.cfg.Self && !members.hasNamesake(seat) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// resumeOwnSeats takes the seats that were kept for this node's name, and adds its ID to those that lack one.
func (m *Machine) resumeOwnSeats(members Members) {
	own := members.seatFor(m.cfg.Self)
	for _, i := range m.ownSeats(members) {
		if m.roster.Seats[i].Away {
			m.set(m.roster.handOver(i, own))
		}
	}
	m.annotate(func(seat Seat) Seat {
		if seat.Holder == own.Holder && seat.ID == 0 {
			seat.ID = own.ID
		}
		return seat
	})
}

// passSeatsToSuccessors gives a namesake the seat of a holder that has certainly ended. That needs no
// quorum, because the holder counts for no other side. Nor does the replacement of half the cluster.
func (m *Machine) passSeatsToSuccessors(members Members) {
	isHalfReplaced := m.isHalfReplaced(members)
	for i, seat := range m.roster.Seats {
		successor := members[seat.Holder]
		hasEnded := seat.hasDeparted() || successor.ClosedID == seat.ID
		mayPass := hasEnded || isHalfReplaced
		if members.hasNamesake(seat) && successor.Responds && mayPass {
			m.set(m.roster.handOver(i, members.seatFor(seat.Holder)))
		}
	}
}

// isHalfReplaced reports whether this side holds exactly half of the seats, and has a namesake for each other
// one. An example is a StatefulSet of two pods without volumes that has lost a machine.
//
// If the other half still runs, it is no majority. It becomes one only if this whole half is replaced there too,
// which is the same mistake as an operator's removal on both sides.
func (m *Machine) isHalfReplaced(members Members) bool {
	isUnfilled := func(seat Seat) bool { return !members[seat.Holder].isPresent() }
	if m.roster.has(isUnfilled) || !m.HaveAllReported(members) {
		return false
	}
	ours, theirs := m.roster.tally(members.heldBy(members.responds), func(Seat) bool { return false })
	return ours == theirs
}

// handOverSpareSeat gives a newcomer a seat that this node has inherited. It waits until the other
// members hear the newcomer too. Otherwise they would count the seat for the other side.
func (m *Machine) handOverSpareSeat(members Members) {
	own := m.ownSeats(members)
	if len(own) < 2 {
		return
	}
	for _, name := range m.Newcomers() {
		if members[name].Responds && m.waitingFor[name] >= m.cfg.Settle {
			m.set(m.roster.handOver(own[len(own)-1], members.seatFor(name)))
			return
		}
	}
}

// leave gives this node's seats to members that stay. It keeps them if none stays, or if that costs
// the others nothing. Then the node counts when it returns, even if they have lost a member meanwhile.
func (m *Machine) leave(members Members) {
	keeps := m.mayKeepSeat(members)
	for _, i := range m.ownSeats(members) {
		if heir := m.heir(members); heir != "" && !keeps {
			m.set(m.roster.handOver(i, members.seatFor(heir)))
		} else if !m.roster.Seats[i].Away {
			m.set(m.roster.handOver(i, Seat{Holder: m.cfg.Self, Away: true}))
		}
	}
}

// mayKeepSeat reports whether the others need no more seats for a majority with this node's seat than
// without it, and are all there.
func (m *Machine) mayKeepSeat(members Members) bool {
	isAbsent := func(seat Seat) bool {
		return seat.Holder != "" && seat.Holder != m.cfg.Self && (seat.Away || !members.holder(seat).Heard)
	}
	size := m.roster.size()
	return size%2 == 1 && size > 1 && len(m.seats) == size && len(m.roster.Proposals) == 0 &&
		!slices.ContainsFunc(m.roster.Seats, isAbsent)
}

// heir returns the member that stays and has the fewest seats, or "". It picks a member that the others
// may not hear yet only if there is no other.
func (m *Machine) heir(members Members) string {
	candidates := slices.DeleteFunc(slices.Sorted(maps.Keys(members)), func(name string) bool {
		isAway := slices.ContainsFunc(m.roster.Seats, func(seat Seat) bool { return seat.Holder == name && seat.Away })
		return !m.mayTakeSeat(name, members) || !members[name].Responds || isAway
	})
	if len(candidates) == 0 {
		return ""
	}
	isNew := func(name string) bool { return !m.HasSeat(name) && m.waitingFor[name] < m.cfg.Settle }
	return slices.MinFunc(candidates, func(a, b string) int {
		return cmp.Or(compareFlags(m.IsNamesake(a, members), m.IsNamesake(b, members)),
			compareFlags(isNew(a), isNew(b)), cmp.Compare(m.seats[a], m.seats[b]))
	})
}

// dueChanges returns the seats that a quorum should change now, with their new holders.
func (m *Machine) dueChanges(members Members) map[int]string {
	if len(m.absentFor) == 0 && len(m.waitingFor) == 0 && len(m.seats) == m.roster.size() {
		return nil
	}
	isWhole := m.Count(members, func(name string) bool { return members[name].Heard }).IsWhole()
	changes, newcomers, replaced := map[int]string{}, m.Newcomers(), map[string]bool{}
	for i, seat := range m.roster.Seats {
		switch {
		case seat.Holder == "" || members.holder(seat).Heard:
		case members[seat.Holder].Responds: // a namesake
			if m.mayTakeSeat(seat.Holder, members) {
				changes[i] = seat.Holder
			}
		case len(newcomers) > 0 && m.untilReplaced(seat, newcomers[0], members, isWhole) <= 0:
			changes[i], replaced[seat.Holder] = newcomers[0], true
			newcomers = newcomers[1:]
		case replaced[seat.Holder], members.isGone(seat), m.untilRemoved(seat, members) <= 0:
			changes[i] = ""
		}
	}
	if isWhole && len(changes) == 0 {
		return m.resize(members, newcomers)
	}
	return changes
}

// resize returns the changes that give each member one seat. No member is missing.
func (m *Machine) resize(members Members, newcomers []string) map[int]string {
	changes, seen := map[int]string{}, map[string]bool{}
	var vacant, away []int
	for i, seat := range m.roster.Seats {
		switch {
		case seat.Holder == "":
			vacant = append(vacant, i)
		case seat.Away || !members.holder(seat).Heard:
			away = append(away, i)
		case seen[seat.Holder] && m.spareFor == 0:
			changes[i] = ""
		default:
			seen[seat.Holder] = true
		}
	}
	if len(away) > 1 || (len(away) == 1 && len(seen)%2 == 1) { // these seats would raise the majority
		clear(changes) // the quorum for their removal may need the spare seats
		for _, i := range away {
			changes[i] = ""
		}
	}
	if len(newcomers) > 0 && m.waitingFor[newcomers[0]] < m.cfg.Settle && members.AnyIsStarting() {
		return changes // nodes that start together are added together, because each change goes from all to all
	}
	for i := len(m.roster.Seats); len(vacant) < len(newcomers) && i < MaxSeats; i++ {
		vacant = append(vacant, i)
	}
	for i := range min(len(vacant), len(newcomers)) {
		changes[vacant[i]] = newcomers[i]
	}
	return changes
}

// untilReplaced returns how long a newcomer has yet to wait for the seat of a member that is not heard.
func (m *Machine) untilReplaced(seat Seat, newcomer string, members Members, isWhole bool) time.Duration {
	switch {
	case isWhole:
		return 0
	case members.hasEnded(seat), members.isGone(seat): // the holder is not deciding
		return m.cfg.Settle - m.waitingFor[newcomer]
	}
	return ReplaceAfter - min(m.absentFor[seat.Holder], m.waitingFor[newcomer])
}
