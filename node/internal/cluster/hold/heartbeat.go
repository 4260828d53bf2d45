package hold

import (
	"slices"
	"time"
)

// A node sends the members that it watches (watch.go) a heartbeat once per Timers.Heartbeat
// (liveness.go has the reasons). Idle members exchange nothing else, so the heartbeat also carries
// checksums to compare, and announces the sender's cadence:
//
//	busy ──no checks arrive──▶ idle ──all others are idle too──▶ slow: slowFactor times the interval
//	 ▲                          │                                 │
//	 └──────checks arrive───────┴─────────────────────────────────┘
//
// The silence of a slow member takes longer to prove anything: see slack. That does not delay a
// failover under load, because the first check ends the slow cadence of all members. In a large cluster,
// that passes from neighbor to neighbor: see Heartbeat.BusyFor.

// A Heartbeat shows that its sender is running.
type Heartbeat struct {
	noPartition
	Cadence Cadence
	// HoldsChecksum is the sum of holdHash over the sender's holds. A receiver that computes a
	// different sum has missed an announcement.
	HoldsChecksum uint64
	// OverridesChecksum covers the overrides and blocks that the sender knows. Only package node
	// writes and reads it.
	OverridesChecksum uint64

	// IsSelective means that the sender is in a large cluster, and follows the rules of watch.go. The
	// remaining fields are set only then.
	IsSelective bool
	WantsReply  bool // the sender watches the receiver
	// BusyFor is how long the receiver must not slow down, because some member has received checks. Each
	// member passes on less than it got, so that it runs out.
	BusyFor time.Duration
	// SentAt is the time by the sender's clock. Only package node writes and reads it.
	SentAt uint64
}

// Plain returns the heartbeat as a member of a small cluster would send it.
func (h *Heartbeat) Plain() *Heartbeat {
	return &Heartbeat{Cadence: h.Cadence, HoldsChecksum: h.HoldsChecksum, OverridesChecksum: h.OverridesChecksum}
}

// A Cadence determines how often a member sends a Heartbeat.
type Cadence uint8

const (
	CadenceBusy Cadence = iota // the member receives checks
	CadenceIdle                // it receives none, but another member is busy
	CadenceSlow                // no member receives checks
)

const (
	// slowFactor multiplies the heartbeat interval at CadenceSlow.
	slowFactor = 5
	// slowAnnouncements is how many heartbeats announce CadenceSlow before the interval grows, in case
	// one is lost.
	slowAnnouncements = 3
	// maxBusyFor is Heartbeat.BusyFor of a busy member, in Timers.Heartbeat. A hop uses up at most two, and
	// the members that take turns (doubtInTurn) are shortcuts across the circle.
	maxBusyFor = 50
)

// A heartbeatTimer schedules this node's heartbeats. It slows down only after it has announced that, and
// speeds up at once.
type heartbeatTimer struct {
	cadence     Cadence
	since       time.Duration // when cadence was set
	slowEndedAt time.Duration // when CadenceSlow last ended; 0: never
	nextAt      time.Duration // when the next heartbeat is due
	fastUntil   time.Duration // see Heartbeat.BusyFor
}

// interval returns the time between two heartbeats at the announced cadence.
func (p *heartbeatTimer) interval(t *Timers) time.Duration {
	if p.cadence == CadenceSlow {
		return slowFactor * t.Heartbeat
	}
	return t.Heartbeat
}

func (p *heartbeatTimer) stayFast(now, d time.Duration, t *Timers) {
	p.fastUntil = max(p.fastUntil, now+min(d, maxBusyFor*t.Heartbeat))
}

// due reports whether a heartbeat is due, and if so schedules the next one.
func (p *heartbeatTimer) due(now time.Duration, t *Timers) bool {
	if now+t.Tick/2 < p.nextAt {
		return false
	}
	interval := t.Heartbeat
	if p.cadence == CadenceSlow && now-p.since > slowAnnouncements*interval {
		interval *= slowFactor
	}
	p.nextAt = max(p.nextAt, now-t.Tick) + interval
	return true
}

func (p *heartbeatTimer) set(now time.Duration, cadence Cadence) {
	if cadence == p.cadence {
		return
	}
	if p.cadence == CadenceSlow {
		p.slowEndedAt, p.nextAt = now, now // the others must learn at once that checks arrive
	}
	p.cadence, p.since = cadence, now
}

// wasSlowWithin reports whether the cadence is slow, or was less than d ago.
func (p *heartbeatTimer) wasSlowWithin(now, d time.Duration) bool {
	return p.cadence == CadenceSlow || (p.slowEndedAt > 0 && now-p.slowEndedAt < d)
}

// NextHeartbeat returns the regular heartbeat, or nil if none is due: see GetsRegularHeartbeats. Package
// node calls it on each tick.
func (m *Machine) NextHeartbeat(now time.Duration) *Heartbeat {
	if !m.heartbeatTimer.due(now, &m.timers) {
		return nil
	}
	m.holdsChanged = false
	return m.heartbeat(true)
}

func (m *Machine) heartbeat(wantsReply bool) *Heartbeat {
	h := &Heartbeat{Cadence: m.heartbeatTimer.cadence, HoldsChecksum: m.ownChecksum()}
	if m.isLarge() {
		h.IsSelective, h.WantsReply = true, wantsReply
		h.BusyFor = max(m.heartbeatTimer.fastUntil-m.now, 0)
	}
	return h
}

// chooseCadence runs on each tick.
func (m *Machine) chooseCadence(idle bool) {
	switch {
	case !idle || m.leaving || m.deaf:
		m.heartbeatTimer.set(m.now, CadenceBusy)
		m.heartbeatTimer.stayFast(m.now, maxBusyFor*m.timers.Heartbeat, &m.timers)
	case m.isLarge() && m.now < m.heartbeatTimer.fastUntil, slices.ContainsFunc(m.peers.names, m.needsFastCadence):
		m.heartbeatTimer.set(m.now, CadenceIdle)
	default:
		m.heartbeatTimer.set(m.now, CadenceSlow)
	}
}

func (m *Machine) needsFastCadence(name string) bool {
	member := m.peers.byName[name]
	usesBusyFor := m.isLarge() && member.isSelective // its last heartbeat may be old
	return member.inGossip && (member.Unlisted || (member.cadence == CadenceBusy && !usesBusyFor))
}

// slack returns how much longer than usual a member may be silent.
func (m *Machine) slack(member *peer) time.Duration {
	isSlow := member.cadence == CadenceSlow
	if m.isLarge() && member.isSelective {
		// Its last heartbeat may be old, and its replies come at this node's cadence.
		isCurrent := m.now-member.heartbeatAt < overdueAfter*slowFactor*m.timers.Heartbeat
		isSlow = (isSlow && isCurrent) || m.HeartbeatSlack() > 0
	}
	if isSlow {
		return (slowFactor - 1) * m.timers.Heartbeat
	}
	return 0
}

// SlackEndsSoon reports whether HeartbeatSlack is about to drop to 0. Heartbeats have been at the usual
// cadence for long enough that every member that this node reaches has acknowledged one.
func (m *Machine) SlackEndsSoon() bool {
	return m.HeartbeatSlack() > 0 && !m.heartbeatTimer.wasSlowWithin(m.now, m.timers.CheckTimeout/2)
}

// HeartbeatSlack returns how much longer than usual the other members may go without acknowledging
// a packet, because this node's heartbeats are slow.
func (m *Machine) HeartbeatSlack() time.Duration {
	if m.heartbeatTimer.wasSlowWithin(m.now, acceptingFor*m.timers.CheckTimeout) {
		return (slowFactor - 1) * m.timers.Heartbeat
	}
	return 0
}
