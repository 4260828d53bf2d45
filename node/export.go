package node

import "github.com/stint-limiter/stint/node/internal/cluster/hold"

// Messages leave the loop with their lines. copies.go has those of a hold.Copies.

// fullCopiesPerBackup is how often the machine may send further full copies in one Timers.BackupEvery.
const fullCopiesPerBackup = 20

// sendMessage sends a message. Returns wait: there may be dozens, and all other effects come first.
func (lp *loop) sendMessage(s *hold.Send) {
	switch m := s.Message.(type) {
	case *hold.Return:
		lp.notices.runInLoop(func(lp *loop) { lp.sendReturn(s.To, m) })
	case *hold.Handoff:
		lp.sendHandoff(s.To, m)
	case *hold.ReplicaBatch:
		lp.sendCopies(s.To, m)
	default:
		lp.post(s.To, m)
	}
}

// sendHandoff sends the last changes of a partition with its handoff. If the machine repeats the
// handoff, the lines and their Seq must be the same. Otherwise:
//
//  1. The new holder takes the first message, and counts its changes from that Seq.
//  2. This node has sent a higher Seq with the second message.
//  3. The new holder's next changes look old to this node, and it ignores them.
func (lp *loop) sendHandoff(to string, f *hold.Handoff) {
	if f.Entries == nil {
		lines := lp.table.Partition(f.Partition()).ExportChanges(lp.clock.Now(), true)
		f.Entries, f.Seq = lines, lines.Seq
		lp.figures.LinesSent += uint64(lines.Len())
	}
	lp.post(to, f)
}

// sendReturn sends the lines of a partition to its new holder, if it has the same one still.
func (lp *loop) sendReturn(to string, m *hold.Return) {
	if h, state := lp.machine.Hold(m.Partition()); state == hold.StateReturning && h == m.Hold {
		lines := lp.table.Partition(m.Partition()).ExportAll(lp.clock.Now(), true)
		m.Entries = lines
		lp.figures.LinesSent += uint64(lines.Len())
		lp.post(to, m)
	}
}

// continueBackUp sends further full copies as soon as some have arrived. The machine sends only a
// few at a time, and a new member needs all.
func (lp *loop) continueBackUp() {
	if lp.fullCopyAcked && lp.pulse.now()-lp.lastBackup >= lp.cfg.Timers.ReplicateEvery/fullCopiesPerBackup {
		lp.backUp()
	}
}

// backUp tells the machine which partitions have changed.
func (lp *loop) backUp() {
	lp.fullCopyAcked, lp.lastBackup, lp.copies.exported, lp.copies.at = false, lp.pulse.now(), 0, lp.clock.Now()
	clear(lp.copies.changes[:])
	lp.step(hold.ReplicationDue{Seq: lp.changes})
}

// changes returns the count of changes of a partition.
func (n *Node) changes(partition int) uint64 { return n.table.Partition(partition).Seq() }
