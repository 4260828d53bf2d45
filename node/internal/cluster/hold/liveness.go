package hold

import (
	"slices"
	"time"
)

// Failure detection. A silent member is not necessarily gone: README.md explains what a node
// concludes from silence. It rests on two facts about each member:
//
//   - packetAcceptedAt: the member accepted a packet from this node. A paused node accepts none.
//   - packetArrivedAt: a packet from the member arrived here.
//
// A node is deaf if it can send but not receive. Only serving members count for that, because a
// starting member has claimed nothing. In a round, the silence of the last holder always counts,
// and that of other voters only if nobody replied at all.
//
// Every member sends a heartbeat once per Timers.Heartbeat. That is less than
// Timers.RoundTimeout, so each round includes one. An idle cluster sends them less often, and
// tolerates a longer silence (heartbeat.go). In a large cluster only some members get them, and the
// silence of the others proves nothing (watch.go).

// These are multiples of Timers.CheckTimeout.
const (
	acceptingFor = 2 // a member accepts packets if it accepted one in this time
	deafAfter    = 4 // a node is deaf if nothing arrived for this time
)

// deafHolderStopsAfter returns how long a deaf holder can keep deciding after the last packet that
// reached it. It detects its deafness on its next tick. If that tick is later than MaxTickAge, it
// stops because of the pause instead. While heartbeats are slow, and shortly after, the holder
// allows more time.
func (m *Machine) deafHolderStopsAfter() time.Duration {
	t := &m.timers
	after := deafAfter*t.CheckTimeout + t.MaxTickAge + t.Tick + m.roundTrip/2
	slack := (slowFactor - 1) * t.Heartbeat
	if m.heartbeatTimer.wasSlowWithin(m.now, after+2*slack) {
		after += slack
	}
	return after
}

// PacketArrived records that a packet from a member has arrived.
//
// If the member was silent before, others may have claimed its partitions. A virtual machine that
// was suspended with all its clocks does not know that it was silent. So on the next tick, this
// node announces to it the holds acquired since then.
func (m *Machine) PacketArrived(name string, now time.Duration) {
	if member := m.peers.byName[name]; member != nil {
		if !m.heardRecently(member) {
			m.peers.markReturned(member)
		}
		if !member.needsAnnouncements && now-member.packetArrivedAt >= acceptingFor*m.timers.CheckTimeout+m.slack(member) {
			member.needsAnnouncements, member.silentSince = true, member.heardAt
		}
		member.packetArrivedAt = max(member.packetArrivedAt, now)
	}
}

// PacketAccepted records that a member has accepted a packet from this node.
func (m *Machine) PacketAccepted(name string, now time.Duration) {
	if member := m.peers.byName[name]; member != nil {
		member.packetAcceptedAt = max(member.packetAcceptedAt, now)
	}
}

// ConnectionsClosed records that a member has closed its connections to this node. This
// distinguishes a process that died from one that is unreachable.
func (m *Machine) ConnectionsClosed(name string, start uint64) {
	if member := m.peers.byName[name]; member != nil && member.StartID == start {
		member.arrivedBeforeClose = max(member.arrivedBeforeClose, member.packetArrivedAt)
		member.packetArrivedAt = 0
		m.Doubt(name)
	}
}

// Deaf reports whether others accept this node's packets while none of theirs arrives.
func (m *Machine) Deaf() bool { return m.deaf }

// LongestFalseDeafness bounds how long a node can be deaf only because the other members have died.
// While heartbeats are slow, their last accepted packet may count for longer than their last heartbeat.
func (m *Machine) LongestFalseDeafness() time.Duration {
	return (acceptingFor + slowFactor - 1) * m.timers.CheckTimeout
}

// hears reports whether packets from this run of a member arrive.
func (m *Machine) hears(name string, start uint64) bool {
	member := m.peers.byName[name]
	if member == nil || member.StartID != start || start <= m.peers.gone[name] || member.packetArrivedAt <= 0 {
		return false
	}
	return m.now-max(member.packetArrivedAt, m.presumedContact(member)) < deafAfter*m.timers.CheckTimeout+m.slack(member)
}

// acceptsPackets reports whether a member has accepted packets recently.
func (m *Machine) acceptsPackets(member *peer) bool {
	return member.packetAcceptedAt > 0 && m.now-member.packetAcceptedAt < acceptingFor*m.timers.CheckTimeout+m.HeartbeatSlack()
}

func (m *Machine) isDeaf() bool {
	// The members wait for a deaf holder only as long as they have granted.
	unit := m.cfg.Timers.CheckTimeout << m.patience.tolerance
	accepted := false
	for _, name := range m.peers.names {
		member := m.peers.byName[name]
		if !m.peers.canHold(name) {
			continue
		}
		// A member that has just crashed still counts as accepting, so its silence must last as long
		// as any other. During a pause this node could not hear anybody. And a member with slow
		// heartbeats speeds up once it learns that this node is busy.
		heardAt := max(member.packetArrivedAt, member.arrivedBeforeClose, m.lastPauseAt)
		timeout := deafAfter * unit
		mayBeSlow := m.heartbeatTimer.cadence == CadenceSlow || m.now-max(heardAt, m.heartbeatTimer.slowEndedAt) < timeout
		if m.now-heardAt < timeout+m.slack(member) && mayBeSlow {
			return false
		}
		// A slow member accepts packets less often. Its last one must then have come well into the silence.
		isRecent := m.now-member.packetAcceptedAt < acceptingFor*unit+m.HeartbeatSlack()
		isInSilence := member.packetAcceptedAt > heardAt+acceptingFor*unit+m.slack(member)
		accepted = accepted || (m.acceptsPackets(member) && (isRecent || isInSilence))
	}
	return accepted
}

// checkDeaf detects on each tick whether this node has become deaf, or hears again.
func (m *Machine) checkDeaf() {
	deaf := m.ruleEnabled(RulePresence) && m.isDeaf()
	if deaf == m.deaf {
		return
	}
	m.deaf = deaf
	if deaf {
		m.deafSince = m.now
		m.becomeUnsure()
	} else {
		m.needPatience(m.patience.scale) // if members are slow, their heartbeats may only have been late
	}
	for i := range m.everyPartition {
		m.markRouteChanged(i)
	}
}

// forEachRequiredVoter calls f for each voter whose missing reply may forbid a claim. The last
// holder's own reply is not needed if it has told a voter that it does not decide.
func (m *Machine) forEachRequiredVoter(c *claim, f func(member *peer)) {
	replied, denied := false, false
	for k := range c.voters {
		v := &c.voters[k]
		replied = replied || v.reply != nil
		denied = denied || (v.reply != nil && v.reply.Verdict == VerdictPromise && v.reply.Claimer == c.target.Holder)
	}
	for k := range c.voters {
		v := &c.voters[k]
		member := m.peers.byName[v.name]
		if member == nil || v.reply != nil || m.peers.gone[v.name] >= member.StartID {
			continue
		}
		isHolder := v.name == c.target.Holder && member.StartID == c.target.StartID
		if (isHolder && !denied) || !replied {
			f(member)
		}
	}
}

// mayWinDespiteSilence reports whether this node may win the round though some voters did not reply.
func (m *Machine) mayWinDespiteSilence(p *partition, c *claim) bool {
	if !m.ruleEnabled(RulePresence) {
		return true
	}
	if m.mayBeHeld(p, c) || m.wasTooShort(c) {
		return false
	}
	m.recordUnreached(c)
	may := true
	m.forEachRequiredVoter(c, func(member *peer) {
		switch {
		case member.packetAcceptedAt > c.sentAt:
			may = false
		case m.mayIgnoreUs(member) && !c.voter(member.Name).silent:
			may = false
		case m.heardInRound(member, c):
			may = may && m.now-member.unreachedSince >= m.deafHolderStopsAfter()
		}
	})
	return may
}

// recordUnreached records since when the silent voters of a round send packets but accept none.
func (m *Machine) recordUnreached(c *claim) {
	m.forEachRequiredVoter(c, func(member *peer) {
		unreached := member.packetAcceptedAt <= c.sentAt && m.heardInRound(member, c)
		if unreached && (member.unreachedSince == 0 || member.packetAcceptedAt > member.unreachedSince) {
			member.unreachedSince = c.sentAt
		}
	})
}

// heardInRound reports whether a packet of the member has arrived during the round. Slow heartbeats
// count for longer.
func (m *Machine) heardInRound(member *peer, c *claim) bool {
	return member.packetArrivedAt != 0 && member.packetArrivedAt+m.slack(member) > c.sentAt
}

// mayBeHeld reports whether a voter may know a holder that it has not reported yet: it is serving,
// and no serving member has replied that it knows none.
func (m *Machine) mayBeHeld(p *partition, c *claim) bool {
	return !c.target.Known() && !p.unheld && slices.ContainsFunc(c.voters, func(v voter) bool {
		return !v.silent && m.peers.isListed(v.name) && m.peers.byName[v.name].Serving
	})
}

// mayStillReply reports whether a voter refuses connections, but was heard so recently that it may
// still be running. The round then lasts its full time, to see whether the voter is heard again.
func (m *Machine) mayStillReply(c *claim) bool {
	heard := false
	if m.ruleEnabled(RulePresence) && m.now-c.sentAt < m.timersOf(c).RoundTimeout {
		m.forEachRequiredVoter(c, func(member *peer) {
			recent := acceptingFor*m.timers.CheckTimeout + m.slack(member)
			heardAt := max(member.packetArrivedAt, m.lastPauseAt) // during a pause this node could not hear it
			heard = heard || (member.packetArrivedAt > 0 && m.now-heardAt < recent)
		})
	}
	return heard
}

// lastContact returns when the member last sent or accepted a packet, or 0 if it never has. The
// time that this node was paused or did not watch the member does not count as silence.
func (m *Machine) lastContact(member *peer) time.Duration {
	at := max(member.packetArrivedAt, member.packetAcceptedAt)
	if at == 0 {
		return 0
	}
	return max(at, m.lastPauseAt, m.presumedContact(member))
}

// longSilence is how long a member must be silent, in Timers.CheckTimeout, before the claim of one
// of its partitions leads to the claim of all, and before rounds stop waiting for its replicas.
// After a shorter stall it is likely to be back soon.
const longSilence = 5

// isLongSilent reports whether a member that was heard before has been silent for longSilence.
func (m *Machine) isLongSilent(member *peer) bool {
	last := m.lastContact(member)
	return last != 0 && m.now-last >= longSilence*m.timers.CheckTimeout+m.slack(member)
}
