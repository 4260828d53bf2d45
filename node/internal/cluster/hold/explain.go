package hold

import (
	"cmp"
	"slices"
	"time"
)

// What people, metrics and snapshots want to know of a machine.

// An Explanation is what the machine knows of one partition.
type Explanation struct {
	Hold            Hold
	State           State
	Unsure          bool   // this node must ask the others before it decides
	Replica         string // has the complete copy; "" if nobody does, or nobody is known to
	Floor           uint64
	ClaimedAt       time.Duration // see Route
	UnderReplicated bool          // see Counts
}

// Explain returns what the machine knows of a partition.
func (m *Machine) Explain(i int) Explanation {
	p := &m.partitions[i]
	return Explanation{Hold: p.hold, State: p.state, Unsure: p.unsure, Replica: p.replica, Floor: p.floor, ClaimedAt: p.claimedAt, UnderReplicated: m.isUnderReplicated(p, m.requiredReplicas())}
}

// Hold returns the newest known hold of a partition, and what this node has of it.
func (m *Machine) Hold(i int) (Hold, State) { return m.partitions[i].hold, m.partitions[i].state }

// ReplicaVersion returns the version of this node's lines of a partition, for a snapshot; zero if it
// has none. For a partition that this node holds, Seq is 0: only node knows the count of changes.
func (m *Machine) ReplicaVersion(i int) Version {
	if p := &m.partitions[i]; p.holding() {
		return Version{Epoch: p.hold.Epoch, StartID: p.hold.StartID}
	}
	return m.partitions[i].version
}

// Counts says how many partitions are in which state on this node.
type Counts struct {
	Held, Replicas, Frozen, Returning int
	Unsure                            int
	// UnderReplicated is how many partitions have counts that fewer other members have than should,
	// as far as this node knows. While a member is gone, this may also be a partition that the
	// member held, or one whose copy it had. What was spent since the last BackupDue or two does
	// not count.
	UnderReplicated int
	HomeNotHeld     int // this node is the home, but does not hold it
}

// Counts counts all partitions.
func (m *Machine) Counts() Counts {
	var c Counts
	copies := m.requiredReplicas()
	for i := range m.partitions {
		p := &m.partitions[i]
		switch p.state {
		case StateHeld:
			c.Held++
		case StateReplica:
			c.Replicas++
		case StateFrozen:
			c.Frozen++
		case StateReturning:
			c.Returning++
		}
		if p.unsure {
			c.Unsure++
		}
		if m.isUnderReplicated(p, copies) {
			c.UnderReplicated++
		}
		if m.homeNotHeld(i) {
			c.HomeNotHeld++
		}
	}
	return c
}

// Unheld counts the partitions for which nobody decides, as far as this node knows: it knows no holder,
// or one that is gone, or is itself the holder and unsure.
func (m *Machine) Unheld() (n int) {
	for i := range m.partitions {
		p := &m.partitions[i]
		switch {
		case p.holding() && !p.unsure:
		case !p.hold.Known(), p.hold.StartID == m.self.StartID, m.isGone(p.hold):
			n++
		}
	}
	return n
}

// IncomingByHolder counts the partitions of Counts.HomeNotHeld by holder. "": this node knows none.
func (m *Machine) IncomingByHolder() map[string]int {
	coming := map[string]int{}
	for i := range m.partitions {
		if m.homeNotHeld(i) {
			coming[m.partitions[i].hold.Holder]++
		}
	}
	return coming
}

// homeNotHeld reports whether this node is to take over the partition.
func (m *Machine) homeNotHeld(i int) bool {
	return !m.leaving && m.partitions[i].state != StateHeld && m.home(i) == m.self.Name
}

// ReplicationLag returns how many partitions have changes that no replica has, and for how long the
// oldest change has waited. seq returns the present count of changes of a partition, as in
// BackupDue.
func (m *Machine) ReplicationLag(seq func(partition int) uint64) (partitions int, oldest time.Duration) {
	if len(m.peerNames) == 0 {
		return 0, 0
	}
	for i := range m.partitions {
		replicas, now := m.partitions[i].replicas, seq(i)
		if len(replicas) > 0 && !slices.ContainsFunc(replicas, func(rep *replication) bool { return rep.hasAll(now) }) {
			partitions++
			oldest = max(oldest, m.now-cmp.Or(replicas[0].behindSince, m.replicatedAt), 1)
		}
	}
	return partitions, oldest
}

// requiredReplicas returns how many other members should have the lines of a partition that this node
// holds. There are no more copies than members for them.
func (m *Machine) requiredReplicas() (copies int) {
	for _, name := range m.peerNames {
		if m.canHold(name) && copies < m.cfg.Replicas {
			copies++
		}
	}
	return max(copies, 1)
}

// isUnderReplicated reports whether fewer other members than should are known to have this node's counts
// of the partition.
func (m *Machine) isUnderReplicated(p *partition, due int) bool {
	if m.cfg.NoReplicas || len(m.peerNames) == 0 {
		return false
	}
	switch p.state {
	case StateHeld, StateFrozen:
		for _, rep := range p.replicas {
			if late := rep.behindSince != 0 && m.now-rep.behindSince > m.usualReplicationLag(); rep.complete && !late && m.hears(rep.to, rep.startID) {
				due--
			}
		}
		return due > 0
	case StateReplica:
		return !m.hears(p.hold.Holder, p.hold.StartID)
	case StateReturning:
		return true
	}
	return false
}
