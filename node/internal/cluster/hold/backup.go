package hold

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// The holder sends what changed in its partitions to one or two other members each, the replicas.
// If the holder crashes, a replica claims the partition. A new replica first gets all lines. The
// older copies stay until the new ones are complete.
//
// # Two replicas
//
// The table marks lines as changed, and an export takes the marks away. So one export goes to both
// replicas, and this must always hold:
//
//	What a replica lacks is marked in the table, or is under way to it.
//
// Three things keep it true:
//
//   - Changes wait until both replicas can get them. If one of them is late with an answer, the
//     other one gets the changes alone.
//   - Lines that only one replica was sent count as changed again: when it has stored them, or
//     before the other one gets later changes (repay).
//   - A whole copy for one replica takes away no marks if the other one follows the changes
//     (Copy.Beside).

// MaxReplicas is the most members that have a copy of a partition for a crash.
const MaxReplicas = 2

// A replication is the holder's view of its replica.
type replication struct {
	to          string // the replica
	startID     uint64
	member      *peer   // the same member; its start ID may be a later one
	complete    bool    // the replica has acknowledged a whole copy
	acked       Version // the replica has at least this version; valid if complete
	batchNumber uint64  // number of the Copies under way that has lines of this partition; 0: none has
	batchIndex  int     // of these lines in its list
	// behindSince is since when the replica does not have all changes. It stays if another member
	// becomes the replica. 0: this one has them.
	behindSince time.Duration
}

const (
	// The holder waits ackPatience × Timers.AckTimeout for the answer to a Copies, and
	// ackPatienceWhole × Timers.AckTimeout if it has whole copies.
	ackTimeouts         = 3
	fullSyncAckTimeouts = 10
	// After maxMissedAcks missing answers in a row, another member becomes the replica. This one is
	// avoided for Timers.RefusedPause, and for twice as long each time, at most maxDoublings times:
	// each new try costs time in which no other member gets the changes.
	maxMissedAcks = 2
	maxDoublings  = 3
)

// lastChangesFor is how long a deaf node goes on sending what has changed.
const lastChangesFor = 10 // Timers.AckTimeout

// replicateAll sends changes to the replicas.
func (m *Machine) replicateAll(e ReplicationDue) {
	if !m.mayHold {
		return
	}
	m.replicatedAt = m.now
	m.expireBatches()
	// Not all changes may fit into a message. So each time another partition is the first, and all
	// get their turn.
	m.replicateFrom = (m.replicateFrom + 997) % len(m.partitions)
	for k := range m.partitions {
		i := (m.replicateFrom + k) % len(m.partitions)
		switch p := &m.partitions[i]; {
		case p.state != StateHeld:
		case !p.unsure:
			m.replicate(i, e.Seq(i))
		case m.deaf && m.now-m.deafSince < lastChangesFor*m.timers.AckTimeout:
			m.sendLastChanges(i, e.Seq(i))
		}
	}
	m.sendBatches()
}

// replicate sends the replicas what they lack, up to the count of changes seq. If other members should
// be replicas, these get everything.
func (m *Machine) replicate(i int, seq uint64) {
	p := &m.partitions[i]
	to := m.replicasFor(i)
	for _, rep := range p.replicas {
		if rep.hasAll(seq) {
			rep.behindSince = 0
		} else {
			rep.behindSince = cmp.Or(rep.behindSince, m.now)
		}
	}
	if len(to) == 0 {
		if m.cfg.NoReplicas {
			m.dropAllReplicas(i)
		}
		return
	}
	m.setReplicas(i, to, seq)
	if first := p.replicas[0]; first.hasAll(seq) && !first.inFlight() && !m.staysHere(i) {
		m.handOver(i)
		if p.state != StateHeld {
			return
		}
	}
	wait := len(p.replicas) > 1 && m.mustWait(p)
	for _, rep := range p.replicas {
		if !rep.inFlight() && !rep.hasAll(seq) && !(wait && rep.complete) {
			m.addUpdate(i, rep)
		}
	}
}

// setReplicas makes these members the replicas, and keeps what it knows of those that are already.
func (m *Machine) setReplicas(i int, names []string, seq uint64) {
	p := &m.partitions[i]
	is := func(rep *replication, name string) bool { return rep.to == name && rep.startID == m.startIDOf(name) }
	if slices.EqualFunc(p.replicas, names, is) {
		return
	}
	old, behindSince := p.replicas, m.now
	if len(old) > 0 {
		behindSince = cmp.Or(old[0].behindSince, m.now)
	}
	p.replicas = nil
	for _, name := range names {
		if k := slices.IndexFunc(old, func(rep *replication) bool { return is(rep, name) }); k >= 0 {
			p.replicas = append(p.replicas, old[k])
			continue
		}
		rep := &replication{to: name, startID: m.startIDOf(name), member: m.peers[name], behindSince: behindSince}
		if !m.ruleEnabled(RuleFullSyncFirst) {
			rep.complete, rep.acked = true, Version{p.hold.Epoch, p.hold.StartID, seq}
		}
		p.replicas = append(p.replicas, rep)
	}
	for _, rep := range old {
		if slices.Contains(p.replicas, rep) {
			continue
		}
		m.cancelUpdate(rep)
		p.staleReplicas = appendUnique(p.staleReplicas, rep.to)
		if !m.ruleEnabled(RuleKeepStaleReplica) {
			m.dropStaleReplicas(i, rep.acked.Seq, names[0])
		}
	}
}

// mustWait reports whether changes must wait, because a replica has yet to answer the last Copies.
// If its answer is late, they need not.
func (m *Machine) mustWait(p *partition) bool {
	for _, rep := range p.replicas {
		if to := &rep.member.sender; rep.complete && to.sent != nil && to.startID == rep.startID && m.now-to.sentAt <= m.timers.AckTimeout {
			return true
		}
	}
	for _, rep := range p.replicas {
		m.markDirtyForOthers(rep)
	}
	return false
}

// markDirtyForOthers marks the lines under way to a replica as changed again if another replica has not been
// sent them.
func (m *Machine) markDirtyForOthers(rep *replication) {
	x := rep.updateInFlight()
	if x == nil || x.KeepDirty { // then they are marked still
		return
	}
	for _, o := range m.partitions[x.PartitionID].replicas {
		if o != rep && o.misses(x.Seq) {
			m.emit(Unacknowledged{Partition: x.Partition(), Batch: rep.member.sender.sent, Index: rep.batchIndex})
			return
		}
	}
}

// misses reports whether the replica neither has the changes up to seq nor will get them with the
// lines under way. One that waits for its whole copy misses nothing.
func (rep *replication) misses(seq uint64) bool {
	if x := rep.updateInFlight(); x != nil {
		return x.Seq < seq
	}
	return rep.complete && rep.acked.Seq < seq
}

// hasAll reports whether the replica has all changes up to this count.
func (rep *replication) hasAll(seq uint64) bool { return rep.complete && rep.acked.Seq >= seq }

// staysHere reports whether this node is the partition's home, so that nothing has to be handed over.
func (m *Machine) staysHere(i int) bool { return m.home(i) == m.self.Name && !m.leaving }

// sendLastChanges sends the latest changes to the replicas, though this node is deaf and cannot
// hear an acknowledgement. The others will claim the partition. Then the replicas have all that was
// spent here.
func (m *Machine) sendLastChanges(i int, seq uint64) {
	for _, rep := range m.partitions[i].replicas {
		if !rep.hasAll(seq) && rep.startID == rep.member.StartID {
			m.addUpdate(i, rep)
		}
	}
}

// cancelUpdate gives up the lines under way. They count as changed again.
func (m *Machine) cancelUpdate(rep *replication) {
	if x := rep.updateInFlight(); x != nil && !x.KeepDirty && m.ruleEnabled(RuleResendUnacknowledged) {
		m.emit(Unacknowledged{Partition: x.Partition(), Batch: rep.member.sender.sent, Index: rep.batchIndex})
	}
	rep.batchNumber = 0
}

// requireFullSync has all replicas get a whole copy.
func (m *Machine) requireFullSync(i int) {
	for _, rep := range m.partitions[i].replicas {
		rep.complete = false
		m.cancelUpdate(rep)
	}
}

// dropAllReplicas deletes the copies of a node that keeps no backups. A copy that served a handoff is
// old soon, and after a crash a claimer would take it for the newest.
func (m *Machine) dropAllReplicas(i int) {
	p := &m.partitions[i]
	for _, rep := range p.replicas {
		m.cancelUpdate(rep)
		p.staleReplicas = appendUnique(p.staleReplicas, rep.to)
	}
	p.replicas = nil
	if len(p.staleReplicas) > 0 {
		p.replica = ""
		m.announce(i)
		m.dropStaleReplicas(i, math.MaxUint64, "")
	}
}

// dropStaleReplicas deletes the older copies, except those of members that have the current copy
// again. replica has the changes up to seq.
func (m *Machine) dropStaleReplicas(i int, seq uint64, replica string) {
	p := &m.partitions[i]
	for _, o := range p.staleReplicas {
		if !slices.ContainsFunc(p.replicas, func(rep *replication) bool { return rep.to == o }) {
			m.send(o, &DropReplica{PartitionID(i), p.hold, seq, m.lastNumber, replica})
		}
	}
	p.staleReplicas = nil
}

// updateAcknowledged notes that the replica has this version.
func (m *Machine) updateAcknowledged(i int, rep *replication, v Version) {
	p := &m.partitions[i]
	rep.acked = v
	rep.complete = true
	rep.behindSince = 0
	first := p.replicas[slices.IndexFunc(p.replicas, func(rep *replication) bool { return rep.complete })]
	drop := len(p.staleReplicas) > 0 && len(p.replicas) >= m.requiredReplicas() && !slices.ContainsFunc(p.replicas, func(rep *replication) bool { return !rep.complete })
	if p.replica != first.to || drop {
		// Announce the new replica before the older copies go: a claimer must always find one.
		p.replica = first.to
		if m.ruleEnabled(RuleAnnounceReplica) {
			m.announce(i)
		}
		if drop {
			m.dropStaleReplicas(i, v.Seq, first.to)
		}
	}
	if !m.staysHere(i) {
		m.handOver(i)
	}
}

// updateRefused handles the replica's refusal to store what was sent. known is the highest hold that the
// replica knows.
func (m *Machine) updateRefused(i int, rep *replication, known Hold, why StoreResult) {
	m.cancelUpdate(rep)
	switch {
	case why == StoreNoBase:
		rep.complete = false
	// else it makes room when it hears that it will hold the partition
	case why == StoreNoCapacity && !m.leaving && m.home(i) != rep.to:
		rep.member.fullUntil = m.now + 5*m.timers.RefusedPause
	// else another member holds the partition
	case why != StoreSuperseded || known.Compare(m.partitions[i].hold) <= 0:
		m.avoid(rep.member, m.timers.RefusedPause/5)
	}
}
