package hold

import "time"

// A peer is what the machine knows of another member.
type peer struct {
	Peer
	inGossip bool          // gossip lists it as alive
	heardAt  time.Duration // when its last message came, 0: never
	// pausedFor is how long this node was paused since then. That does not count as silence.
	pausedFor time.Duration

	packetArrivedAt    time.Duration // when its last packet arrived here: see liveness.go
	arrivedBeforeClose time.Duration // packetArrivedAt when it last closed its connections, which resets that
	needsAnnouncements bool          // its last packet ended a silence: see PacketArrived
	silentSince        time.Duration // when the last message before that silence came
	packetAcceptedAt   time.Duration // when it last accepted a packet from this node
	cadence            Cadence       // from its last heartbeat
	checksumDiff       uint64        // its checksum of holds minus this node's, at its last heartbeat
	queriedAt          time.Duration // when this node last sent it a HolderQuery; 0: never
	// replacedAt is when this node last learned that a partition of the member was claimed; 0: never.
	replacedAt time.Duration
	// unreachedSince is when a round first found that nobody reaches the member though its packets
	// arrive; 0: it was reached since.
	unreachedSince time.Duration

	// relay is the member that forwards checks to this one, because this node cannot reach it
	// directly; "": none. See route.go.
	relay      string
	relaySince time.Duration

	avoidUntil time.Duration // no replication and no handoffs before
	// The member's table was full. Until fullUntil it gets only replicas that prepare a handoff.
	fullUntil time.Duration

	nextRoundAt time.Duration // see askSlowHolder

	watch
	grants
	sender batchSender
}

// meetRun is for a member that is new or has restarted. It has granted nothing yet.
func (m *Machine) meetRun(member *peer) {
	member.cadence = CadenceBusy
	member.watch = watch{}
	member.grants = grants{}
	m.patience.tolerance = 0
}

// heardRecentlyTicks is how long after its last message a member that gossip does not list is still
// polled in rounds. Gossip may learn of a new or returning member seconds later.
const heardRecentlyTicks = 100

func (m *Machine) heardRecently(member *peer) bool {
	arrived := member.packetArrivedAt > 0 && m.now-member.packetArrivedAt < heardRecentlyTicks*m.timers.Tick
	return arrived || m.sentMessageRecently(member)
}

func (m *Machine) sentMessageRecently(member *peer) bool {
	heardAt := max(member.heardAt, m.presumedContact(member))
	return heardAt > 0 && m.now-heardAt-member.pausedFor < heardRecentlyTicks*m.timers.Tick
}

// avoid suspends replication and handoffs to a member for the duration d.
func (m *Machine) avoid(member *peer, d time.Duration) {
	member.avoidUntil = max(member.avoidUntil, m.now+d)
}

func (m *Machine) viewChanged(e ViewChanged) {
	wasStarting := !m.mayHold
	first := wasStarting && e.MayHold
	if first {
		m.patience.servingSince = m.now
	}
	if !e.IsRepeat {
		m.setHomes(e.Home)
	}
	m.successors = e.Successors
	m.mayHold = e.MayHold
	m.self.Zone = e.Zone
	m.otherZones = false
	for _, member := range m.peers.byName {
		member.inGossip = false
	}
	for _, seen := range e.Members {
		m.otherZones = m.otherZones || seen.Zone != e.Zone
		member := m.peers.getOrAdd(seen.Name)
		if seen.StartID > member.StartID {
			m.meetRun(member)
		}
		if seen.StartID >= member.StartID {
			// A Handoff may have reported the leave before gossip does.
			seen.Leaving = seen.Leaving || (seen.StartID == member.StartID && member.Leaving)
			member.Peer = seen
		}
		member.inGossip = true
		if _, gone := e.Left[seen.Name]; !gone && m.peers.gone[seen.Name] == seen.StartID {
			delete(m.peers.gone, seen.Name) // an operator removed it, but it is back after a network partition
		}
	}
	for name, start := range e.Left {
		m.peers.gone[name] = max(m.peers.gone[name], start)
	}
	m.arrangeCircle(e.Members)
	m.watchOutsiders()
	m.peers.rebuildNames(m.heardRecently)
	m.alone = (m.alone || (first && e.Alone)) && len(m.peers.names) == 0
	for _, name := range m.peers.names {
		if member := m.peers.byName[name]; m.mayHold && !m.hasQuit && member.queriedAt == 0 {
			member.queriedAt = max(m.now, 1)
			m.send(name, &HolderQuery{})
		}
	}
	m.updateRoutes(wasStarting, e.IsRepeat)
	m.rebalance()
}

// admitSender reports whether to handle a message, given the run that has sent it. Only a message that
// came directly counts as contact.
func (m *Machine) admitSender(e *Received) bool {
	if e.Relayed {
		member := m.peers.byName[e.From]
		return member != nil && member.StartID == e.StartID
	}
	return m.heardFrom(e.From, e.StartID)
}

// heardFrom records the sender of a message. It returns false if the message is from an earlier run
// of that member.
func (m *Machine) heardFrom(name string, start uint64) bool {
	if name == m.self.Name || name == "" {
		return false
	}
	member := m.peers.getOrAdd(name)
	if start < member.StartID && m.ruleEnabled(RuleStartID) {
		return false
	}
	if start <= m.peers.gone[name] {
		return true // sent before it left
	}
	if start > member.StartID {
		// The member has restarted, and gossip does not know yet. What its earlier run held can be
		// claimed.
		member.Peer = Peer{Name: name, StartID: start, Serving: member.Serving, Unlisted: true}
		member.fullUntil = 0
		member.relay = ""
		m.meetRun(member)
		m.markRoutesChangedTo(name)
	}
	if !m.heardRecently(member) {
		m.peers.markReturned(member)
	}
	member.heardAt, member.pausedFor = m.now+1, 0
	return true
}

// hasEnded reports whether the holder's process has certainly ended: it has left, or a later run of
// it is known.
func (m *Machine) hasEnded(h Hold) bool {
	if !m.ruleEnabled(RuleStartID) {
		return m.peers.gone[h.Holder] >= h.StartID && h.Known()
	}
	if h.Holder == m.self.Name {
		return h.StartID < m.self.StartID
	}
	return h.Known() && (m.peers.startIDOf(h.Holder) > h.StartID || m.peers.gone[h.Holder] >= h.StartID)
}

// isGone reports whether the holder's process has ended, or gossip does not list it.
func (m *Machine) isGone(h Hold) bool { return m.hasEnded(h) || !m.peers.isListed(h.Holder) }

// unreachable abandons everything that awaits a reply from this member.
func (m *Machine) unreachable(e Unreachable) {
	if e.StartID != 0 && e.StartID < m.peers.startIDOf(e.Name) {
		return
	}
	m.Doubt(e.Name)
	affected := m.heldByAny(func(h Hold) bool { return h.Holder == e.Name })
	affected.addAll(m.timersNeeded) // it has all rounds, probes and handoffs
	for i := range affected.all {
		p := &m.partitions[i]
		if p.foundHold.Holder == e.Name {
			p.foundHold = Hold{} // a round had found it alive, but now it is gone
		}
		if p.claim != nil {
			p.claim.markSilent(e.Name)
			m.endRoundIfSettled(i)
		}
		if p.promise.probe != 0 && p.promise.request.Target.Holder == e.Name && !m.hearsForClaimer(p.promise.request.Target) {
			m.endProbe(i, VerdictPromise, "")
		}
		if p.handoff != nil && p.handoff.msg.Hold.Holder == e.Name && p.handoff.msg.Hold.StartID == m.peers.startIDOf(e.Name) {
			p.handoff.startedAt = m.now - m.timers.HandoffTimeout - 1
			m.runHandoffTimers(i)
		}
	}
	if m.confirming != nil {
		m.confirming.markSilent(e.Name)
		m.endConfirmIfSettled()
	}
	if member := m.peers.byName[e.Name]; member != nil {
		m.batchTimedOut(member)
	}
	for _, name := range m.peers.names {
		member := m.peers.byName[name]
		if member.relay == e.Name {
			m.relayThrough(name, "")
		}
	}
}

// removeMember removes a member that an operator has declared permanently gone.
func (m *Machine) removeMember(name string) {
	if m.peers.remove(name) {
		m.markRoutesChangedTo(name)
		m.rebalance()
	}
}
