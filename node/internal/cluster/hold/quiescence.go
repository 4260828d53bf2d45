package hold

import "slices"

// To choose the replicas of all held partitions takes more CPU than the checks of a lightly loaded
// node. So replication does it only while holders or replicas may change. Otherwise the machine is
// quiescent, and visits only the partitions whose counters have changed. To wait for a member that is
// silent or still starts does not end quiescence.

// quiescentScanEvery is how often a quiescent machine visits all held partitions, in Timers.AnnounceEvery.
const quiescentScanEvery = 10

// IsQuiescent reports whether nothing but heartbeats and the replication of changes has happened for
// a while.
func (m *Machine) IsQuiescent() bool {
	return m.now-m.lastActivityAt > m.timers.AnnounceEvery
}

// recordActivity ends quiescence.
func (m *Machine) recordActivity() { m.lastActivityAt = m.now }

// isRoutine reports whether an event occurs even if the members are stable.
func isRoutine(e Event) bool {
	switch e := e.(type) {
	case Tick, ReplicationDue:
		return true
	case *Received:
		switch msg := e.Message.(type) {
		case *Heartbeat, *Alarm, *PatienceRequest, *PatienceGrant:
			return true
		case *HolderInfo: // if it has news, a route changes
			return true
		case *ReplicaBatch:
			return len(msg.List) == 0 || !msg.List[len(msg.List)-1].IsFull() // full syncs come last
		case *ReplicaBatchReply:
			return len(msg.Refused) == 0
		}
	}
	return false
}

// awaitsTimeout reports whether time alone may change who should replicate a partition.
func (m *Machine) awaitsTimeout() bool {
	return !m.mayHold || m.deaf || slices.ContainsFunc(m.peers.names, func(name string) bool {
		member := m.peers.byName[name]
		isAvoided := max(member.avoidUntil, member.fullUntil) > m.now
		isFading := !member.inGossip && m.heardRecently(member)
		return isAvoided || isFading
	})
}

// scanIfDue runs on each tick.
func (m *Machine) scanIfDue() {
	if m.awaitsTimeout() {
		m.recordActivity()
	}
	if !m.IsQuiescent() || m.now >= m.fullReplicationAt {
		m.fullReplicationAt = m.now + quiescentScanEvery*m.timers.AnnounceEvery
		m.toReplicate.addAll(m.index.holding)
	}
	if m.now >= m.rebalanceAt {
		m.rebalanceAt = m.now + m.timers.RebalanceEvery
		m.rebalance()
	}
}

// NeedsReplication reports whether a ReplicationDue may have work even if no counter has changed.
func (m *Machine) NeedsReplication() bool {
	return !m.IsQuiescent() || !m.toReplicate.isEmpty() || slices.ContainsFunc(m.peers.names, func(name string) bool {
		return m.peers.byName[name].sender.sent != nil
	})
}
