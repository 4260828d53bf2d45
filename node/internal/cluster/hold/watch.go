package hold

import (
	"slices"
	"time"
)

// In a large cluster, a node sends regular heartbeats only to the members that it watches. It presumes
// that the others are in contact, until it has a reason to doubt that:
//
//	                 ┌──packets pass both ways, and it is no neighbor──▶ presumed
//	new ──▶ watched ─┤                                                      │
//	           ▲     └──overdue──▶ an Alarm to all members                  │
//	           └────────────an Alarm, its turn, a failed request────────────┘
//
// "A large cluster" in README.md has the rules, and why an Alarm reaches every side of a network partition.

// An Alarm says that a member has fallen silent. The receiver finds out which members it still reaches.
type Alarm struct{ noPartition }

// These are multiples of Timers.CheckTimeout.
const (
	// overdueAfter is how long a watched member may be silent: until it has missed a whole heartbeat.
	overdueAfter = 2
	// askFor is how long a member that is no longer presumed gets heartbeats of its own, whatever the cadence.
	askFor = 5
)

// beatsPerTurn is how many regular heartbeats pass until the next presumed member has its turn.
const beatsPerTurn = 2

// A watch is what a node in a large cluster knows of its contact with one run of a member. The zero value
// means that the member gets every heartbeat. A time of 0 means never.
type watch struct {
	// isSelective is Heartbeat.IsSelective. A member that is not expects every heartbeat, and raises no Alarm.
	isSelective bool
	isNeighbor  bool
	isPresumed  bool
	// isInContact means that packets have passed both ways, and that the member has not been overdue since.
	isInContact bool
	// doubtedAt is the time after which packets must pass both ways; 0: they have.
	doubtedAt time.Duration
	// watchedSince is when the last presumption ended. presumedUntil is the time from which the member's
	// silence counts then. That is earlier after an Alarm, which reports a silence that has already lasted.
	watchedSince, presumedUntil time.Duration

	askedAt     time.Duration // when it last got a heartbeat of its own
	askedUsAt   time.Duration // when it last wanted a reply
	heartbeatAt time.Duration // when its last heartbeat arrived
	alarmedAt   time.Duration // when it was last sent an Alarm; 0 once it has accepted a packet
}

// GetsRegularHeartbeats reports whether a member is to get the result of NextHeartbeat.
func (m *Machine) GetsRegularHeartbeats(name string) bool {
	member := m.peers.byName[name]
	return member == nil || !(member.isPresumed || m.isBeingAsked(member))
}

// Presumption reports whether this run of a member is presumed to be in contact. If not, until is when it
// last counted as in contact without evidence, or 0.
func (m *Machine) Presumption(name string, startID uint64) (isPresumed bool, until time.Duration) {
	if member := m.peers.byName[name]; member != nil && member.StartID == startID {
		return member.isPresumed, member.presumedUntil
	}
	return false, 0
}

// Doubt makes this node exchange a heartbeat with a member, if that is presumed to be in contact.
func (m *Machine) Doubt(name string) {
	if member := m.peers.byName[name]; member != nil && member.isPresumed {
		m.doubt(member)
	}
}

// doubt watches a member until packets have passed both ways.
func (m *Machine) doubt(member *peer) {
	member.doubtedAt = max(m.now, 1)
	if member.isPresumed {
		member.isPresumed = false
		member.watchedSince, member.presumedUntil = m.now, m.now
		member.pausedFor = 0
	}
}

// presumedContact returns when a member was last presumed to be in contact, or 0.
func (m *Machine) presumedContact(member *peer) time.Duration {
	if member.isPresumed {
		return m.now
	}
	return member.presumedUntil
}

// watchOutsiders runs after each view. It watches the members that are not on the circle: those that gossip
// does not list, and all members of a small cluster.
func (m *Machine) watchOutsiders() {
	for _, member := range m.peers.byName {
		if !m.isLarge() || !member.inGossip {
			m.Doubt(member.Name)
			member.isInContact, member.doubtedAt, member.alarmedAt = false, 0, 0
		}
	}
}

// watchCircle runs on each tick.
func (m *Machine) watchCircle() {
	seeksNext, isAlarming := true, false
	for _, member := range m.circle {
		isAlarming = m.updateContact(member) || isAlarming
		isReliable := member.isInContact && member.isSelective && !member.Unlisted
		member.isNeighbor = seeksNext || slices.Contains(m.keepers, member.Name)
		if !isReliable || member.isNeighbor {
			m.Doubt(member.Name)
		} else if member.doubtedAt == 0 {
			member.isPresumed = true
		}
		if isReliable && !member.Leaving {
			seeksNext = false
		}
	}
	if isAlarming {
		m.doubtAll()
	}
	m.doubtInTurn()
	for _, member := range m.circle {
		m.repeatAlarm(member, isAlarming)
		if m.isBeingAsked(member) && m.now+m.timers.Tick/2 >= member.askedAt+m.timers.CheckTimeout {
			member.askedAt = m.now
			m.send(member.Name, m.heartbeat(true))
		}
	}
}

// updateContact notes whether a watched member has replied, or has become overdue. It reports whether the
// other members must be told.
func (m *Machine) updateContact(member *peer) (isAlarming bool) {
	if member.isPresumed {
		return false
	}
	if member.doubtedAt != 0 && min(member.packetArrivedAt, member.packetAcceptedAt) > member.doubtedAt {
		member.doubtedAt, member.isInContact = 0, true
	}
	// An accepted packet is reported up to an interval later than one that arrives.
	last := min(max(member.packetArrivedAt, member.arrivedBeforeClose), member.packetAcceptedAt+m.timers.CheckTimeout)
	silence := m.now - max(last, member.watchedSince, m.lastPauseAt)
	if member.isInContact && silence > overdueAfter*m.timers.CheckTimeout+m.slack(member)+2*m.roundTrip {
		member.isInContact = false
		// An Alarm that came after the missing packet was due has made everybody look.
		missedAt := max(last+m.timers.CheckTimeout+m.slack(member), member.watchedSince)
		isAlarming = m.alarmAt < missedAt && member.isSelective && !member.Leaving
		m.doubt(member)
	}
	if !member.isInContact && member.doubtedAt == 0 {
		m.doubt(member)
	}
	return isAlarming
}

// doubtAll acts on an Alarm. A member on the other side of a network partition has been unreachable for as
// long as the one that is overdue, so on_split applies no later than in a small cluster.
func (m *Machine) doubtAll() {
	m.alarmAt = m.now
	silence := (overdueAfter-1)*m.timers.CheckTimeout + m.heartbeatTimer.interval(&m.timers)
	for _, member := range m.circle {
		m.doubt(member)
		member.presumedUntil = min(member.presumedUntil, max(m.now-silence, 0))
	}
}

// doubtAllAfterPause makes up for an Alarm that was dropped with the other buffered messages. The replies
// to the Confirm usually remove the doubt, so no heartbeat is sent at first.
func (m *Machine) doubtAllAfterPause() {
	for _, member := range m.circle {
		m.Doubt(member.Name)
		member.askedAt = m.now
	}
}

// repeatAlarm sends a member a new Alarm, or repeats the last one until the member has accepted a packet.
func (m *Machine) repeatAlarm(member *peer, isNew bool) {
	if member.packetAcceptedAt > member.alarmedAt {
		member.alarmedAt = 0
	}
	isLost := member.alarmedAt != 0 && m.now-member.alarmedAt >= overdueAfter*m.timers.CheckTimeout
	if (isNew || isLost) && member.isSelective {
		member.alarmedAt = m.now
		m.send(member.Name, &Alarm{})
	}
}

// doubtInTurn tests one link after the other. That finds failed links and lost announcements, and
// measures round trips.
func (m *Machine) doubtInTurn() {
	if m.now-m.turnAt < beatsPerTurn*m.heartbeatTimer.interval(&m.timers) {
		return
	}
	m.turnAt = m.now
	for range m.circle {
		m.turn = (m.turn + 1) % len(m.circle)
		if member := m.circle[m.turn]; member.isPresumed && !m.watchesUs(member) {
			m.doubt(member)
			return
		}
	}
}

// isBeingAsked reports whether a member gets heartbeats of its own, instead of the regular ones.
func (m *Machine) isBeingAsked(member *peer) bool {
	isRecent := member.watchedSince != 0 && m.now-member.watchedSince < askFor*m.timers.CheckTimeout
	return isRecent && member.doubtedAt != 0 && member.isSelective && !member.isNeighbor
}

// watchesUs reports whether a member's heartbeats ask for replies.
func (m *Machine) watchesUs(member *peer) bool {
	return member.askedUsAt != 0 && m.now-member.askedUsAt < overdueAfter*m.timers.CheckTimeout+m.slack(member)
}

// onDirectHeartbeat records what a heartbeat says of its link. It replies if the sender gets no other heartbeats.
func (m *Machine) onDirectHeartbeat(member *peer, msg *Heartbeat) {
	member.cadence, member.heartbeatAt = msg.Cadence, m.now
	member.isSelective = msg.IsSelective
	m.heartbeatTimer.stayFast(m.now, msg.BusyFor-m.timers.Heartbeat, &m.timers)
	if !msg.WantsReply {
		return
	}
	member.askedUsAt = m.now
	if member.isPresumed {
		m.send(member.Name, m.heartbeat(false))
	}
}
