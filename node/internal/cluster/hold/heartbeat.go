package hold

import "time"

// Every member tells all others that it is there, once per Timers.CheckTimeout (reach.go has the
// reasons). Between idle members nothing else is sent. So the message also has what is worth
// comparing, and says when the next one comes:
//
//	PaceBusy ──no checks come──▶ PaceIdle ──all others are idle too──▶ PaceSlow: only each slowPings-th message is sent
//	    ▲                            │                                    │
//	    └──────checks come───────────┴────────────────────────────────────┘
//
// A slow member is heard less often, so its silence proves something later. slack says by how much.
// Nobody has to wait for that while checks come: the first one ends the slow pace of all members.

// An Heartbeat says that its sender is there.
type Heartbeat struct {
	noPartition
	Pace Pace
	// HoldsChecksum is the sum of holdHash for all partitions that the sender holds. Whoever finds
	// another sum has missed an announcement.
	HoldsChecksum uint64
	// OverridesChecksum is a sum of what operators have said, as far as the sender knows. Node
	// writes and reads it.
	OverridesChecksum uint64
}

// A Pace says how often a member sends an Alive.
type Pace uint8

const (
	PaceBusy Pace = iota // checks come to the member
	PaceIdle             // no checks come, but another member is busy
	PaceSlow             // no checks come to any member
)

const (
	// slowFactor is how many times rarer a slow member sends an Alive.
	slowFactor = 5
	// slowAnnouncements is how often a member says that it will be slow before it is, in case a
	// message is lost.
	slowAnnouncements = 3
)

// NextHeartbeat returns what to tell all members now, or nil if the next message is not due. Node
// asks with each tick.
func (m *Machine) NextHeartbeat(now time.Duration) *Heartbeat {
	if now+m.timers.Tick/2 < m.nextHeartbeatAt {
		return nil
	}
	pause := m.timers.CheckTimeout
	if m.pace == PaceSlow && now-m.paceSince > slowAnnouncements*pause {
		pause *= slowFactor
	}
	m.nextHeartbeatAt = max(m.nextHeartbeatAt, now-m.timers.Tick) + pause
	m.addUpHolds()
	return &Heartbeat{Pace: m.pace, HoldsChecksum: m.holds[m.self.StartID]}
}

// choosePace runs with each tick.
func (m *Machine) choosePace(idle bool) {
	pace := PaceBusy
	if idle && m.mayHold && !m.leaving && !m.deaf {
		pace = PaceSlow
		for _, name := range m.peerNames {
			if member := m.peers[name]; member.inGossip && (member.pace == PaceBusy || member.Unlisted) {
				pace = PaceIdle
			}
		}
	}
	if pace == m.pace {
		return
	}
	if m.pace == PaceSlow {
		m.slowEndedAt, m.nextHeartbeatAt = m.now, m.now // the others hear at once that checks come
	}
	m.pace, m.paceSince = pace, m.now
}

// slack returns how much longer than usual a member may be silent.
func (m *Machine) slack(member *peer) time.Duration {
	if member.pace == PaceSlow {
		return (slowFactor - 1) * m.timers.CheckTimeout
	}
	return 0
}

// HeartbeatSlack returns how much longer than usual no answer may come from other members, because
// this node says so rarely that it is there.
func (m *Machine) HeartbeatSlack() time.Duration {
	if m.pace == PaceSlow || (m.slowEndedAt > 0 && m.now-m.slowEndedAt < acceptingFor*m.timers.CheckTimeout) {
		return (slowFactor - 1) * m.timers.CheckTimeout
	}
	return 0
}
