package hold

// Members tell each other who holds what.

// maxAnnouncements is about how many announcements a node sends in one go. To post them takes some
// milliseconds.
const maxAnnouncements = 8 << 10

// announceAll announces what this node holds to the members that may have missed something: all
// that it has got during a member's silence. Members of the release before compare nothing. So they
// hear of everything, and with everySecond also if they were not silent. If many members come at
// once to a node that holds much, some of them wait for the next ticks.
func (m *Machine) announceAll(everySecond bool) {
	sent := 0
	for _, name := range m.peerNames {
		member := m.peers[name]
		member.needsAnnouncements = member.needsAnnouncements || (everySecond && member.Unlisted)
		if !member.needsAnnouncements || sent >= maxAnnouncements {
			continue
		}
		member.needsAnnouncements = false
		since := member.silentSince - acceptingFor*m.timers.CheckTimeout // what was sent last may not have arrived
		for i := range m.partitions {
			if p := &m.partitions[i]; m.mayHold && p.holding() && (member.Unlisted || p.heldSince >= since) {
				m.announceTo(i, []string{name})
				sent++
			}
		}
	}
}

// announce tells all members who holds a partition.
func (m *Machine) announce(i int) {
	m.holdsChanged = true
	m.announceTo(i, m.peerNames)
}

func (m *Machine) announceTo(i int, names []string) {
	p := &m.partitions[i]
	info := &HolderInfo{PartitionID(i), p.hold, p.replica}
	for _, name := range names {
		m.send(name, info)
	}
}

// onHolderQuery answers for the partitions that this node holds, and for those whose holder cannot
// answer itself.
func (m *Machine) onHolderQuery(from Peer) {
	for i := range m.partitions {
		if p := &m.partitions[i]; p.holding() || (p.hold.Known() && m.isGone(p.hold)) {
			m.announceTo(i, []string{from.Name})
		}
	}
}

// onHolderInfo learns who holds a partition. If the sender believes in an older hold, it gets the
// newer one.
func (m *Machine) onHolderInfo(from Peer, info *HolderInfo) {
	i := info.Partition()
	p := &m.partitions[i]
	if info.Hold.less(p.hold) {
		m.announceTo(i, []string{from.Name})
		return
	}
	m.markOrphaned(p, info.Replica)
	if info.Replica != "" && info.Replica != p.replica && !p.holding() {
		p.replica = info.Replica
		m.markRouteChanged(i) // the replica is also the successor
	}
}
