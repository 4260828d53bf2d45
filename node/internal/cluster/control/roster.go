package control

import (
	"github.com/stint-limiter/stint/node/internal/cluster/roster"
)

// A Roster tells a member the sender's roster. Package node handles it.
type Roster struct{ roster.Message }

// Partition returns 0: a Roster is about no partition.
func (Roster) Partition() int { return 0 }

// maxRosterList limits each list in a Roster. A seat rarely has more than one proposal.
const maxRosterList = 4 * roster.MaxSeats

func rosterFields(f *visitor, x *Roster) {
	f.fixed(&x.Roster.Origin)
	boundedList(f, &x.Roster.Seats, maxRosterList, 4, func(seat *roster.Seat) {
		f.number(&seat.Term)
		f.number(&seat.Handovers)
		f.name(&seat.Holder)
		f.flag(&seat.Away)
	})
	boundedList(f, &x.Roster.Proposals, maxRosterList, 3, func(p *roster.Proposal) {
		f.number(&p.Index)
		f.number(&p.Term)
		f.name(&p.Holder)
	})
	f.flag(&x.HasQuorum)
	f.flag(&x.Leaving)
	f.fixed(&x.Yours)
	f.flag(&x.Unseen)
	boundedList(f, &x.Absences, maxRosterList, 2, func(a *roster.Absence) {
		f.name(&a.Name)
		f.duration(&a.For)
	})
	for i := range x.Roster.Seats {
		f.fixed(&x.Roster.Seats[i].ID)
		f.number(&x.Roster.Seats[i].Departures)
	}
	for i := range x.Roster.Proposals {
		f.fixed(&x.Roster.Proposals[i].ID)
		f.number(&x.Roster.Proposals[i].Departures)
	}
}
