package roster

import "slices"

// A Join is what the addresses in --join say about the cluster.
type Join struct {
	Addresses int // the current ones, and the node's own
	Live      int // those with another live member
	Silent    int // those that give no answer, so that a node may run there behind a network partition
	// IsDiscovered says that a name in DNS stands for the nodes, so that the addresses follow the cluster's size.
	IsDiscovered bool
	// IsFirst says that the node was told to wait for nobody.
	IsFirst bool
}

// SuggestsMajority reports whether most of the nodes that may run at the addresses are on this side. Other
// members do not count, because they may have joined a minority.
func (j Join) SuggestsMajority() bool { return j.IsFirst || 1+j.Live > j.Silent }

// A Start is what a node knows about how it has started.
type Start struct {
	Join Join
	// Stored is the roster from before the node stopped. Nodes that stop in turn leave all seats to the
	// last one, which may never return. Only the first ones then remember the whole cluster.
	Stored Roster
	// FormerAddresses is Stored.JoinAddresses.
	FormerAddresses int
	// IsCold says that the node begins to serve at this moment, and has found only nodes that were starting too.
	IsCold bool
	// HasWaited says that the node has served for Config.Settle, so nodes that started with it have had their time.
	HasWaited bool
	// ExpectsRoster says that the node has joined an established cluster, whose roster may yet arrive.
	ExpectsRoster bool
}

// A Reason says for the log why a roster was founded.
type Reason string

// The reasons.
const (
	NotFounded   Reason = ""
	NewCluster   Reason = "no member has a roster"
	NoOtherNodes Reason = "the stored members run at no address in --join"
	MostAreBack  Reason = "most members from before the shutdown are back"
	OthersGone   Reason = "the members that a change needs are gone for good"
)

// A situation is all that decides whether a node founds a roster.
type situation struct {
	Start
	self            string
	members         Members
	current         Roster
	haveAllReported bool // see Machine.HaveAllReported
	isBlocked       bool // the machine has settled in the state blocked
}

// found returns the seats of the roster that the node must found now. Each new roster risks a second
// majority, so each case needs evidence that no other side has one.
func found(s situation) ([]Seat, Reason) {
	isServing := s.members[s.self].Serving
	switch {
	case !s.current.Exists():
		if isServing && !s.ExpectsRoster && s.isNewCluster() {
			return s.servingSeats(), NewCluster
		}
	case s.IsCold && !s.current.count(s.members, s.members.responds).IsMajority():
		if s.joinRulesOutOthers() {
			return s.servingSeats(), NoOtherNodes
		}
		if s.Join.SuggestsMajority() && s.Stored.isQuorum(s.members, s.members.responds) {
			return s.remainingSeats(s.Stored), MostAreBack
		}
	case s.isBlocked && isServing:
		return s.remainingSeats(s.current), OthersGone
	}
	return nil, NotFounded
}

// isNewCluster is false for a node that is alone, so it accepts the roster of the first member that it meets.
// It is also false for a minority whose nodes have all restarted, whether --join or gossip shows the other side.
func (s situation) isNewCluster() bool {
	serving := len(s.members.Serving(s.self))
	silent := s.members.count(func(m Member) bool { return m.Serving && !m.Responds })
	isMajority := serving > silent && s.Join.SuggestsMajority()
	isComplete := s.haveAllReported && (s.HasWaited || !s.members.AnyIsStarting())
	return serving > 1 && isMajority && isComplete
}

// joinRulesOutOthers reports whether the absent members were renamed or scaled away while the cluster was
// stopped. A list of two addresses says nothing about the other three members of five, unless it had
// all five until a planned stop. Then the operator has taken them out.
func (s situation) joinRulesOutOthers() bool {
	addresses := max(s.Join.Addresses, s.FormerAddresses)
	listsAll := s.Join.IsDiscovered || addresses >= len(s.current.seatsByHolder())
	// A new node may list only one member and other new nodes, so its list rules out nobody.
	wasMember := s.Stored.seatsByHolder()[s.self] > 0
	// A firewall refuses connections too, so the addresses without a member must be too few for a majority.
	vacant := s.Join.Addresses - 1 - s.Join.Live
	mayHideMajority := s.Join.Silent > 0 || 2*vacant > max(s.current.size(), s.Stored.size())
	return wasMember && listsAll && !mayHideMajority && 2*s.members.CountResponding() > s.Join.Addresses
}

func (s situation) servingSeats() (seats []Seat) {
	for _, name := range s.members.Serving(s.self) {
		seats = append(seats, s.members.seatFor(name))
	}
	return seats
}

// remainingSeats returns the seats of a roster whose holders are not gone. Missing members keep theirs.
func (s situation) remainingSeats(r Roster) []Seat {
	seats := slices.DeleteFunc(slices.Collect(r.agree().held), s.members.isGone)
	if len(seats) == 0 {
		return []Seat{s.members.seatFor(s.self)}
	}
	return seats
}

// FoundIfDue replaces the roster with a new one, if there is a reason.
func (m *Machine) FoundIfDue(members Members, start Start) Reason {
	seats, reason := found(situation{
		Start:           start,
		self:            m.cfg.Self,
		members:         members,
		current:         m.roster,
		haveAllReported: m.HaveAllReported(members),
		isBlocked:       m.state == blocked && m.hasSettled(),
	})
	if reason != NotFounded {
		m.set(newRoster(m.cfg.NewOrigin(), seats))
		m.enter(m.state.next(standing{hasQuorum: true}))
	}
	return reason
}
