package hold

import "slices"

// A scan of all partitions takes about a millisecond, which is more than the checks of a lightly loaded
// node cost in the same interval. So the machine scans often only while ownership or replicas may change.
// Otherwise it is quiescent, and visits only the partitions whose counters have changed.

// quiescentScanEvery is the time between two scans of a quiescent machine, in Timers.AnnounceEvery.
const quiescentScanEvery = 10

// IsQuiescent reports whether every partition is with its holder, and nothing but heartbeats and the
// replication of changes has happened for a while.
func (m *Machine) IsQuiescent() bool {
	return m.now-m.lastActivityAt > m.timers.AnnounceEvery
}

// recordActivity ends quiescence.
func (m *Machine) recordActivity() {
	m.lastActivityAt = m.now
	m.rebalanceAt = min(m.rebalanceAt, m.now+m.timers.RebalanceEvery)
}

// isRoutine reports whether an event occurs even if the members are stable.
func isRoutine(e Event) bool {
	switch e := e.(type) {
	case Tick, ReplicationDue:
		return true
	case *Received:
		switch msg := e.Message.(type) {
		case *Heartbeat:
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

// awaitsTimeout reports whether time alone may change who should hold or replicate a partition.
func (m *Machine) awaitsTimeout() bool {
	return !m.mayHold || m.deaf || slices.ContainsFunc(m.peers.names, func(name string) bool {
		member := m.peers.byName[name]
		isAvoided := max(member.avoidUntil, member.fullUntil) > m.now
		isFading := !member.inGossip && m.heardRecently(member)
		return isAvoided || isFading || (member.inGossip && !m.hears(name, member.StartID))
	})
}

// scanIfDue runs on each tick.
func (m *Machine) scanIfDue() {
	if m.awaitsTimeout() {
		m.recordActivity()
	}
	if m.now < m.rebalanceAt {
		return
	}
	m.rebalanceAt = m.now + m.timers.RebalanceEvery
	if m.IsQuiescent() {
		m.rebalanceAt = m.now + quiescentScanEvery*m.timers.AnnounceEvery
		m.toReplicate.addAll(len(m.partitions))
	}
	m.rebalance()
}

// NeedsReplication reports whether a ReplicationDue may have work even if no counter has changed.
func (m *Machine) NeedsReplication() bool {
	return !m.IsQuiescent() || !m.toReplicate.isEmpty() || slices.ContainsFunc(m.peers.names, func(name string) bool {
		return m.peers.byName[name].sender.sent != nil
	})
}
