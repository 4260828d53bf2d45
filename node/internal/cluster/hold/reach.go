package hold

import (
	"slices"
	"time"
)

// Silence is not absence. README.md has the reasons, and what a node concludes from the silence of
// another one. It rests on two facts about each member:
//
//   - packetAcceptedAt: the member accepted a packet from this node. A paused node accepts none.
//   - packetArrivedAt: a packet from the member arrived here.
//
// For deafness only members that serve count: one that is starting has claimed nothing, so its
// silence proves nothing. In a round, the silence of the last holder always counts, and that of
// other voters only if nobody replied at all.
//
// Every member sends an Alive once per Timers.CheckTimeout. This is less than Timers.RoundTimeout,
// so one falls into each round. While nobody asks for anything, they come less often, and silence
// counts later (alive.go).

// These count in Timers.CheckTimeout.
const (
	acceptingFor = 2 // a member accepts packets if it accepted one in this time
	deafAfter    = 4 // a node is deaf if nothing arrived for this time
)

// deafHolderStopsAfter returns how long a deaf holder can go on deciding after the last packet that
// reached it. It finds out with its next tick. If that tick is later than MaxTickAge, the node
// stops for this reason. While the members are slow, and for a moment after that, the holder allows
// them more time.
func (m *Machine) deafHolderStopsAfter() time.Duration {
	t := &m.timers
	after := deafAfter*t.CheckTimeout + t.MaxTickAge + t.Tick + m.roundTrip/2
	if slack := (slowFactor - 1) * t.CheckTimeout; m.pace == PaceSlow || (m.slowEndedAt > 0 && m.now-m.slowEndedAt < after+2*slack) {
		after += slack
	}
	return after
}

// PacketArrived notes that a packet from a member has arrived here.
//
// If the member was silent before, others may have claimed its partitions. A virtual machine that
// was suspended with all its clocks does not know that it was silent. So this node tells it with
// the next tick what it holds since then.
func (m *Machine) PacketArrived(name string, now time.Duration) {
	if member := m.peers[name]; member != nil {
		if !m.heardRecently(member) {
			m.markReturned(member)
		}
		if !member.needsAnnouncements && now-member.packetArrivedAt >= acceptingFor*m.timers.CheckTimeout+m.slack(member) {
			member.needsAnnouncements, member.silentSince = true, member.heardAt
		}
		member.packetArrivedAt = max(member.packetArrivedAt, now)
	}
}

// PacketAccepted notes that a member has accepted a packet from this node.
func (m *Machine) PacketAccepted(name string, now time.Duration) {
	if member := m.peers[name]; member != nil {
		member.packetAcceptedAt = max(member.packetAcceptedAt, now)
	}
}

// ConnectionsClosed notes that a member has closed its connections to this node. A process that
// dies does this. A process that nobody can reach does not.
func (m *Machine) ConnectionsClosed(name string, start uint64) {
	if member := m.peers[name]; member != nil && member.StartID == start {
		member.packetArrivedAt = 0
	}
}

// Deaf reports whether others accept this node's packets while none of theirs arrives.
func (m *Machine) Deaf() bool { return m.deaf }

// hears reports whether packets from this start of a member arrive.
func (m *Machine) hears(name string, start uint64) bool {
	member := m.peers[name]
	return member != nil && member.StartID == start && start > m.gone[name] && member.packetArrivedAt > 0 && m.now-member.packetArrivedAt < deafAfter*m.timers.CheckTimeout+m.slack(member)
}

// acceptsPackets reports whether a member has accepted packets lately.
func (m *Machine) acceptsPackets(member *peer) bool {
	return member.packetAcceptedAt > 0 && m.now-member.packetAcceptedAt < acceptingFor*m.timers.CheckTimeout+m.HeartbeatSlack()
}

func (m *Machine) isDeaf() bool {
	taking := false
	for _, name := range m.peerNames {
		member := m.peers[name]
		if !m.canHold(name) {
			continue
		}
		// During a pause this node could not hear anybody. And a slow member is no longer slow once
		// it has heard that this node is busy.
		heardAt, patience := max(member.packetArrivedAt, m.lastPauseAt), deafAfter*m.timers.CheckTimeout
		if m.now-heardAt < patience+m.slack(member) && (m.pace == PaceSlow || m.now-max(heardAt, m.slowEndedAt) < patience) {
			return false
		}
		taking = taking || m.acceptsPackets(member)
	}
	return taking
}

// checkDeaf finds out with each tick whether this node has become deaf, or hears again.
func (m *Machine) checkDeaf() {
	deaf := m.ruleEnabled(RulePresence) && m.isDeaf()
	if deaf == m.deaf {
		return
	}
	m.deaf = deaf
	if deaf {
		m.deafSince = m.now
		m.becomeUnsure()
	}
	for i := range m.partitions {
		m.markRouteChanged(i)
	}
}

// forEachRequiredVoter calls f for each voter whose missing reply may forbid a claim. The last holder's
// own reply is not needed if it has told a voter that it does not decide.
func (m *Machine) forEachRequiredVoter(c *claim, f func(member *peer)) {
	answered, denied := false, false
	for k := range c.voters {
		v := &c.voters[k]
		answered = answered || v.reply != nil
		denied = denied || (v.reply != nil && v.reply.Verdict == VerdictPromise && v.reply.Claimer == c.target.Holder)
	}
	for k := range c.voters {
		v := &c.voters[k]
		member := m.peers[v.name]
		if member == nil || v.reply != nil || m.gone[v.name] >= member.StartID {
			continue
		}
		if holder := v.name == c.target.Holder && member.StartID == c.target.StartID; (holder && !denied) || !answered {
			f(member)
		}
	}
}

// mayWinDespiteSilence reports whether this node may win the round though some voters did not reply.
func (m *Machine) mayWinDespiteSilence(p *partition, c *claim) bool {
	if !m.ruleEnabled(RulePresence) {
		return true
	}
	if m.mayBeHeld(p, c) {
		return false
	}
	may := true
	m.forEachRequiredVoter(c, func(member *peer) {
		switch {
		case member.packetAcceptedAt > c.sentAt:
			may = false
			return
		case member.packetArrivedAt == 0 || member.packetArrivedAt+m.slack(member) <= c.sentAt:
			return
		case member.unreachedSince == 0 || member.packetAcceptedAt > member.unreachedSince:
			member.unreachedSince = c.sentAt
		}
		may = may && m.now-member.unreachedSince >= m.deafHolderStopsAfter()
	})
	return may
}

// mayBeHeld reports whether another member may know a holder, and has not said so yet: it serves,
// and no serving member has said that it knows none.
func (m *Machine) mayBeHeld(p *partition, c *claim) bool {
	return !c.target.Known() && !p.unheld && slices.ContainsFunc(c.voters, func(v voter) bool {
		return !v.silent && m.isListed(v.name) && m.peers[v.name].Serving
	})
}

// mayStillReply reports whether a voter refuses connections, but was heard so lately that it may
// still be there. Then the round lasts its full time, to see whether the voter is heard again.
func (m *Machine) mayStillReply(c *claim) bool {
	show := false
	if m.ruleEnabled(RulePresence) && m.now-c.sentAt < m.timers.RoundTimeout {
		m.forEachRequiredVoter(c, func(member *peer) {
			show = show || (member.packetArrivedAt > 0 && m.now-member.packetArrivedAt < acceptingFor*m.timers.CheckTimeout+m.slack(member))
		})
	}
	return show
}

// ReachesMembers reports whether a serving member accepts what this node sends. It is also true if
// no other member serves.
func (m *Machine) ReachesMembers() bool { return len(m.eligible()) == 0 || m.HasRelay() }

// HasRelay reports whether another member can answer checks for this node.
func (m *Machine) HasRelay() bool { return m.relayFor(0) != "" }

// relayFor returns a serving member that accepts this node's packets, and so can answer checks for
// it; "" if there is none.
func (m *Machine) relayFor(i int) string {
	return rendezvous(i, m.eligible(), func(name string) bool { return m.acceptsPackets(m.peers[name]) })
}

// relayThrough has the checks for a member go through another one, because only that one reaches
// it. "" ends this.
func (m *Machine) relayThrough(name, by string) {
	if by == name || by == m.self.Name || name == m.self.Name {
		return
	}
	member := m.peer(name) // it may have just joined, and gossip does not know it here
	was := member.relay
	member.relay, member.relaySince = by, m.now
	if by == was {
		return
	}
	for i := range m.partitions {
		if m.partitions[i].hold.Holder == name {
			m.markRouteChanged(i)
		}
	}
}

// relayTo returns the member through which this node reaches the holder, "" if it reaches the
// holder itself.
func (m *Machine) relayTo(h Hold) string {
	if member := m.peers[h.Holder]; member != nil {
		return member.relay
	}
	return ""
}

// endRelays tries the direct way again: after Timers.RelayTime, or as soon as the member accepts
// packets from this node.
func (m *Machine) endRelays() {
	for _, name := range m.peerNames {
		member := m.peers[name]
		if member.relay != "" && (m.now-member.relaySince >= m.timers.RelayTime || member.packetAcceptedAt > member.relaySince || !m.isListed(member.relay)) {
			m.relayThrough(name, "")
		}
	}
}
