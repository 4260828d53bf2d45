package hold

import (
	"slices"
	"time"
)

// What this node does when it learns that its knowledge of the holder may be outdated.

// learnHold records that another member has installed the hold h. If h is newer than this node's
// own hold, this node stops deciding at once and returns what it has spent.
func (m *Machine) learnHold(i int, h Hold) {
	p := &m.partitions[i]
	if !h.Known() || h.Compare(p.hold) <= 0 {
		return
	}
	m.recordTakeover(p.hold, h)
	wasClaimer := p.promise.claimer.StartID == h.StartID
	resumed := wasClaimer && p.hold.StartID == h.StartID // after a pause, with all its entries
	m.setHold(i, h)
	m.holdsChanged = true
	p.floor = max(p.floor, h.Epoch)
	p.silentRounds = 0
	m.markRouteChanged(i)
	if wasClaimer {
		p.promise = promise{} // the claimer has become the holder
	}
	if h.StartID == m.self.StartID {
		return
	}
	if p.claim != nil && p.claim.target.less(h) {
		m.endClaim(i)
	}
	switch {
	case p.handoff != nil && p.handoff.msg.Hold == h:
		m.completeHandoff(i)
	case p.holding():
		if !m.ruleEnabled(RuleStepDown) {
			return
		}
		m.emit(StopHolding{i, h, false})
		m.becomeReturning(i)
	case p.state == StateReturning:
		m.becomeReturning(i) // to another member
	case p.state == StateReplica && m.ruleEnabled(RuleKeepReturnedEntries) && (p.hasOwnEntries || (p.replica == m.self.Name && !resumed)):
		// The new holder may lack entries that this node has. Either they were spent or restored
		// here, and at most an earlier holder got them. Or this node was the replica, and the new
		// holder may have claimed without its reply. A promise does not show that the reply arrived.
		m.becomeReturning(i)
	}
}

// restored treats the entries from a snapshot as a replica. No holder updates this replica, so it
// must be returned to the partition's first holder.
func (m *Machine) restored(e Restored) {
	p := &m.partitions[e.Partition]
	if p.state == StateNone && !p.hold.Known() {
		m.becomeReplica(e.Partition, replicaState{version: e.Version, hasOwnEntries: true})
		p.floor = max(p.floor, e.Version.Epoch)
	}
}

// paused handles the end of a stall longer than MaxTickAge. A starting node has no hold that
// another member could have claimed, and receives no handoff, so it keeps its connections.
func (m *Machine) paused(late time.Duration) {
	m.lastPauseAt = m.now
	for _, member := range m.peers.byName {
		member.pausedFor += late
	}
	if !m.mayHold {
		return
	}
	m.emit(WasPaused{late})
	m.doubtAllAfterPause()
	m.becomeUnsure()
}

// becomeUnsure is for a node that was paused or is deaf, and so may have missed claims of its
// partitions. It decides nothing until the other members have confirmed its holds. Earlier rounds
// and probes are void.
func (m *Machine) becomeUnsure() {
	for _, name := range m.peers.names {
		m.abandonBatch(m.peers.byName[name])
	}
	m.roundLimiter.rounds = 0
	m.confirming = nil
	m.confirmAt = 0
	affected := slices.Clone(m.timersNeeded) // it has all rounds and probes
	affected.addAll(m.index.holding)
	for i := range affected.all {
		p := &m.partitions[i]
		if p.claim != nil {
			if m.patience.scale > 0 {
				m.endClaim(i) // the promises would block others for seconds
			}
			p.claim = nil
			m.roundLimiter.backOff() // handling the replies may have caused the pause
			m.markRouteChanged(i)
		}
		p.promise.probe = 0 // the round's time is over
		if p.holding() {
			if p.state == StateHeld && !p.unsure {
				m.emit(Freeze{i})
			}
			p.unsure = true
			p.needsRound = false
			p.nextClaimAt = 0
			m.timersNeeded.add(i)
			m.markRouteChanged(i)
			if p.state == StateFrozen {
				m.requireRound(i) // the receiver of the handoff may have the partition
			}
		}
	}
	m.confirm()
}
