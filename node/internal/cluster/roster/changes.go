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
func (k *Keeper) advanceTimers(elapsed time.Duration, members Members) {
	k.advanceAbsences(elapsed, members)
	waits := func(name string) bool { return k.mayTakeSeat(name, members) && members[name].Heard && !k.HasSeat(name) }
	maps.DeleteFunc(k.waitingFor, func(name string, _ time.Duration) bool { return !waits(name) })
	for name := range members {
		if waits(name) {
			k.waitingFor[name] += elapsed
		}
	}
	k.spareFor = max(k.spareFor-elapsed, 0)
	if !k.Count(members, members.isBack).IsWhole() {
		k.spareFor = spareSettles * k.cfg.Settle
	}
}

func (k *Keeper) mayTakeSeat(name string, members Members) bool {
	m, e := members[name], k.exchanges[name]
	return m.Serving && !m.Leaving && (e == nil || !e.isLeaving)
}

// Newcomers returns the members that serve without a seat, the one that has waited longest first.
func (k *Keeper) Newcomers() []string {
	return slices.SortedFunc(maps.Keys(k.waitingFor), func(a, b string) int {
		return cmp.Or(cmp.Compare(k.waitingFor[b], k.waitingFor[a]), cmp.Compare(a, b))
	})
}

// change makes the changes that are up to this node.
func (k *Keeper) change(members Members) {
	self := members[k.cfg.Self]
	if self.Leaving {
		k.leave(members)
		return
	}
	if !self.Serving {
		return
	}
	k.resumeOwnSeats(members)
	k.passSeatsToSuccessors(members)
	k.handOverSpareSeat(members)
	if k.state == active && len(k.roster.Proposals) == 0 && k.mayPropose(members) {
		if holders := k.dueChanges(members); len(holders) > 0 {
			k.set(k.roster.propose(holders, members))
		}
	}
}

// fewNewcomers is the number of newcomers up to which all members propose at once.
const fewNewcomers = 6

// mayPropose lets the members take turns by name, one in each Config.Settle, while many newcomers wait. Each
// member has seen them arrive in another order, and would give them other seats. With 200 newcomers, the combined
// proposals could number 40,000, which no message can carry.
func (k *Keeper) mayPropose(members Members) bool {
	if len(k.waitingFor) <= fewNewcomers {
		return true
	}
	turn := slices.Index(members.Serving(k.cfg.Self), k.cfg.Self)
	return k.waitingFor[k.Newcomers()[0]] >= time.Duration(turn)*k.cfg.Settle
}

func (k *Keeper) ownSeats(members Members) (indexes []int) {
	for i, seat := range k.roster.Seats {
		if seat.Holder == k.cfg.Self && !members.hasNamesake(seat) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// resumeOwnSeats takes the seats that were kept for this node's name, and adds its ID to those that lack one.
func (k *Keeper) resumeOwnSeats(members Members) {
	own := members.seatFor(k.cfg.Self)
	for _, i := range k.ownSeats(members) {
		if k.roster.Seats[i].Away {
			k.set(k.roster.handOver(i, own))
		}
	}
	k.annotate(func(seat Seat) Seat {
		if seat.Holder == own.Holder && seat.ID == 0 {
			seat.ID = own.ID
		}
		return seat
	})
}

// passSeatsToSuccessors gives a namesake the seat of a holder that has certainly ended. That needs no
// quorum, because the holder counts for no other side. Nor does the replacement of half the cluster.
func (k *Keeper) passSeatsToSuccessors(members Members) {
	isHalfReplaced := k.isHalfReplaced(members)
	for i, seat := range k.roster.Seats {
		successor := members[seat.Holder]
		hasEnded := seat.hasDeparted() || successor.ClosedID == seat.ID
		mayPass := hasEnded || isHalfReplaced
		if members.hasNamesake(seat) && successor.Responds && mayPass {
			k.set(k.roster.handOver(i, members.seatFor(seat.Holder)))
		}
	}
}

// isHalfReplaced reports whether this side holds exactly half of the seats, and has a namesake for each other
// one. An example is a StatefulSet of two pods without volumes that has lost a machine.
//
// If the other half still runs, it is no majority. It becomes one only if this whole half is replaced there too,
// which is the same mistake as an operator's removal on both sides.
func (k *Keeper) isHalfReplaced(members Members) bool {
	isUnfilled := func(seat Seat) bool { return !members[seat.Holder].isPresent() }
	if k.roster.has(isUnfilled) || !k.HaveAllReported(members) {
		return false
	}
	ours, theirs := k.roster.tally(members.heldBy(members.responds), func(Seat) bool { return false })
	return ours == theirs
}

// handOverSpareSeat gives a newcomer a seat that this node has inherited. It waits until the other
// members hear the newcomer too. Otherwise they would count the seat for the other side.
func (k *Keeper) handOverSpareSeat(members Members) {
	own := k.ownSeats(members)
	if len(own) < 2 {
		return
	}
	for _, name := range k.Newcomers() {
		if members[name].Responds && k.waitingFor[name] >= k.cfg.Settle {
			k.set(k.roster.handOver(own[len(own)-1], members.seatFor(name)))
			return
		}
	}
}

// leave gives this node's seats to members that stay. It keeps them if none stays, or if that costs
// the others nothing. Then the node counts when it returns, even if they have lost a member meanwhile.
func (k *Keeper) leave(members Members) {
	keeps := k.mayKeepSeat(members)
	for _, i := range k.ownSeats(members) {
		if heir := k.heir(members); heir != "" && !keeps {
			k.set(k.roster.handOver(i, members.seatFor(heir)))
		} else if !k.roster.Seats[i].Away {
			k.set(k.roster.handOver(i, Seat{Holder: k.cfg.Self, Away: true}))
		}
	}
}

// mayKeepSeat reports whether the others need no more seats for a majority with this node's seat than
// without it, and are all there.
func (k *Keeper) mayKeepSeat(members Members) bool {
	isAbsent := func(seat Seat) bool {
		return seat.Holder != "" && seat.Holder != k.cfg.Self && (seat.Away || !members.holder(seat).Heard)
	}
	size := k.roster.size()
	return size%2 == 1 && size > 1 && len(k.seats) == size && len(k.roster.Proposals) == 0 &&
		!slices.ContainsFunc(k.roster.Seats, isAbsent)
}

// heir returns the member that stays and has the fewest seats, or "". It picks a member that the others
// may not hear yet only if there is no other.
func (k *Keeper) heir(members Members) string {
	candidates := slices.DeleteFunc(slices.Sorted(maps.Keys(members)), func(name string) bool {
		isAway := slices.ContainsFunc(k.roster.Seats, func(seat Seat) bool { return seat.Holder == name && seat.Away })
		return !k.mayTakeSeat(name, members) || !members[name].Responds || isAway
	})
	if len(candidates) == 0 {
		return ""
	}
	isNew := func(name string) bool { return !k.HasSeat(name) && k.waitingFor[name] < k.cfg.Settle }
	return slices.MinFunc(candidates, func(a, b string) int {
		return cmp.Or(compareFlags(k.IsNamesake(a, members), k.IsNamesake(b, members)),
			compareFlags(isNew(a), isNew(b)), cmp.Compare(k.seats[a], k.seats[b]))
	})
}

// dueChanges returns the seats that a quorum should change now, with their new holders.
func (k *Keeper) dueChanges(members Members) map[int]string {
	if len(k.absentFor) == 0 && len(k.waitingFor) == 0 && len(k.seats) == k.roster.size() {
		return nil
	}
	isWhole := k.Count(members, func(name string) bool { return members[name].Heard }).IsWhole()
	changes, newcomers, replaced := map[int]string{}, k.Newcomers(), map[string]bool{}
	for i, seat := range k.roster.Seats {
		switch {
		case seat.Holder == "" || members.holder(seat).Heard:
		case members[seat.Holder].Responds: // a namesake
			if k.mayTakeSeat(seat.Holder, members) {
				changes[i] = seat.Holder
			}
		case len(newcomers) > 0 && k.untilReplaced(seat, newcomers[0], members, isWhole) <= 0:
			changes[i], replaced[seat.Holder] = newcomers[0], true
			newcomers = newcomers[1:]
		case replaced[seat.Holder], members.isGone(seat), k.untilRemoved(seat, members) <= 0:
			changes[i] = ""
		}
	}
	if isWhole && len(changes) == 0 {
		return k.resize(members, newcomers)
	}
	return changes
}

// resize returns the changes that give each member one seat. No member is missing.
func (k *Keeper) resize(members Members, newcomers []string) map[int]string {
	changes, seen := map[int]string{}, map[string]bool{}
	var vacant, away []int
	for i, seat := range k.roster.Seats {
		switch {
		case seat.Holder == "":
			vacant = append(vacant, i)
		case seat.Away || !members.holder(seat).Heard:
			away = append(away, i)
		case seen[seat.Holder] && k.spareFor == 0:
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
	if len(newcomers) > 0 && k.waitingFor[newcomers[0]] < k.cfg.Settle && members.AnyIsStarting() {
		return changes // nodes that start together are added together, because each change goes from all to all
	}
	for i := len(k.roster.Seats); len(vacant) < len(newcomers) && i < MaxSeats; i++ {
		vacant = append(vacant, i)
	}
	for i := range min(len(vacant), len(newcomers)) {
		changes[vacant[i]] = newcomers[i]
	}
	return changes
}

// untilReplaced returns how long a newcomer has yet to wait for the seat of a member that is not heard.
func (k *Keeper) untilReplaced(seat Seat, newcomer string, members Members, isWhole bool) time.Duration {
	switch {
	case isWhole:
		return 0
	case members.hasEnded(seat), members.isGone(seat): // the holder is not deciding
		return k.cfg.Settle - k.waitingFor[newcomer]
	}
	return ReplaceAfter - min(k.absentFor[seat.Holder], k.waitingFor[newcomer])
}
