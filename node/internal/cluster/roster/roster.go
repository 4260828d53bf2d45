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

// A Seat is a member's place in the roster.
type Seat struct {
	// Term counts the changes by a quorum, and Handovers the changes by holders since. So whatever
	// a member does with its seat after it was removed has no effect.
	Term      uint64 `json:"term"`
	Handovers uint64 `json:"handovers"`
	Holder    string `json:"holder"` // "": the seat is vacant, and does not count
	// Away says that the holder has left gracefully, and that the seat is kept for its return. It is
	// not stored: while this node was stopped, the holder may have started again.
	Away bool `json:"-"`
}

// compare orders the versions of one seat. The higher one supersedes the lower.
func (s Seat) compare(o Seat) int {
	return cmp.Or(cmp.Compare(s.Term, o.Term), cmp.Compare(s.Handovers, o.Handovers), cmp.Compare(s.Holder, o.Holder),
		compareFlags(s.Away, o.Away))
}

func compareFlags(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// A Proposal is a change of one seat that no quorum is known to have agreed to.
type Proposal struct {
	Index  uint64 `json:"index"` // in Roster.Seats
	Term   uint64 `json:"term"`
	Holder string `json:"holder"`
}

func (p Proposal) seat() Seat { return Seat{Term: p.Term, Holder: p.Holder} }

// A Roster is immutable: each change returns a new one. The zero value means that there is none yet.
type Roster struct {
	// Origin is the time of the roster's founding, and identifies it through all changes.
	Origin    uint64     `json:"origin"`
	Seats     []Seat     `json:"seats"`
	Proposals []Proposal `json:"proposals,omitempty"` // sorted
}

// newRoster returns a roster with a seat for each element of holders.
func newRoster(origin uint64, holders []string) Roster {
	r := Roster{Origin: origin}
	for _, name := range slices.Sorted(slices.Values(holders)) {
		r.Seats = append(r.Seats, Seat{Term: 1, Holder: name})
	}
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
	proposals := slices.DeleteFunc(slices.Concat(r.Proposals, o.Proposals), func(p Proposal) bool {
		return p.seat().compare(seats[p.Index]) <= 0
	})
	slices.SortFunc(proposals, func(a, b Proposal) int { return cmp.Or(cmp.Compare(a.Index, b.Index), a.seat().compare(b.seat())) })
	return Roster{r.Origin, seats, slices.Compact(proposals)}
}

// propose returns the roster with a proposal for each seat in holders. An index may be beyond the
// last seat.
func (r Roster) propose(holders map[int]string) Roster {
	change := Roster{Seats: slices.Clone(r.Seats)}
	for i, holder := range holders {
		for len(change.Seats) <= i {
			change.Seats = append(change.Seats, Seat{})
		}
		change.Proposals = append(change.Proposals, Proposal{uint64(i), change.Seats[i].Term + 1, holder})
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
func (r Roster) handOver(index int, to string, away bool) Roster {
	r.Seats = slices.Clone(r.Seats)
	was := r.Seats[index]
	r.Seats[index] = Seat{Term: was.Term, Handovers: was.Handovers + 1, Holder: to, Away: away}
	return r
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
func (r Roster) tally(isOnSide func(name string) bool, ignores func(Seat) bool) (ours, theirs int) {
	r.eachSeat(func(versions []Seat) {
		mayBeVacant, mayBeTheirs := false, false
		for _, seat := range versions {
			if seat.Holder == "" || ignores(seat) {
				mayBeVacant = true
			} else if !isOnSide(seat.Holder) {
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
func (r Roster) isQuorum(includes func(name string) bool) bool {
	ours, theirs := r.tally(includes, func(Seat) bool { return false })
	return ours > theirs
}

// seatsByHolder returns how many seats each member holds, or is proposed for.
func (r Roster) seatsByHolder() map[string]int {
	count := map[string]int{}
	r.eachSeat(func(versions []Seat) {
		for _, seat := range versions {
			count[seat.Holder]++
		}
	})
	delete(count, "")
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
