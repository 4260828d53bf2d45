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

// A Config configures a Machine.
type Config struct {
	Self string
	// Settle is how long it takes until all members have noticed a change. It also is the longest
	// pause between two calls of Step that counts as time in which the node has listened.
	Settle time.Duration
	// NewOrigin returns a Roster.Origin that is not 0, and that no other node picks.
	NewOrigin func() uint64
}

// A Machine has the roster of one node. Call FoundIfDue and Step several times a second, unless it is at rest.
type Machine struct {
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

// NewMachine returns a Machine that starts with a stored roster, or with the zero value.
func NewMachine(cfg Config, stored Roster) *Machine {
	m := &Machine{cfg: cfg, exchanges: map[string]*exchange{}, absentFor: map[string]time.Duration{}, waitingFor: map[string]time.Duration{}}
	m.enter(uncounted)
	m.set(stored)
	return m
}

func (m *Machine) set(r Roster) {
	m.roster = r
	m.digest = r.digest()
	m.seats = r.seatsByHolder()
	m.isAtRest = false
}

// Renounce gives up the roster, so that any other replaces it. Members may send it until they have done the same.
func (m *Machine) Renounce(until time.Duration) {
	m.renouncedUntil = until
	m.renounced = m.roster.Origin
	m.set(Roster{})
	m.enter(minority)
	clear(m.exchanges) // the members must report again
	clear(m.absentFor)
	clear(m.waitingFor)
}

// annotate applies Roster.annotate, if that changes anything.
func (m *Machine) annotate(f func(Seat) Seat) {
	if m.roster.has(func(seat Seat) bool { return f(seat) != seat }) {
		m.set(m.roster.annotate(f))
	}
}

// Roster returns the current roster, and a digest that changes whenever it does.
func (m *Machine) Roster() (r Roster, digest uint64) { return m.roster, m.digest }

// Exists reports whether the node has a roster.
func (m *Machine) Exists() bool { return m.roster.Exists() }

// HasSeat reports whether a member holds a seat, or is proposed for one.
func (m *Machine) HasSeat(name string) bool { return m.seats[name] > 0 }

// IsNamesake reports whether another node, which may still run, holds a seat under a member's name.
func (m *Machine) IsNamesake(name string, members Members) bool {
	return m.roster.has(func(seat Seat) bool {
		return seat.Holder == name && members.hasNamesake(seat) && !seat.hasDeparted()
	})
}

// Holders returns the members for which HasSeat is true, sorted.
func (m *Machine) Holders() []string { return slices.Sorted(maps.Keys(m.seats)) }

// HasQuorum reports whether the node could change the roster at the last Step.
func (m *Machine) HasQuorum() bool { return m.state == recovering || m.state == active }

// HasReported reports whether a member has told its roster, or that it has none.
func (m *Machine) HasReported(name string) bool {
	e := m.exchanges[name]
	return e != nil && e.hasReported
}

// HaveAllReported reports whether HasReported is true for each other member that responds.
func (m *Machine) HaveAllReported(members Members) bool {
	for name, member := range members {
		if name != m.cfg.Self && member.Responds && !m.HasReported(name) {
			return false
		}
	}
	return true
}

func (m *Machine) exchangeWith(name string, startID uint64) *exchange {
	e := m.exchanges[name]
	if e == nil || e.startID < startID {
		e = &exchange{startID: startID, needsReply: true}
		m.exchanges[name] = e
	}
	return e
}

// Receive handles a member's message. The next Step replies to it.
func (m *Machine) Receive(from string, startID uint64, msg *Message) {
	e := m.exchangeWith(from, startID)
	if e.startID != startID || !msg.Roster.isValid() {
		return
	}
	e.hasReported = true
	e.reported = msg.Roster.digest()
	e.isLeaving = msg.Leaving
	m.isAtRest = false
	switch {
	case e.reported == m.digest, msg.Roster.Origin == m.renounced && m.lastStep < m.renouncedUntil:
	case msg.Roster.Origin == m.roster.Origin:
		m.set(m.roster.merge(msg.Roster))
	case m.prefers(msg):
		m.set(msg.Roster.merge(msg.Roster)) // sorts its proposals
		m.enter(m.state.next(standing{hasQuorum: msg.HasQuorum}))
	}
	e.needsReply = e.needsReply || msg.Unseen || msg.Yours != m.digest
	for _, a := range msg.Absences {
		if m.HasSeat(a.Name) && msg.Roster.Origin == m.roster.Origin {
			m.absentFor[a.Name] = max(m.absentFor[a.Name], a.For)
		}
	}
}

// prefers reports whether a roster of another origin replaces the node's own. A roster that is in use
// wins against one from an old disk. Of two that are in use, the larger and then the older one wins.
func (m *Machine) prefers(msg *Message) bool {
	return cmp.Or(compareFlags(msg.Roster.Exists(), m.roster.Exists()), compareFlags(msg.HasQuorum, m.HasQuorum()),
		cmp.Compare(msg.Roster.size(), m.roster.size()), cmp.Compare(m.roster.Origin, msg.Roster.Origin)) > 0
}

// Step makes the changes that are due, and sends the roster to the members that may lack it.
func (m *Machine) Step(now time.Duration, members Members, send func(to string, msg *Message)) {
	elapsed := min(now-m.lastStep, m.cfg.Settle)
	if m.wasAtRest { // whatever has changed, has changed just now
		elapsed = 0
	}
	m.lastStep = now
	maps.DeleteFunc(m.exchanges, func(name string, e *exchange) bool {
		member, known := members[name]
		return !known || member.StartID > e.startID
	})
	for name, member := range members {
		if name != m.cfg.Self && member.Responds {
			m.exchangeWith(name, member.StartID)
		}
	}
	if m.roster.Exists() {
		m.recordDepartures(members)
		m.advanceState(elapsed, members)
		m.advanceTimers(elapsed, members)
		m.change(members)
		m.agreeIfConfirmed(members)
	}
	hasUnsent := m.sendRoster(now, members, send)
	hasTimers := len(m.absentFor)+len(m.waitingFor) > 0 || m.spareFor > 0
	m.isAtRest = m.state == active && len(m.roster.Proposals) == 0 && !hasTimers && !hasUnsent && m.IsKnownToAll(members)
	m.wasAtRest = m.isAtRest
}

// IsAtRest reports whether Step has nothing to do until a member changes.
func (m *Machine) IsAtRest() bool { return m.isAtRest }

// hasSameRoster reports whether a member is known to have this node's roster.
func (m *Machine) hasSameRoster(name string) bool {
	if name == m.cfg.Self {
		return true
	}
	return m.HasReported(name) && m.exchanges[name].reported == m.digest
}

func (m *Machine) agreeIfConfirmed(members Members) {
	if len(m.roster.Proposals) > 0 && m.roster.isQuorum(members, m.hasSameRoster) {
		m.set(m.roster.agree())
	}
}

// IsKnownToAll reports whether all members that respond have this node's roster.
func (m *Machine) IsKnownToAll(members Members) bool {
	for name, member := range members {
		if member.Responds && !m.hasSameRoster(name) {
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
func (m *Machine) sendRoster(now time.Duration, members Members, send func(to string, msg *Message)) (hasUnsent bool) {
	var due []string
	for name, e := range m.exchanges {
		if !members[name].Responds {
			continue
		}
		isDue := e.sent != m.digest || now-e.sentAt >= m.cfg.Settle/resendsPerSettle
		if e.needsReply || (isDue && !m.hasSameRoster(name)) {
			due = append(due, name)
		}
	}
	slices.SortFunc(due, func(a, b string) int { return cmp.Compare(m.exchanges[a].sentAt, m.exchanges[b].sentAt) })
	for _, name := range due[:min(len(due), maxMessagesPerStep)] {
		e := m.exchanges[name]
		e.needsReply, e.sent, e.sentAt = false, m.digest, now
		msg := &Message{Roster: m.roster, HasQuorum: m.HasQuorum(), Leaving: members[m.cfg.Self].Leaving, Yours: e.reported, Unseen: !e.hasReported}
		for absent, duration := range m.absentFor {
			msg.Absences = append(msg.Absences, Absence{absent, duration})
		}
		send(name, msg)
	}
	return len(due) > maxMessagesPerStep
}
