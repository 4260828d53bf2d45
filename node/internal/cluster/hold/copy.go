package hold

import "cmp"

// The replica's side of a backup: this node keeps a copy of a partition that another member holds.

// onReplicaBatch stores lines of many partitions, and answers which ones it does not store.
func (m *Machine) onReplicaBatch(from Peer, c *ReplicaBatch) {
	reply := &ReplicaBatchReply{Number: c.Number}
	for k := range c.List {
		x := &c.List[k]
		if result := m.acceptUpdate(from, x, c.Number); result != StoreOK {
			reply.Refused = append(reply.Refused, RefusedUpdate{x.PartitionID, m.partitions[x.PartitionID].hold, result})
		}
	}
	m.emit(StoreBatch{c})
	m.send(from.Name, reply)
}

// ExtendsReplica reports whether the machine will store these changes for sure, if it gets them now:
// this node has the copy that they change. from and startID name the sender.
func (m *Machine) ExtendsReplica(from string, startID uint64, c *ReplicaUpdate) bool {
	p := &m.partitions[c.PartitionID]
	return m.mayHold && !m.hasQuit && !c.IsFull() && p.state == StateReplica && p.hold == Hold{c.Epoch, startID, from} &&
		p.hasVersion(Version{c.BaseEpoch, startID, c.BaseSeq}) && p.version.Compare(Version{c.Epoch, startID, c.Seq}) < 0
}

// acceptUpdate decides what becomes of lines from the partition's holder. number is that of their
// message. With StoreOK and Copy.Ignored, this node has them already.
func (m *Machine) acceptUpdate(from Peer, x *ReplicaUpdate, number uint64) StoreResult {
	i := x.Partition()
	p := &m.partitions[i]
	x.Ignored = true
	if !m.mayHold {
		return StoreNotReady
	}
	h, v := Hold{x.Epoch, from.StartID, from.Name}, Version{x.Epoch, from.StartID, x.Seq}
	m.learnHold(i, h)
	switch {
	case h.less(p.hold), p.state != StateNone && p.state != StateReplica:
		return StoreSuperseded
	case v.Compare(p.version) <= 0: // the lines came twice, or late
		p.fromBatch = max(p.fromBatch, number)
		return StoreOK
	case !x.IsFull() && m.ruleEnabled(RuleFullSyncFirst) && !p.hasVersion(Version{x.BaseEpoch, from.StartID, x.BaseSeq}):
		return StoreNoBase
	case x.NoCapacity:
		return StoreNoCapacity
	}
	m.becomeReplica(i, replicaState{version: v, fromBatch: number})
	m.reportNewerReplica(i)
	x.Ignored = false
	return StoreOK
}

// onDropReplica deletes a copy that the holder no longer needs. A leaving node keeps it for its last
// snapshot.
func (m *Machine) onDropReplica(msg *DropReplica) {
	i := msg.Partition()
	p := &m.partitions[i]
	if msg.Hold.Compare(p.hold) >= 0 && msg.Replica != "" && msg.Replica != p.replica {
		p.replica = msg.Replica
		m.markRouteChanged(i)
	}
	if m.leaving {
		return
	}
	if p.version.StartID == msg.Hold.StartID && p.fromBatch > msg.LastBatch {
		return // the DropCopy is late: this node has got the copy again since
	}
	if (p.state == StateReplica || p.state == StateNone) && msg.Hold.Compare(p.hold) >= 0 && p.version.Compare(Version{msg.Hold.Epoch, msg.Hold.StartID, msg.Seq}) <= 0 {
		if p.state == StateReplica {
			m.emit(ClearEntries{i})
		}
		m.becomeNone(i)
	}
}

// orphanLifetime is how long a copy stays after its holder has handed the partition over.
const orphanLifetime = 10 // Timers.AnnounceEvery

// markOrphaned notes that nobody may need this node's copy any more. A holder with two replicas
// hands the partition over to one of them or to a third member. The next holder may choose other
// replicas, and does not know of this copy. replica is the one that it announces.
func (m *Machine) markOrphaned(p *partition, replica string) {
	if p.state == StateReplica && !p.hasOwnEntries && p.version.Epoch != p.hold.Epoch && replica != "" && replica != m.self.Name {
		p.orphanedAt = cmp.Or(p.orphanedAt, m.now)
	}
}

// dropOrphaned deletes such a copy after a time, unless the holder has sent a new one.
func (m *Machine) dropOrphaned(i int) {
	if p := &m.partitions[i]; p.orphanedAt != 0 && m.now-p.orphanedAt >= orphanLifetime*m.timers.AnnounceEvery && !m.leaving {
		m.emit(ClearEntries{i})
		m.becomeNone(i)
	}
}

// clearEntries clears all partitions. This node goes on holding its own.
func (m *Machine) clearEntries() {
	for i := range m.partitions {
		m.requireFullSync(i)
		if m.partitions[i].state == StateReplica {
			m.becomeNone(i)
		}
		m.emit(ClearEntries{i})
	}
}
