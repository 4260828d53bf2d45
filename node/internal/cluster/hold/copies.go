package hold

import "time"

// The holder's side of Copies: what changed in all partitions with the same replica goes there in
// one message, every 50 ms. One answer acknowledges it. Only one Copies is under way to a member.
// Until it is answered, later changes stay in the table, marked as changed. So a slow member costs
// the holder no memory, and the next message has each line once, as it is then.

// batchSender is what the holder knows of the copies at one member.
type batchSender struct {
	sent         *ReplicaBatch // waits for its answer; nil: nothing does
	startID      uint64        // of the member that it was sent to
	sentAt       time.Duration
	missed       int             // answers that did not come, in a row
	next         *ReplicaBatch   // backupDue fills it; nil: it has nothing for this member yet
	spare        *ReplicaBatch   // was answered; its memory is used again
	fullSyncs    []ReplicaUpdate // the whole copies in the latest message. They come behind all changes
	maxFullSyncs int             // how many of them fit into a message; 0: not known yet
}

// updateInFlight returns what was sent to the replica and is not acknowledged; nil: nothing, or the
// message had no room for it.
func (rep *replication) updateInFlight() *ReplicaUpdate {
	if c := rep.member.sender.sent; c != nil && c.Number == rep.batchNumber && rep.batchIndex < c.Sent {
		return &c.List[rep.batchIndex]
	}
	return nil
}

// inFlight reports whether the replica has yet to answer a message about the partition.
func (rep *replication) inFlight() bool { return rep.batchNumber != 0 }

// missesAcks reports whether the replica did not answer in time when it was last sent lines.
func (rep *replication) missesAcks() bool {
	to := &rep.member.sender
	return to.missed > 0 && to.startID == rep.startID
}

// addUpdate adds a partition to the next Copies for its replica. If that member has yet to answer the
// last one, the partition waits. So does a whole copy if the message has enough of them.
func (m *Machine) addUpdate(i int, rep *replication) {
	to := &rep.member.sender
	if to.startID != rep.startID {
		m.abandonBatch(rep.member) // it went to an earlier start of this member
	}
	if to.sent != nil {
		return
	}
	if to.next == nil {
		to.next, to.spare = to.spare, nil
		if to.next == nil {
			to.next = &ReplicaBatch{}
		}
		m.lastNumber++
		to.next.Number = m.lastNumber
		to.next.List = to.next.List[:0]
		to.fullSyncs = to.fullSyncs[:0]
		m.collecting = append(m.collecting, rep.member)
	}
	x := ReplicaUpdate{PartitionID: PartitionID(i), Epoch: m.partitions[i].hold.Epoch}
	switch {
	case rep.complete:
		x.BaseEpoch, x.BaseSeq = rep.acked.Epoch, rep.acked.Seq
		to.next.List = append(to.next.List, x)
	case len(to.fullSyncs) >= m.fullSyncLimit(to):
		return
	default:
		x.KeepDirty = m.otherReplicaGetsChanges(i, rep)
		to.fullSyncs = append(to.fullSyncs, x)
	}
	rep.batchNumber = to.next.Number
}

// otherReplicaGetsChanges reports whether another replica of the partition than rep gets its changes. If both
// need a whole copy, the first one counts.
func (m *Machine) otherReplicaGetsChanges(i int, rep *replication) bool {
	for k, o := range m.partitions[i].replicas {
		if o != rep && (o.complete || (k == 0 && o.inFlight())) {
			return true
		}
	}
	return false
}

// sendBatches sends what backupDue has collected.
func (m *Machine) sendBatches() {
	for _, member := range m.collecting {
		to := &member.sender
		c := to.next
		c.List = append(c.List, to.fullSyncs...)
		for k := range c.List {
			m.replicationIn(c, c.List[k].PartitionID).batchIndex = k
		}
		c.Sent = len(c.List)
		to.sent = c
		to.startID = member.StartID
		to.sentAt = m.now
		to.next = nil
		m.send(member.Name, c)
	}
	m.collecting = m.collecting[:0]
}

// replicationIn returns the replication that waits for the answer to this Copies, or nil.
func (m *Machine) replicationIn(c *ReplicaBatch, p PartitionID) *replication {
	for _, rep := range m.partitions[p].replicas {
		if rep.batchNumber == c.Number {
			return rep
		}
	}
	return nil
}

// onReplicaBatchReply handles the answer to a Copies. A late one changes nothing.
func (m *Machine) onReplicaBatchReply(from Peer, reply *ReplicaBatchReply) {
	member := m.peers[from.Name]
	to := &member.sender
	c := to.sent
	inTime := c != nil && c.Number == reply.Number && to.startID == from.StartID
	for _, r := range reply.Refused {
		if inTime {
			if rep := m.replicationIn(c, r.PartitionID); rep != nil {
				m.updateRefused(r.Partition(), rep, r.Hold, r.Result)
			}
		}
		m.learnHold(r.Partition(), r.Hold)
	}
	if !inTime {
		return
	}
	// also if it refuses everything: there may be nothing else to send, and handoffs wait for an
	// answer
	to.missed = 0
	to.measure(c)
	m.emit(BatchAcknowledged{c})
	for k := range c.List {
		x := &c.List[k]
		rep := m.replicationIn(c, x.PartitionID)
		if rep == nil {
			continue
		}
		m.markDirtyForOthers(rep)
		rep.batchNumber = 0
		if k < c.Sent {
			m.updateAcknowledged(x.Partition(), rep, Version{x.Epoch, m.self.StartID, x.Seq})
		}
	}
	to.sent = nil
	if len(to.fullSyncs) == 0 {
		to.spare = c
	}
}

// expireBatches gives up each Copies that was not answered in time. A deaf node hears no answers. So
// it gives up all of them, and does not count them as missed.
func (m *Machine) expireBatches() {
	for _, name := range m.peerNames {
		member := m.peers[name]
		to := &member.sender
		patience := time.Duration(ackTimeouts)
		if len(to.fullSyncs) > 0 && !m.silentSince(name, to.sentAt) {
			patience = fullSyncAckTimeouts
		}
		if m.deaf {
			m.abandonBatch(member)
		} else if m.now-to.sentAt > patience*m.timers.AckTimeout {
			m.batchTimedOut(member)
		}
	}
}

// batchTimedOut handles an answer that did not come.
func (m *Machine) batchTimedOut(member *peer) {
	to := &member.sender
	if to.sent == nil {
		return
	}
	m.abandonBatch(member)
	to.missed++
	if len(to.fullSyncs) > 0 || to.missed >= maxMissedAcks {
		m.avoid(member, m.timers.RefusedPause<<min(to.missed-1, maxDoublings))
	}
}

// abandonBatch gives up the Copies under way to a member, if there is one. Its lines count as changed
// again.
func (m *Machine) abandonBatch(member *peer) {
	c := member.sender.sent
	if c == nil {
		return
	}
	for k := range c.List {
		if rep := m.replicationIn(c, c.List[k].PartitionID); rep != nil {
			m.cancelUpdate(rep)
		}
	}
	member.sender.sent = nil // and no spare one: it may still wait to be written
}
