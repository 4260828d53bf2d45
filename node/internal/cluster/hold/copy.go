package hold

import "cmp"

// The replica's side of a backup: this node keeps a copy of a partition that another member holds.

// onCopies stores lines of many partitions, and answers which ones it does not store.
func (m *Machine) onCopies(from Peer, c *Copies) {
	reply := &CopiesReply{Number: c.Number}
	for k := range c.List {
		x := &c.List[k]
		if result := m.takeCopy(from, x, c.Number); result != StoreOK {
			reply.Refused = append(reply.Refused, RefusedCopy{x.PartitionID, m.partitions[x.PartitionID].hold, result})
		}
	}
	m.emit(StoreCopies{c})
	m.send(from.Name, reply)
}

// ExtendsCopy reports whether the machine will store these changes for sure, if it gets them now:
// this node has the copy that they change. from and startID name the sender.
func (m *Machine) ExtendsCopy(from string, startID uint64, c *Copy) bool {
	p := &m.partitions[c.PartitionID]
	return m.mayHold && !m.hasQuit && !c.Whole() && p.state == StateCopy && p.hold == Hold{c.Epoch, startID, from} &&
		p.hasCopyOf(Version{c.BaseEpoch, startID, c.BaseSeq}) && p.copyVersion.Compare(Version{c.Epoch, startID, c.Seq}) < 0
}

// takeCopy decides what becomes of lines from the partition's holder. number is that of their
// message. With StoreOK and Copy.Ignored, this node has them already.
func (m *Machine) takeCopy(from Peer, x *Copy, number uint64) StoreResult {
	i := x.Partition()
	p := &m.partitions[i]
	x.Ignored = true
	if !m.mayHold {
		return StoreNotReady
	}
	h, v := Hold{x.Epoch, from.StartID, from.Name}, Version{x.Epoch, from.StartID, x.Seq}
	m.learnHold(i, h)
	switch {
	case h.less(p.hold), p.state != StateNone && p.state != StateCopy:
		return StoreSuperseded
	case v.Compare(p.copyVersion) <= 0: // the lines came twice, or late
		p.copyNumber = max(p.copyNumber, number)
		return StoreOK
	case !x.Whole() && m.keeps(RuleWholeCopyFirst) && !p.hasCopyOf(Version{x.BaseEpoch, from.StartID, x.BaseSeq}):
		return StoreNoBase
	case x.NoRoom:
		return StoreNoRoom
	}
	m.becomeCopy(i, copied{copyVersion: v, copyNumber: number})
	m.tellNewerCopy(i)
	x.Ignored = false
	return StoreOK
}

// onDropCopy deletes a copy that the holder no longer needs. A leaving node keeps it for its last
// snapshot.
func (m *Machine) onDropCopy(msg *DropCopy) {
	i := msg.Partition()
	p := &m.partitions[i]
	if msg.Hold.Compare(p.hold) >= 0 && msg.Replica != "" && msg.Replica != p.replica {
		p.replica = msg.Replica
		m.noteRoute(i)
	}
	if m.leaving {
		return
	}
	if p.copyVersion.StartID == msg.Hold.StartID && p.copyNumber > msg.LastBackup {
		return // the DropCopy is late: this node has got the copy again since
	}
	if (p.state == StateCopy || p.state == StateNone) && msg.Hold.Compare(p.hold) >= 0 && p.copyVersion.Compare(Version{msg.Hold.Epoch, msg.Hold.StartID, msg.Seq}) <= 0 {
		if p.state == StateCopy {
			m.emit(ClearLines{i})
		}
		m.becomeNone(i)
	}
}

// leftOverFor is how long a copy stays after its holder has handed the partition over.
const leftOverFor = 10 // Timers.AnnounceEvery

// noteLeftOver notes that nobody may need this node's copy any more. A holder with two replicas
// hands the partition over to one of them or to a third member. The next holder may choose other
// replicas, and does not know of this copy. replica is the one that it announces.
func (m *Machine) noteLeftOver(p *partition, replica string) {
	if p.state == StateCopy && !p.ownLines && p.copyVersion.Epoch != p.hold.Epoch && replica != "" && replica != m.self.Name {
		p.leftAt = cmp.Or(p.leftAt, m.now)
	}
}

// dropLeftOver deletes such a copy after a time, unless the holder has sent a new one.
func (m *Machine) dropLeftOver(i int) {
	if p := &m.partitions[i]; p.leftAt != 0 && m.now-p.leftAt >= leftOverFor*m.timers.AnnounceEvery && !m.leaving {
		m.emit(ClearLines{i})
		m.becomeNone(i)
	}
}

// clearLines clears all partitions. This node goes on holding its own.
func (m *Machine) clearLines() {
	for i := range m.partitions {
		m.copyAnew(i)
		if m.partitions[i].state == StateCopy {
			m.becomeNone(i)
		}
		m.emit(ClearLines{i})
	}
}
