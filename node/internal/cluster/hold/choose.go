package hold

import (
	"cmp"
	"slices"
)

// Which members to choose: for a round, for a copy, and to claim a partition.

// votersFor returns the members to ask in a round: all that gossip lists, those heard lately, the
// target, and the replica.
func (m *Machine) votersFor(target Hold, replica string) []string {
	var list []string
	for _, name := range m.peerNames {
		member := m.peers[name]
		if member.StartID > m.gone[name] && (member.inGossip || (member.heardAt > 0 && m.now-member.heardAt < heardRecentlyTicks*m.timers.Tick)) {
			list = append(list, name)
		}
	}
	add := func(name string) {
		if m.mayAsk(name) && !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	add(target.Holder)
	if m.ruleEnabled(RuleAnnounceReplica) {
		add(replica)
	}
	return list
}

// mayAsk reports whether name is another member that has neither said goodbye nor been given up.
func (m *Machine) mayAsk(name string) bool {
	return name != "" && name != m.self.Name && m.gone[name] < max(m.startIDOf(name), 1)
}

// replicasFor returns the members that should have copies of a partition that this node holds, at
// most Config.Copies. The list is valid until the next call.
func (m *Machine) replicasFor(i int) []string {
	to := m.replicaNames[:0]
	first := m.firstReplicaFor(i)
	if first == "" {
		return to
	}
	to = append(to, first)
	if m.cfg.Replicas < 2 {
		return to
	}
	may := func(name string) bool { return name != first && m.mayKeepReplica(name) }
	firstHas, second := false, "" // whether the first one has a complete copy, and another member that has one
	for _, rep := range m.partitions[i].replicas {
		switch {
		case !rep.complete || rep.startID != m.startIDOf(rep.to):
		case rep.to == first:
			firstHas = true
		case may(rep.to):
			second = rep.to
		}
	}
	// A complete copy is kept current until the first one is complete, or the partition is handed over.
	if (second == "" && !m.leaving) || (firstHas && m.staysHere(i)) {
		second = m.bestReplicaFor(i, may)
	}
	if second != "" {
		to = append(to, second)
	}
	return to
}

// firstReplicaFor returns the first of them.
func (m *Machine) firstReplicaFor(i int) string {
	home := m.home(i)
	if m.cfg.NoReplicas && home == m.self.Name && !m.leaving {
		return ""
	}
	if home != m.self.Name && m.mayReceive(home) {
		return home
	}
	may := m.mayKeepReplica
	if m.leaving {
		may = m.mayReceive // also with a full table: the member will hold the partition, and makes room for it
	}
	return m.bestReplicaFor(i, may)
}

// bestReplicaFor returns the member that should have a copy, among those that may allows, "" for none.
// Members in other zones come first.
func (m *Machine) bestReplicaFor(i int, may func(string) bool) string {
	if m.otherZones {
		elsewhere := func(name string) bool { return may(name) && m.peers[name].Zone != m.self.Zone }
		if name := m.firstChoice(i, elsewhere); name != "" {
			return name
		}
	}
	return m.firstChoice(i, may)
}

// firstChoice returns the first successor of a partition that may allows, or else any other member,
// "" for none.
func (m *Machine) firstChoice(i int, may func(string) bool) string {
	for _, name := range m.successors(i) {
		if name != m.self.Name && may(name) {
			return name
		}
	}
	return rendezvous(i, m.eligible(), may)
}

// mayReceive reports whether a member may be sent a copy that prepares a handoff.
func (m *Machine) mayReceive(name string) bool {
	return m.canHold(name) && m.peers[name].avoidUntil <= m.now
}

// mayKeepReplica reports whether a member may be sent a copy for a crash. A member whose table is
// full may not.
func (m *Machine) mayKeepReplica(name string) bool {
	return m.mayReceive(name) && m.peers[name].fullUntil <= m.now
}

// successor returns the member that should claim a partition if its holder is silent. It may be
// this node. The replica comes first, because then nobody has to be nominated. Next come the home
// and its successors. A member that starts or leaves cannot claim, though it may be in the ring. If
// none of them can, successor chooses one that can; all nodes that see the same members choose the
// same one.
func (m *Machine) successor(i int) string {
	p := &m.partitions[i]
	can := func(name string) bool {
		return name != p.hold.Holder && ((name == m.self.Name && m.mayHold && !m.leaving) || m.canHold(name))
	}
	if can(p.replica) && m.ruleEnabled(RuleAnnounceReplica) {
		return p.replica
	}
	next := m.successors(i)
	for _, name := range []string{m.home(i), next[0], next[1]} {
		if can(name) {
			return name
		}
	}
	return cmp.Or(rendezvous(i, []string{m.self.Name, rendezvous(i, m.eligible(), can)}, can), m.self.Name)
}

// eligible returns the other members that can hold partitions. It looks for them once for each event
// and once for its effects: to ask each member about each partition would take longer than a tick
// while a cluster of 300 starts.
func (m *Machine) eligible() []string {
	if !m.ableKnown {
		m.ableKnown, m.ableNames = true, m.ableNames[:0]
		for _, name := range m.peerNames {
			if m.canHold(name) {
				m.ableNames = append(m.ableNames, name)
			}
		}
	}
	return m.ableNames
}

// rendezvous returns one of the names that may allows, "" for none. Each partition has its own order of
// names (rendezvous hashing, Thaler and Ravishankar 1998).
func rendezvous(i int, names []string, may func(string) bool) string {
	best, most := "", uint64(0)
	for _, name := range names {
		if !may(name) {
			continue
		}
		h := uint64(i)*0x9e3779b97f4a7c15 + 0xcbf29ce484222325
		for _, c := range []byte(name) {
			h = (h ^ uint64(c)) * 0x100000001b3
		}
		h ^= h >> 29
		h *= 0xbf58476d1ce4e5b9
		if best == "" || h > most {
			best, most = name, h
		}
	}
	return best
}
