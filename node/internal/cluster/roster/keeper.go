package roster

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// A Message tells a member the sender's roster.
type Message struct {
	Roster    Roster
	HasQuorum bool // the sender reaches a quorum of its roster
	Leaving   bool // the sender must get no seat; gossip says so only later
	// Yours is the digest of the receiver's roster as the sender last saw it, and Unseen says that
	// it has seen none. The receiver replies if that is out of date.
	Yours  uint64
	Unseen bool
	// Absences spares a node that has restarted from waiting for a missing member all over again.
	Absences []Absence
}

// An Absence is how long a member has been on its way to removal: see isRemoving.
type Absence struct {
	Name string
	For  time.Duration
}

// A Config configures a Keeper.
type Config struct {
	Self string
	// Settle is how long it takes until all members have noticed a change. It also is the longest
	// pause between two calls of Step that counts as time in which the node has listened.
	Settle time.Duration
	// NewOrigin returns a Roster.Origin that is not 0, and that no other node picks.
	NewOrigin func() uint64
}

// A Keeper has the roster of one node. Call FoundIfDue and Step several times a second, unless it is at rest.
type Keeper struct {
	cfg    Config
	roster Roster
	digest uint64         // of roster
	seats  map[string]int // roster.seatsByHolder
	// renounced is the origin of a roster that the node ignores until renouncedUntil.
	renounced      uint64
	renouncedUntil time.Duration

	state      state
	inStateFor time.Duration
	lastStep   time.Duration
	isAtRest   bool // see IsAtRest
	wasAtRest  bool // at the end of the last Step
	exchanges  map[string]*exchange

	absentFor  map[string]time.Duration // by holder that is not heard: see Absence
	waitingFor map[string]time.Duration // by member that serves without a seat
	spareFor   time.Duration            // how much longer spare seats are kept: see spareSettles
}

// An exchange is the state of the messages with one run of a member.
type exchange struct {
	startID     uint64
	hasReported bool
	isLeaving   bool
	reported    uint64 // the digest of the roster that it last sent
	sent        uint64 // the digest of the roster that it was last sent
	sentAt      time.Duration
	needsReply  bool
}

// NewKeeper returns a Keeper that starts with a stored roster, or with the zero value.
func NewKeeper(cfg Config, stored Roster) *Keeper {
	k := &Keeper{cfg: cfg, exchanges: map[string]*exchange{}, absentFor: map[string]time.Duration{}, waitingFor: map[string]time.Duration{}}
	k.enter(uncounted)
	k.set(stored)
	return k
}

func (k *Keeper) set(r Roster) {
	k.roster = r
	k.digest = r.digest()
	k.seats = r.seatsByHolder()
	k.isAtRest = false
}

// Renounce gives up the roster, so that any other replaces it. Members may send it until they have done the same.
func (k *Keeper) Renounce(until time.Duration) {
	k.renouncedUntil = until
	k.renounced = k.roster.Origin
	k.set(Roster{})
	k.enter(minority)
	clear(k.exchanges) // the members must report again
	clear(k.absentFor)
	clear(k.waitingFor)
}

// annotate applies Roster.annotate, if that changes anything.
func (k *Keeper) annotate(f func(Seat) Seat) {
	if k.roster.has(func(seat Seat) bool { return f(seat) != seat }) {
		k.set(k.roster.annotate(f))
	}
}

// Roster returns the current roster, and a digest that changes whenever it does.
func (k *Keeper) Roster() (r Roster, digest uint64) { return k.roster, k.digest }

// Exists reports whether the node has a roster.
func (k *Keeper) Exists() bool { return k.roster.Exists() }

// HasSeat reports whether a member holds a seat, or is proposed for one.
func (k *Keeper) HasSeat(name string) bool { return k.seats[name] > 0 }

// IsNamesake reports whether another node, which may still run, holds a seat under a member's name.
func (k *Keeper) IsNamesake(name string, members Members) bool {
	return k.roster.has(func(seat Seat) bool {
		return seat.Holder == name && members.hasNamesake(seat) && !seat.hasDeparted()
	})
}

// Holders returns the members for which HasSeat is true, sorted.
func (k *Keeper) Holders() []string { return slices.Sorted(maps.Keys(k.seats)) }

// HasQuorum reports whether the node could change the roster at the last Step.
func (k *Keeper) HasQuorum() bool { return k.state == recovering || k.state == active }

// HasReported reports whether a member has told its roster, or that it has none.
func (k *Keeper) HasReported(name string) bool {
	e := k.exchanges[name]
	return e != nil && e.hasReported
}

// HaveAllReported reports whether HasReported is true for each other member that responds.
func (k *Keeper) HaveAllReported(members Members) bool {
	for name, m := range members {
		if name != k.cfg.Self && m.Responds && !k.HasReported(name) {
			return false
		}
	}
	return true
}

func (k *Keeper) exchangeWith(name string, startID uint64) *exchange {
	e := k.exchanges[name]
	if e == nil || e.startID < startID {
		e = &exchange{startID: startID, needsReply: true}
		k.exchanges[name] = e
	}
	return e
}

// Receive handles a member's message. The next Step replies to it.
func (k *Keeper) Receive(from string, startID uint64, m *Message) {
	e := k.exchangeWith(from, startID)
	if e.startID != startID || !m.Roster.isValid() {
		return
	}
	e.hasReported = true
	e.reported = m.Roster.digest()
	e.isLeaving = m.Leaving
	k.isAtRest = false
	switch {
	case e.reported == k.digest, m.Roster.Origin == k.renounced && k.lastStep < k.renouncedUntil:
	case m.Roster.Origin == k.roster.Origin:
		k.set(k.roster.merge(m.Roster))
	case k.prefers(m):
		k.set(m.Roster.merge(m.Roster)) // sorts its proposals
		k.enter(k.state.next(standing{hasQuorum: m.HasQuorum}))
	}
	e.needsReply = e.needsReply || m.Unseen || m.Yours != k.digest
	for _, a := range m.Absences {
		if k.HasSeat(a.Name) && m.Roster.Origin == k.roster.Origin {
			k.absentFor[a.Name] = max(k.absentFor[a.Name], a.For)
		}
	}
}

// prefers reports whether a roster of another origin replaces the node's own. A roster that is in use
// wins against one from an old disk. Of two that are in use, the larger and then the older one wins.
func (k *Keeper) prefers(m *Message) bool {
	return cmp.Or(compareFlags(m.Roster.Exists(), k.roster.Exists()), compareFlags(m.HasQuorum, k.HasQuorum()),
		cmp.Compare(m.Roster.size(), k.roster.size()), cmp.Compare(k.roster.Origin, m.Roster.Origin)) > 0
}

// Step makes the changes that are due, and sends the roster to the members that may lack it.
func (k *Keeper) Step(now time.Duration, members Members, send func(to string, m *Message)) {
	elapsed := min(now-k.lastStep, k.cfg.Settle)
	if k.wasAtRest { // whatever has changed, has changed just now
		elapsed = 0
	}
	k.lastStep = now
	maps.DeleteFunc(k.exchanges, func(name string, e *exchange) bool {
		m, known := members[name]
		return !known || m.StartID > e.startID
	})
	for name, m := range members {
		if name != k.cfg.Self && m.Responds {
			k.exchangeWith(name, m.StartID)
		}
	}
	if k.roster.Exists() {
		k.recordDepartures(members)
		k.advanceState(elapsed, members)
		k.advanceTimers(elapsed, members)
		k.change(members)
		k.agreeIfConfirmed(members)
	}
	hasUnsent := k.sendRoster(now, members, send)
	hasTimers := len(k.absentFor)+len(k.waitingFor) > 0 || k.spareFor > 0
	k.isAtRest = k.state == active && len(k.roster.Proposals) == 0 && !hasTimers && !hasUnsent && k.IsKnownToAll(members)
	k.wasAtRest = k.isAtRest
}

// IsAtRest reports whether Step has nothing to do until a member changes.
func (k *Keeper) IsAtRest() bool { return k.isAtRest }

// hasSameRoster reports whether a member is known to have this node's roster.
func (k *Keeper) hasSameRoster(name string) bool {
	if name == k.cfg.Self {
		return true
	}
	return k.HasReported(name) && k.exchanges[name].reported == k.digest
}

func (k *Keeper) agreeIfConfirmed(members Members) {
	if len(k.roster.Proposals) > 0 && k.roster.isQuorum(members, k.hasSameRoster) {
		k.set(k.roster.agree())
	}
}

// IsKnownToAll reports whether all members that respond have this node's roster.
func (k *Keeper) IsKnownToAll(members Members) bool {
	for name, m := range members {
		if m.Responds && !k.hasSameRoster(name) {
			return false
		}
	}
	return true
}

// resendsPerSettle is how often in Config.Settle a message is repeated until it has had its effect.
const resendsPerSettle = 4

// maxMessagesPerStep bounds a node's work while the roster changes. Each message has all seats, so 300 members
// would otherwise each have to merge 90,000 seats in every Step.
const maxMessagesPerStep = 32

// sendRoster begins with the members that have waited longest. It reports whether some must wait for the next Step.
func (k *Keeper) sendRoster(now time.Duration, members Members, send func(to string, m *Message)) (hasUnsent bool) {
	var due []string
	for name, e := range k.exchanges {
		if !members[name].Responds {
			continue
		}
		isDue := e.sent != k.digest || now-e.sentAt >= k.cfg.Settle/resendsPerSettle
		if e.needsReply || (isDue && !k.hasSameRoster(name)) {
			due = append(due, name)
		}
	}
	slices.SortFunc(due, func(a, b string) int { return cmp.Compare(k.exchanges[a].sentAt, k.exchanges[b].sentAt) })
	for _, name := range due[:min(len(due), maxMessagesPerStep)] {
		e := k.exchanges[name]
		e.needsReply, e.sent, e.sentAt = false, k.digest, now
		m := &Message{Roster: k.roster, HasQuorum: k.HasQuorum(), Leaving: members[k.cfg.Self].Leaving, Yours: e.reported, Unseen: !e.hasReported}
		for absent, duration := range k.absentFor {
			m.Absences = append(m.Absences, Absence{absent, duration})
		}
		send(name, m)
	}
	return len(due) > maxMessagesPerStep
}
