package hold

import (
	"slices"
	"time"
)

// A node sends the members that it watches (watch.go) a heartbeat once per Timers.Heartbeat
// (liveness.go has the reasons). Idle members exchange nothing else, so the heartbeat also carries
// checksums to compare, and announces the sender's pace:
//
//	PaceBusy ──no checks arrive──▶ PaceIdle ──all others are idle too──▶ PaceSlow: slowFactor times the interval
//	    ▲                             │                                     │
//	    └───────checks arrive─────────┴─────────────────────────────────────┘
//
// The silence of a slow member takes longer to prove anything: see slack. That does not delay a
// failover under load, because the first check ends the slow pace of all members. In a large cluster,
// that passes from neighbor to neighbor: see Heartbeat.BusyFor.

// A Heartbeat shows that its sender is running.
type Heartbeat struct {
	noPartition
	Pace Pace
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
	return &Heartbeat{Pace: h.Pace, HoldsChecksum: h.HoldsChecksum, OverridesChecksum: h.OverridesChecksum}
}

// A Pace determines how often a member sends a Heartbeat.
type Pace uint8

const (
	PaceBusy Pace = iota // the member receives checks
	PaceIdle             // it receives none, but another member is busy
	PaceSlow             // no member receives checks
)

const (
	// slowFactor multiplies the heartbeat interval at PaceSlow.
	slowFactor = 5
	// slowAnnouncements is how many heartbeats announce PaceSlow before the interval grows, in case
	// one is lost.
	slowAnnouncements = 3
	// maxBusyFor is Heartbeat.BusyFor of a busy member, in Timers.Heartbeat. A hop uses up at most two, and
	// the members that take turns (doubtInTurn) are shortcuts across the circle.
	maxBusyFor = 50
)

// A pacer schedules this node's heartbeats. It slows down only after it has announced that, and
// speeds up at once.
type pacer struct {
	pace        Pace
	since       time.Duration // when pace was set
	slowEndedAt time.Duration // when PaceSlow last ended; 0: never
	nextAt      time.Duration // when the next heartbeat is due
	fastUntil   time.Duration // see Heartbeat.BusyFor
}

// interval returns the time between two heartbeats at the announced pace.
func (p *pacer) interval(t *Timers) time.Duration {
	if p.pace == PaceSlow {
		return slowFactor * t.Heartbeat
	}
	return t.Heartbeat
}

func (p *pacer) stayFast(now, d time.Duration, t *Timers) {
	p.fastUntil = max(p.fastUntil, now+min(d, maxBusyFor*t.Heartbeat))
}

// due reports whether a heartbeat is due, and if so schedules the next one.
func (p *pacer) due(now time.Duration, t *Timers) bool {
	if now+t.Tick/2 < p.nextAt {
		return false
	}
	interval := t.Heartbeat
	if p.pace == PaceSlow && now-p.since > slowAnnouncements*interval {
		interval *= slowFactor
	}
	p.nextAt = max(p.nextAt, now-t.Tick) + interval
	return true
}

func (p *pacer) set(now time.Duration, pace Pace) {
	if pace == p.pace {
		return
	}
	if p.pace == PaceSlow {
		p.slowEndedAt, p.nextAt = now, now // the others must learn at once that checks arrive
	}
	p.pace, p.since = pace, now
}

// wasSlowWithin reports whether the pace is slow, or was less than d ago.
func (p *pacer) wasSlowWithin(now, d time.Duration) bool {
	return p.pace == PaceSlow || (p.slowEndedAt > 0 && now-p.slowEndedAt < d)
}

// NextHeartbeat returns the regular heartbeat, or nil if none is due: see GetsRegularHeartbeats. Package
// node calls it on each tick.
func (m *Machine) NextHeartbeat(now time.Duration) *Heartbeat {
	if !m.pacer.due(now, &m.timers) {
		return nil
	}
	m.holdsChanged = false
	return m.heartbeat(true)
}

func (m *Machine) heartbeat(wantsReply bool) *Heartbeat {
	h := &Heartbeat{Pace: m.pacer.pace, HoldsChecksum: m.ownChecksum()}
	if m.isLarge() {
		h.IsSelective, h.WantsReply = true, wantsReply
		h.BusyFor = max(m.pacer.fastUntil-m.now, 0)
	}
	return h
}

// choosePace runs on each tick.
func (m *Machine) choosePace(idle bool) {
	switch {
	case !idle || m.leaving || m.deaf:
		m.pacer.set(m.now, PaceBusy)
		m.pacer.stayFast(m.now, maxBusyFor*m.timers.Heartbeat, &m.timers)
	case m.isLarge() && m.now < m.pacer.fastUntil, slices.ContainsFunc(m.peers.names, m.needsFastPace):
		m.pacer.set(m.now, PaceIdle)
	default:
		m.pacer.set(m.now, PaceSlow)
	}
}

func (m *Machine) needsFastPace(name string) bool {
	member := m.peers.byName[name]
	usesBusyFor := m.isLarge() && member.isSelective // its last heartbeat may be old
	return member.inGossip && (member.Unlisted || (member.pace == PaceBusy && !usesBusyFor))
}

// slack returns how much longer than usual a member may be silent.
func (m *Machine) slack(member *peer) time.Duration {
	isSlow := member.pace == PaceSlow
	if m.isLarge() && member.isSelective {
		// Its last heartbeat may be old, and its replies come at this node's pace.
		isCurrent := m.now-member.heartbeatAt < overdueAfter*slowFactor*m.timers.Heartbeat
		isSlow = (isSlow && isCurrent) || m.HeartbeatSlack() > 0
	}
	if isSlow {
		return (slowFactor - 1) * m.timers.Heartbeat
	}
	return 0
}

// SlackEndsSoon reports whether HeartbeatSlack is about to drop to 0. Heartbeats have been at the usual
// pace for long enough that every member that this node reaches has acknowledged one.
func (m *Machine) SlackEndsSoon() bool {
	return m.HeartbeatSlack() > 0 && !m.pacer.wasSlowWithin(m.now, m.timers.CheckTimeout/2)
}

// HeartbeatSlack returns how much longer than usual the other members may go without acknowledging
// a packet, because this node's heartbeats are slow.
func (m *Machine) HeartbeatSlack() time.Duration {
	if m.pacer.wasSlowWithin(m.now, acceptingFor*m.timers.CheckTimeout) {
		return (slowFactor - 1) * m.timers.Heartbeat
	}
	return 0
}
