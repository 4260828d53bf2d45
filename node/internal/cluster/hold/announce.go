package hold

import "slices"

// Announcements tell the other members who holds a partition.

// maxAnnouncements is a soft limit on the announcements of one step. Queueing that many takes a few
// milliseconds.
const maxAnnouncements = 8 << 10

// announceAll sends each member that was silent the holds that this node acquired during the
// silence. An unlisted member (Peer.Unlisted) compares no checksums, so it gets all holds, and with
// everySecond it gets them even if it was not silent. If many members return at once to a node that
// holds many partitions, some wait for later ticks.
func (m *Machine) announceAll(everySecond bool) {
	sent := 0
	for _, name := range m.peers.names {
		member := m.peers.byName[name]
		member.needsAnnouncements = member.needsAnnouncements || (everySecond && member.Unlisted)
		if !member.needsAnnouncements || sent >= maxAnnouncements {
			continue
		}
		member.needsAnnouncements = false
		// the last messages before the silence may be lost
		since := member.silentSince - acceptingFor*m.timers.CheckTimeout
		if m.isLarge() && member.replacedAt > max(since, 0) {
			m.send(name, &HolderQuery{}) // it may not contact the new holders, so this node corrects what it replies
		}
		for i := range m.index.holding.all {
			if m.mayHold && (member.Unlisted || m.partitions[i].heldSince >= since) {
				m.announceTo(i, name)
				sent++
			}
		}
	}
}

// announce tells all members who holds a partition.
func (m *Machine) announce(i int) { m.announceUrgentlyTo(i, func(string) bool { return true }) }

// announceReplica tells all members of a partition's new replica. That is urgent only for those that
// would claim the partition: see successor. Any other claimer learns it from their replies. Otherwise
// each full sync would cost a packet to every member.
func (m *Machine) announceReplica(i int, previous string) {
	next := m.successors(i)
	claimers := []string{m.partitions[i].replica, previous, m.home(i), next[0], next[1]}
	m.announceUrgentlyTo(i, func(name string) bool { return slices.Contains(claimers, name) })
}

// announceUrgentlyTo tells some members at once who holds a partition, and the others with their next packet.
func (m *Machine) announceUrgentlyTo(i int, isUrgent func(member string) bool) {
	m.holdsChanged = true
	p := &m.partitions[i]
	info := &HolderInfo{PartitionID(i), p.hold, p.replica}
	for _, name := range m.peers.names {
		m.emit(&Send{To: name, Message: info, MayWait: !isUrgent(name)})
	}
}

func (m *Machine) announceTo(i int, name string) {
	p := &m.partitions[i]
	m.send(name, &HolderInfo{PartitionID(i), p.hold, p.replica})
}

// onHolderQuery announces the partitions that this node holds, and those whose holder is gone and
// cannot reply itself.
func (m *Machine) onHolderQuery(from Peer) {
	known := m.heldByAny(m.isGone)
	known.addAll(m.index.holding)
	for i := range known.all {
		m.announceTo(i, from.Name)
	}
}

// onHolderInfo records the announced replica. If the sender's hold is outdated, the sender gets the
// newer one.
func (m *Machine) onHolderInfo(from Peer, info *HolderInfo) {
	i := info.Partition()
	p := &m.partitions[i]
	if info.Hold.less(p.hold) {
		m.announceTo(i, from.Name)
		return
	}
	switch {
	case from.StartID == info.Hold.StartID && from.Name == info.Hold.Holder:
		p.replicaEpoch = info.Hold.Epoch
	case p.replicaEpoch == info.Hold.Epoch:
		return // the sender may not have learned yet that the replica has moved
	}
	m.markOrphaned(i, info.Replica)
	if info.Replica != "" && info.Replica != p.replica && !p.holding() {
		p.replica = info.Replica
		m.markRouteChanged(i) // the replica is also the successor
	}
}

// onHeartbeat compares the sender's checksum of its holds with this node's. If the same difference
// appears twice, no announcement is still in transit, so one was lost.
func (m *Machine) onHeartbeat(from Peer, msg *Heartbeat, relayed bool) {
	member := m.peers.byName[from.Name]
	if !relayed { // the cadence says when to expect the next packet on the direct link
		m.onDirectHeartbeat(member, msg)
	}
	if m.holdsChanged {
		return
	}
	difference := msg.HoldsChecksum - m.index.checksumOf(from.run())
	if difference != 0 && difference == member.checksumDiff && m.now-member.queriedAt >= m.timers.AnnounceEvery {
		member.queriedAt = m.now
		m.send(from.Name, &HolderQuery{})
		for i := range m.index.heldBy(from.run()).all { // the error may be the sender's
			m.announceTo(i, from.Name)
		}
	}
	if m.isLarge() && difference != 0 && difference != member.checksumDiff {
		m.doubt(member) // its next turn may be minutes away
	}
	member.checksumDiff = difference
}

// ownChecksum returns the sum of holdHash over the partitions that this node still holds.
func (m *Machine) ownChecksum() uint64 {
	sum := m.index.checksumOf(m.self.run())
	for i := range m.disowned().all {
		sum -= holdHash(i, m.partitions[i].hold.Epoch)
	}
	return sum
}

// holdHash returns a hash of a partition and the epoch of its hold. All releases must agree on it.
func holdHash(i int, epoch uint64) uint64 {
	h := (epoch<<16 | uint64(i)) * 0x9e3779b97f4a7c15
	h = (h ^ h>>32) * 0xbf58476d1ce4e5b9
	return h ^ h>>29
}
