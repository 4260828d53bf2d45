package roster

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/zeebo/xxh3"
)

// MaxSeats limits the seats of a roster. A ring has at most 1,000 members, and some may be missing.
const MaxSeats = 2000

// A Roster is immutable: each change returns a new one. The zero value means that there is none yet.
type Roster struct {
	// Origin is the time of the roster's founding, and identifies it through all changes.
	Origin    uint64     `json:"origin"`
	Seats     []Seat     `json:"seats"`
	Proposals []Proposal `json:"proposals,omitempty"` // sorted
}

// newRoster returns a roster with the holders of these seats.
func newRoster(origin uint64, seats []Seat) Roster {
	r := Roster{Origin: origin}
	for _, seat := range seats {
		r.Seats = append(r.Seats, Seat{Term: 1, Holder: seat.Holder, ID: seat.ID, Away: seat.Away})
	}
	slices.SortFunc(r.Seats, Seat.compare)
	return r
}

// Exists reports whether the roster was founded.
func (r Roster) Exists() bool { return r.Origin != 0 }

// isValid reports whether a roster from a file or a message can be used.
func (r Roster) isValid() bool {
	hasNoSeat := func(p Proposal) bool { return p.Index >= uint64(len(r.Seats)) }
	return len(r.Seats) <= MaxSeats && r.Exists() == (len(r.Seats) > 0) && !slices.ContainsFunc(r.Proposals, hasNoSeat)
}

// digest identifies the roster's content. It is 0 if there is no roster.
func (r Roster) digest() uint64 {
	if !r.Exists() {
		return 0
	}
	b := binary.AppendUvarint(nil, r.Origin)
	r.eachSeat(func(versions []Seat) {
		b = binary.AppendUvarint(b, uint64(len(versions)))
		for _, seat := range versions {
			b = binary.AppendUvarint(binary.AppendUvarint(b, seat.Term), seat.Handovers)
			b = append(binary.AppendUvarint(b, uint64(len(seat.Holder))), seat.Holder...)
			b = strconv.AppendBool(b, seat.Away)
			if seat != seat.nameOnly() { // all releases must compute the same digest
				b = binary.AppendUvarint(binary.AppendUvarint(b, seat.ID), seat.Departures)
			}
		}
	})
	return xxh3.Hash(b)
}

// merge returns the roster that has all changes of two rosters of one origin.
func (r Roster) merge(o Roster) Roster {
	seats := make([]Seat, max(len(r.Seats), len(o.Seats)))
	copy(seats, r.Seats)
	for i, seat := range o.Seats {
		if seat.compare(seats[i]) > 0 {
			seats[i] = seat
		}
	}
	all := slices.Concat(r.Proposals, o.Proposals)
	slices.SortFunc(all, func(a, b Proposal) int { return cmp.Or(cmp.Compare(a.Index, b.Index), a.seat().compare(b.seat())) })
	var open []Proposal
	for _, p := range all {
		switch last := len(open) - 1; {
		case p.seat().compare(seats[p.Index]) <= 0:
		case p.seat().addsDetailTo(seats[p.Index]):
			seats[p.Index] = p.seat()
		case last >= 0 && open[last].Index == p.Index && p.seat().addsDetailTo(open[last].seat()):
			open[last] = p
		default:
			open = append(open, p)
		}
	}
	return Roster{r.Origin, seats, open}
}

// annotate returns the roster with the ID and the Departures that f gives each seat and each proposal.
func (r Roster) annotate(f func(Seat) Seat) Roster {
	changed := Roster{Origin: r.Origin}
	for _, seat := range r.Seats {
		changed.Seats = append(changed.Seats, f(seat))
	}
	for _, p := range r.Proposals {
		seat := f(p.seat())
		p.ID = seat.ID
		p.Departures = seat.Departures
		changed.Proposals = append(changed.Proposals, p)
	}
	return changed.merge(Roster{})
}

// propose returns the roster with a proposal for each seat in holders. An index may be beyond the
// last seat.
func (r Roster) propose(holders map[int]string, members Members) Roster {
	change := Roster{Seats: slices.Clone(r.Seats)}
	for i, holder := range holders {
		for len(change.Seats) <= i {
			change.Seats = append(change.Seats, Seat{})
		}
		p := Proposal{Index: uint64(i), Term: change.Seats[i].Term + 1, Holder: holder, ID: members[holder].ID}
		change.Proposals = append(change.Proposals, p)
	}
	return r.merge(change)
}

// agree returns the roster in which all proposals have taken effect.
func (r Roster) agree() Roster {
	seats := slices.Clone(r.Seats)
	for _, p := range r.Proposals { // the last one for a seat is the highest
		seats[p.Index] = p.seat()
	}
	return Roster{Origin: r.Origin, Seats: seats}
}

// handOver returns the roster in which a seat's holder has given it to a member, or has changed Away.
func (r Roster) handOver(index int, to Seat) Roster {
	r.Seats = slices.Clone(r.Seats)
	to.Term = r.Seats[index].Term
	to.Handovers = r.Seats[index].Handovers + 1
	r.Seats[index] = to
	return r
}

// held yields the agreed and the proposed seats that have a holder.
func (r Roster) held(yield func(Seat) bool) {
	for _, seat := range r.Seats {
		if seat.Holder != "" && !yield(seat) {
			return
		}
	}
	for _, p := range r.Proposals {
		if p.Holder != "" && !yield(p.seat()) {
			return
		}
	}
}

// has reports whether f is true for a seat that held yields.
func (r Roster) has(f func(Seat) bool) bool {
	for seat := range r.held {
		if f(seat) {
			return true
		}
	}
	return false
}

// eachSeat calls f for each seat, with the versions that it may have: the agreed one, and the proposed
// ones. The slice is valid only during the call.
func (r Roster) eachSeat(f func(versions []Seat)) {
	var versions []Seat
	proposals := r.Proposals
	for i, seat := range r.Seats {
		versions = append(versions[:0], seat)
		for ; len(proposals) > 0 && proposals[0].Index == uint64(i); proposals = proposals[1:] {
			versions = append(versions, proposals[0].seat())
		}
		f(versions)
	}
}

// tally returns how many seats a side holds for certain, and how many others may hold. Members for
// which ignores is true count for nobody.
func (r Roster) tally(isOnSide, ignores func(Seat) bool) (ours, theirs int) {
	r.eachSeat(func(versions []Seat) {
		mayBeVacant, mayBeTheirs := false, false
		for _, seat := range versions {
			if seat.Holder == "" || ignores(seat) {
				mayBeVacant = true
			} else if !isOnSide(seat) {
				mayBeTheirs = true
			}
		}
		if mayBeTheirs {
			theirs++
		} else if !mayBeVacant {
			ours++
		}
	})
	return ours, theirs
}

// isQuorum reports whether some members are the majority, whichever proposals take effect.
func (r Roster) isQuorum(members Members, includes func(name string) bool) bool {
	ours, theirs := r.tally(members.heldBy(includes), func(Seat) bool { return false })
	return ours > theirs
}

// seatsByHolder returns how many seats each member holds, or is proposed for.
func (r Roster) seatsByHolder() map[string]int {
	count := map[string]int{}
	for seat := range r.held {
		count[seat.Holder]++
	}
	return count
}

// size returns the number of agreed seats that are not vacant.
func (r Roster) size() (n int) {
	for _, seat := range r.Seats {
		if seat.Holder != "" {
			n++
		}
	}
	return n
}
