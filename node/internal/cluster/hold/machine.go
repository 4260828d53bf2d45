package hold

import (
	"math/rand/v2"
	"slices"
	"time"
)

// A Config has the settings of a Machine. Name, StartID, Partitions and Timers are required.
type Config struct {
	Name       string // of this node
	StartID    uint64 // of this process; a later start of the same name has a higher one
	Partitions int
	Timers     Timers
	Rand       *rand.Rand    // spreads retries; nil: seeded with StartID
	LeaseTerm  time.Duration // longest time for which this node lends hits; 0: it lends none
	NoReplicas bool          // make copies for handoffs only: a crash forgets what was spent
	Replicas   int           // how many other members have a copy for a crash: 1 or MaxCopies; 0: 1
	Disabled   Rules         // rules to leave out, for tests
}

// A Machine knows who holds each partition, as far as one node can know. It is not safe for
// concurrent use: node steps it from one goroutine. Its clock is the time that Step is given,
// counted from any fixed moment.
type Machine struct {
	cfg        Config
	timers     Timers        // cfg.Timers, extended for roundTrip
	roundTrip  time.Duration // to the farthest member: see distance.go
	self       Peer
	rand       *rand.Rand
	partitions []partition

	now            time.Duration // time of the present Step; it never goes back
	started        bool          // the first Step has come
	lastTick       time.Duration
	rebalanceAt    time.Duration // next rebalance
	replicatedAt   time.Duration // last BackupDue
	announceAt     time.Duration // next announceAll to members of the release before
	lastActivityAt time.Duration // when an event came that may have changed more than the time
	lastNumber     uint64        // numbers rounds, probes, backups and returns, so that a late answer is recognised

	// What the last ViewChanged said. See there.
	home       func(int) string
	successors func(int) [2]string
	mayHold    bool
	otherZones bool // a member is in another zone than this node

	leaving     bool
	mayQuitAt   time.Duration // while leaving: everything that this node lent is back by then
	hasQuit     bool          // it said goodbye, and takes part in nothing any more
	deaf        bool          // others accept this node's packets, but none of theirs arrives: see reach.go
	deafSince   time.Duration
	alone       bool          // it began alone and has met nobody yet: see epoch.go
	lastPauseAt time.Duration // when this node last noticed a pause

	// See alive.go.
	pace            Pace
	paceSince       time.Duration
	slowEndedAt     time.Duration     // when this node was last slow; 0: never
	nextHeartbeatAt time.Duration     // when the next Alive is due
	holds           map[uint64]uint64 // by start ID, the sum of holdHash for what each member holds
	holdsChanged    bool              // holds is to be added up again

	peers     map[string]*peer
	peerNames []string // sorted names of the peers that are not gone; a map has no order that a seed could repeat
	ableNames []string // those that can hold partitions; valid if ableKnown. Call able
	ableKnown bool
	gone      map[string]uint64 // by name, the last start that said goodbye or was given up

	rounds          int            // number of partitions with a claim, at least since the last runTimers
	requestsAllowed int            // to be under way: see questions.go
	confirming      *claim         // the Confirm that is under way; nil: there is none
	confirmAt       time.Duration  // no other one before
	handoffs        int            // number of partitions with a pendingHandoff; at most maxHandoffs
	bulkTransfers   map[string]int // returns under way, by member; at most maxBulkTransfers each
	returnsSent     int            // in the present Step; at most maxReturnsAtOnce
	collecting      []*peer        // members with a Copies that backupDue fills
	replicateFrom   int            // the partition that the last BackupDue began with
	replicaNames    [MaxReplicas]string

	timersNeeded []uint64 // one bit per partition: something in it waits for a time

	effects       []Effect // of the present Step
	changedRoutes []int    // partitions for which the present Step will emit RouteChanged

}

// New returns the machine of a node that holds nothing yet.
func New(cfg Config) *Machine {
	if cfg.Rand == nil {
		cfg.Rand = rand.New(rand.NewPCG(cfg.StartID, uint64(len(cfg.Name))))
	}
	cfg.Replicas = max(cfg.Replicas, 1)
	words := (cfg.Partitions + 63) / 64 // for one bit per partition
	return &Machine{
		cfg: cfg, timers: cfg.Timers, rand: cfg.Rand, self: Peer{Name: cfg.Name, StartID: cfg.StartID},
		partitions: make([]partition, cfg.Partitions), timersNeeded: make([]uint64, words),
		home: func(int) string { return "" }, successors: func(int) [2]string { return [2]string{} },
		peers: map[string]*peer{}, gone: map[string]uint64{}, holds: map[uint64]uint64{}, bulkTransfers: map[string]int{}, requestsAllowed: minRequests,
	}
}

// Step handles one event at the time now. It returns what node must do, in order. The effects are
// valid until the next Step.
//
// Step looks at the age of the last tick before it handles any event. If the tick is too old, this
// node was paused. A message that waited in a buffer during the pause is as dangerous as a late
// check: see the "paused node" section of README.md.
func (m *Machine) Step(now time.Duration, e Event) []Effect {
	m.now = max(m.now, now)
	m.effects = m.effects[:0]
	m.changedRoutes = m.changedRoutes[:0]
	m.ableKnown = false
	m.returnsSent = 0
	if _, view := e.(ViewChanged); m.hasQuit && !view {
		return m.effects
	}
	if !m.started {
		m.started, m.lastTick = true, m.now
	}
	if late := m.now - m.lastTick; late > m.timers.MaxTickAge && !m.hasQuit && m.ruleEnabled(RuleAskAfterPause) {
		m.paused(late)
		m.lastTick = m.now
		if _, message := e.(*Received); message {
			e = nil // it may have waited during the pause, like all that is still in its connection
		}
	}
	if !isRoutine(e) {
		m.lastActivityAt, m.rebalanceAt = m.now, min(m.rebalanceAt, m.now+m.timers.RebalanceEvery)
	}
	switch e := e.(type) {
	case Tick:
		m.lastTick = m.now
		m.checkDeaf()
		m.choosePace(e.Idle)
		m.endRelays()
		m.runTimers()
		if m.now >= m.rebalanceAt {
			m.rebalanceAt = m.now + m.timers.RebalanceEvery
			if m.IsQuiescent() {
				m.rebalanceAt = m.now + m.timers.AnnounceEvery
			}
			m.rebalance()
		}
		everySecond := m.now >= m.announceAt
		if everySecond {
			m.announceAt = m.now + m.timers.AnnounceEvery*9/10 + m.jitter(m.timers.AnnounceEvery/5)
		}
		m.announceAll(everySecond)
	case RunTimers:
		m.runTimers()
	case ViewChanged:
		m.viewChanged(e)
	case *Received:
		m.onMessage(e)
	case Unreachable:
		m.unreachable(e)
	case CheckFailed:
		m.checkFailed(e)
	case RelayFound:
		m.relayThrough(e.Holder, e.Through)
	case ReplicationDue:
		m.replicateAll(e)
	case Restored:
		m.restored(e)
	case HashKeyChanged:
		m.clearEntries()
	case Leave:
		m.leaving, m.mayQuitAt = true, m.leaseReturnDeadline()
		for i := range m.partitions {
			m.updateLeasing(i)
			m.markRouteChanged(i)
		}
		m.rebalance()
	case Quit:
		m.quit()
	case Forget:
		m.forget(e.Name)
	}
	m.ableKnown = false
	for _, i := range m.changedRoutes {
		m.partitions[i].routeChanged = false
		m.emit(RouteChanged{i})
	}
	return m.effects
}

// isRoutine reports whether an event comes again and again, also if nothing happens.
func isRoutine(e Event) bool {
	switch e := e.(type) {
	case Tick, ReplicationDue:
		return true
	case *Received:
		_, alive := e.Message.(*Heartbeat)
		return alive
	}
	return false
}

// IsQuiescent reports whether nothing has happened for a while, and no answer is due. Then it is enough
// to look at all partitions once a second.
func (m *Machine) IsQuiescent() bool {
	return m.now-m.lastActivityAt > m.timers.AnnounceEvery && !slices.ContainsFunc(m.peerNames, func(name string) bool { return m.peers[name].sender.sent != nil })
}

func (m *Machine) emit(e Effect) { m.effects = append(m.effects, e) }

// send sends a message, unless it would go to nobody or to this node.
func (m *Machine) send(to string, msg Message) {
	if to != m.self.Name && to != "" {
		m.emit(&Send{to, msg})
	}
}

// onMessage passes a message to its handler. While this node starts, it only answers claims and
// probes, and refuses what it is given.
func (m *Machine) onMessage(e *Received) {
	if !m.heardFrom(e.From, e.StartID) {
		return
	}
	if i := e.Message.Partition(); i < 0 || i >= len(m.partitions) {
		return
	}
	from := Peer{Name: e.From, StartID: e.StartID}
	if m.mayHold {
		m.learnHold(e.Message.Partition(), m.installedHold(e.Message))
	}
	if !m.mayHold {
		switch msg := e.Message.(type) {
		case *ClaimRequest, *ClaimReply, *Probe, *ReplicaBatch, *Heartbeat, *Confirm:
		case *Handoff:
			m.refuseHandoff(from, msg, StoreSuperseded)
			return
		default:
			return
		}
	}
	switch msg := e.Message.(type) {
	case *ClaimRequest:
		m.onClaimRequest(from, msg)
	case *ClaimReply:
		m.onClaimReply(from, msg)
	case *Probe:
		m.onProbe(from, msg)
	case *ReplicaBatch:
		m.onReplicaBatch(from, msg)
	case *ReplicaBatchReply:
		m.onReplicaBatchReply(from, msg)
	case *Heartbeat:
		m.onHeartbeat(from, msg)
	case *Confirm:
		m.onConfirm(from, msg)
	case *Confirmed:
		m.onConfirmed(from, msg)
	case *Nominate:
		m.onNominate(from, msg)
	case *Release:
		m.onRelease(from, msg)
	case *ProbeReply:
		m.onProbeReply(from, msg)
	case *HolderInfo:
		m.onHolderInfo(from, msg)
	case *HolderQuery:
		m.onHolderQuery(from)
	case *DropReplica:
		m.onDropReplica(msg)
	case *Handoff:
		m.onHandoff(from, msg, e.EntriesFit)
	case *HandoffReply:
		m.onHandoffReply(from, msg)
	case *Return:
		m.onReturn(from, msg, e.EntriesFit)
	case *ReturnReply:
		m.onReturnReply(from, msg)
	}
}

// installedHold returns the hold that a message states as a fact: a member has installed it. The zero
// Hold: it states none. So each message is judged by the sender's start (heardFrom) and by its hold
// here, before its handler sees it. Three kinds are missing:
//
//   - A Handoff only offers a hold.
//   - What a ClaimReply says counts when its round ends.
//   - A Copies has a hold for each partition (takeCopy), and a CopiesReply too.
func (m *Machine) installedHold(msg Message) Hold {
	switch msg := msg.(type) {
	case *ClaimRequest:
		// The target may be only an offer of the claimer. And this node knows best what it holds
		// itself.
		if (!msg.InFlight || !m.ruleEnabled(RuleInFlightIsNoFact)) && msg.Target.StartID != m.self.StartID {
			return msg.Target
		}
	case *ProbeReply:
		return msg.Hold
	case *HolderInfo:
		return msg.Hold
	case *DropReplica:
		return msg.Hold
	case *HandoffReply:
		if msg.OK {
			return msg.Offered
		}
		return msg.Hold
	case *Return:
		return msg.Hold
	case *ReturnReply:
		return msg.Hold
	}
	return Hold{}
}

// quit gives up every partition, because this node says goodbye now.
func (m *Machine) quit() {
	m.hasQuit, m.leaving = true, true
	for i := range m.partitions {
		p := &m.partitions[i]
		if p.holding() {
			m.emit(StopHolding{i, p.hold, false})
		}
		p.claim, p.promise = nil, promise{} // nobody is told any more
		m.becomeNone(i)
	}
	clear(m.timersNeeded)
}
