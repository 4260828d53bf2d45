package hold

import "time"

// The holder's side of Copies: what changed in all partitions with the same replica goes there in
// one message, every 50 ms. One answer acknowledges it. Only one Copies is under way to a member.
// Until it is answered, later changes stay in the table, marked as changed. So a slow member costs
// the holder no memory, and the next message has each line once, as it is then.

// copiesTo is what the holder knows of the copies at one member.
type copiesTo struct {
	sent      *Copies // waits for its answer; nil: nothing does
	startID   uint64  // of the member that it was sent to
	sentAt    time.Duration
	missed    int     // answers that did not come, in a row
	next      *Copies // backupDue fills it; nil: it has nothing for this member yet
	spare     *Copies // was answered; its memory is used again
	wholes    []Copy  // the whole copies in the latest message. They come behind all changes
	mostWhole int     // how many of them fit into a message; 0: not known yet
}

// linesUnderWay returns what was sent to the replica and is not acknowledged; nil: nothing, or the
// message had no room for it.
func (rep *replication) linesUnderWay() *Copy {
	if c := rep.member.copies.sent; c != nil && c.Number == rep.inCopies && rep.place < c.Sent {
		return &c.List[rep.place]
	}
	return nil
}

// underWay reports whether the replica has yet to answer a message about the partition.
func (rep *replication) underWay() bool { return rep.inCopies != 0 }

// missesAcks reports whether the replica did not answer in time when it was last sent lines.
func (rep *replication) missesAcks() bool {
	to := &rep.member.copies
	return to.missed > 0 && to.startID == rep.startID
}

// addCopy adds a partition to the next Copies for its replica. If that member has yet to answer the
// last one, the partition waits. So does a whole copy if the message has enough of them.
func (m *Machine) addCopy(i int, rep *replication) {
	to := &rep.member.copies
	if to.startID != rep.startID {
		m.loseCopies(rep.member) // it went to an earlier start of this member
	}
	if to.sent != nil {
		return
	}
	if to.next == nil {
		to.next, to.spare = to.spare, nil
		if to.next == nil {
			to.next = &Copies{}
		}
		m.lastNumber++
		to.next.Number = m.lastNumber
		to.next.List = to.next.List[:0]
		to.wholes = to.wholes[:0]
		m.collecting = append(m.collecting, rep.member)
	}
	x := Copy{PartitionID: PartitionID(i), Epoch: m.partitions[i].hold.Epoch}
	switch {
	case rep.complete:
		x.BaseEpoch, x.BaseSeq = rep.acked.Epoch, rep.acked.Seq
		to.next.List = append(to.next.List, x)
	case len(to.wholes) >= m.mostWholeTo(to):
		return
	default:
		x.Beside = m.followsOther(i, rep)
		to.wholes = append(to.wholes, x)
	}
	rep.inCopies = to.next.Number
}

// followsOther reports whether another replica of the partition than rep gets its changes. If both
// need a whole copy, the first one counts.
func (m *Machine) followsOther(i int, rep *replication) bool {
	for k, o := range m.partitions[i].replicas {
		if o != rep && (o.complete || (k == 0 && o.underWay())) {
			return true
		}
	}
	return false
}

// sendCopies sends what backupDue has collected.
func (m *Machine) sendCopies() {
	for _, member := range m.collecting {
		to := &member.copies
		c := to.next
		c.List = append(c.List, to.wholes...)
		for k := range c.List {
			m.replicaIn(c, c.List[k].PartitionID).place = k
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

// replicaIn returns the replication that waits for the answer to this Copies, or nil.
func (m *Machine) replicaIn(c *Copies, p PartitionID) *replication {
	for _, rep := range m.partitions[p].replicas {
		if rep.inCopies == c.Number {
			return rep
		}
	}
	return nil
}

// onCopiesReply handles the answer to a Copies. A late one changes nothing.
func (m *Machine) onCopiesReply(from Peer, reply *CopiesReply) {
	member := m.peers[from.Name]
	to := &member.copies
	c := to.sent
	inTime := c != nil && c.Number == reply.Number && to.startID == from.StartID
	for _, r := range reply.Refused {
		if inTime {
			if rep := m.replicaIn(c, r.PartitionID); rep != nil {
				m.refused(r.Partition(), rep, r.Hold, r.Result)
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
	m.emit(CopiesStored{c})
	for k := range c.List {
		x := &c.List[k]
		rep := m.replicaIn(c, x.PartitionID)
		if rep == nil {
			continue
		}
		m.repay(rep)
		rep.inCopies = 0
		if k < c.Sent {
			m.backupStored(x.Partition(), rep, Version{x.Epoch, m.self.StartID, x.Seq})
		}
	}
	to.sent = nil
	if len(to.wholes) == 0 {
		to.spare = c
	}
}

// checkCopies gives up each Copies that was not answered in time. A deaf node hears no answers. So
// it gives up all of them, and does not count them as missed.
func (m *Machine) checkCopies() {
	for _, name := range m.peerNames {
		member := m.peers[name]
		to := &member.copies
		patience := time.Duration(ackPatience)
		if len(to.wholes) > 0 && !m.silentSince(name, to.sentAt) {
			patience = ackPatienceWhole
		}
		if m.deaf {
			m.loseCopies(member)
		} else if m.now-to.sentAt > patience*m.timers.AckTimeout {
			m.copiesMissed(member)
		}
	}
}

// copiesMissed handles an answer that did not come.
func (m *Machine) copiesMissed(member *peer) {
	to := &member.copies
	if to.sent == nil {
		return
	}
	m.loseCopies(member)
	to.missed++
	if len(to.wholes) > 0 || to.missed >= maxMissedAcks {
		m.avoid(member, m.timers.RefusedPause<<min(to.missed-1, maxDoublings))
	}
}

// loseCopies gives up the Copies under way to a member, if there is one. Its lines count as changed
// again.
func (m *Machine) loseCopies(member *peer) {
	c := member.copies.sent
	if c == nil {
		return
	}
	for k := range c.List {
		if rep := m.replicaIn(c, c.List[k].PartitionID); rep != nil {
			m.cancelBackup(rep)
		}
	}
	member.copies.sent = nil // and no spare one: it may still wait to be written
}
