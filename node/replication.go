package node

import (
	"fmt"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/ring"
)

// This file exports the entries of replication messages on the holder, and stores them on the replica.

const (
	// maxReplicationBytes bounds all messages of one replication round together: about 30,000
	// changed entries. Exporting or storing them takes a few milliseconds, so the loop's next tick
	// is on time. The partition that crosses the bound is still sent. The rest wait for the next
	// messages.
	maxReplicationBytes = 1 << 20
	// minReplicationBytes is what each member's message may use, however large the others are.
	minReplicationBytes = 64 << 10
)

// replicationState is the loop's scratch memory for replication messages.
type replicationState struct {
	entries  table.Export   // of the current partition
	buffer   table.Prepared // for changes that are stored at once
	exported int            // bytes for all members in this replication round
	at       bucket.Instant // the start of this replication round
	// changes locates, by partition, the changes that this round has exported. A second replica
	// gets the same bytes.
	changes [ring.Partitions]exportedChanges
}

// exportedChanges refers to item k of a replication message.
type exportedChanges struct {
	in *hold.ReplicaBatch
	k  int
}

// sendReplicas exports the entries for a message, and sends it. If not all items fit, Sent is the
// number that did.
func (lp *loop) sendReplicas(to string, m *hold.ReplicaBatch) {
	if m.Entries == nil {
		m.Entries = new(table.Packed)
	}
	now, packed := lp.replication.at, control.PackedIn(m)
	packed.Reset(now)
	capacity := max(maxReplicationBytes-lp.replication.exported, minReplicationBytes)
	for k := range m.List {
		c := &m.List[k]
		if c.IsFull() {
			part := lp.table.Partition(c.Partition())
			export := part.Snapshot
			if !c.KeepDirty {
				export = part.ExportAll
			}
			entries := export(now, false)
			c.Seq = entries.Seq
			packed.Add(entries)
		} else {
			c.Seq = lp.addChanges(m, k)
		}
		if packed.Size() >= capacity {
			m.Sent = k + 1
			break
		}
	}
	lp.replication.exported += packed.Size()
	lp.loopStats.EntriesSent += uint64(packed.Len())
	lp.post(to, m) // if the outbox is full, the message counts as lost
}

// addChanges adds the changes of item k to a message. If the message for another replica has them
// already, it copies them from there, because an export clears the dirty flags.
func (lp *loop) addChanges(m *hold.ReplicaBatch, k int) (seq uint64) {
	p := m.List[k].Partition()
	if x := lp.replication.changes[p]; x.in != nil {
		control.PackedIn(m).AddBytes(control.PackedIn(x.in).Bytes(x.k))
		return x.in.List[x.k].Seq
	}
	lp.replication.changes[p] = exportedChanges{m, k}
	return control.PackedIn(m).AddChanges(lp.table.Partition(p))
}

// handleReplicas stores entries from other holders, and passes the message to the state machine.
// Changes to an existing replica are stored immediately. Everything else is only staged, because
// the state machine decides whether to keep it.
func (lp *loop) handleReplicas(it *control.Delivery, m *hold.ReplicaBatch) {
	pauses := lp.loopStats.Pauses
	lp.tickIfDue()
	if lp.loopStats.Pauses != pauses {
		return // the message is from before a stall
	}
	packed, now := control.PackedIn(m), lp.clock.Now()
	lp.table.ObservePeerClock(packed.At(), now)
	lp.contacts.get(it.From).clock.observe(it.StartID, packed.At(), now)
	for k := range m.List {
		c := &m.List[k]
		var pr *table.Prepared
		if !lp.machine.ExtendsReplica(it.From, it.StartID, c) || !packed.Apply(k, lp.table.Partition(c.Partition()), c.Seq, now) {
			var err error
			pr, err = lp.prepareReplica(it, m, k)
			if err != nil {
				lp.events.refused[it.From] = err
			}
			c.NoCapacity = err != nil
		}
		lp.prepared = append(lp.prepared, pr)
	}
	lp.deliver(hold.Received{From: it.From, StartID: it.StartID, Message: m})
	lp.inbox.RecycleBatch(m)
}

// prepareReplica stages the entries of item k of a message. It returns nil if it has stored them
// instead.
func (lp *loop) prepareReplica(it *control.Delivery, m *hold.ReplicaBatch, k int) (*table.Prepared, error) {
	c, entries := &m.List[k], &lp.replication.entries
	if err := control.PackedIn(m).ReadInto(entries, k); err != nil {
		return nil, err
	}
	if entries.Seq != c.Seq || (c.IsFull() && !entries.Full) {
		return nil, fmt.Errorf("replica of partition %d: %w", c.Partition(), table.ErrBadExport)
	}
	if entries.Full || !lp.machine.ExtendsReplica(it.From, it.StartID, c) {
		pr := new(table.Prepared)
		return pr, lp.prepare(pr, it.From, c.Partition(), entries)
	}
	pr := &lp.replication.buffer
	err := lp.prepare(pr, it.From, c.Partition(), entries)
	lp.table.Partition(c.Partition()).Apply(pr) // after an error this does nothing
	return nil, err
}

// storeReplicas stores the entries that handleReplicas has staged.
func (lp *loop) storeReplicas(m *hold.ReplicaBatch) {
	for k, pr := range lp.prepared {
		switch c := &m.List[k]; {
		case pr == nil || c.Ignored:
		case c.IsFull():
			lp.table.Partition(c.Partition()).Replace(pr)
		default:
			lp.table.Partition(c.Partition()).Apply(pr)
		}
	}
}

// resend marks unacknowledged entries as dirty, so that the next message includes them again.
func (lp *loop) resend(e hold.Unacknowledged) {
	entries := new(table.Export)
	if e.Batch == nil {
		entries = control.EntriesIn(e.Handoff)
	} else if err := control.PackedIn(e.Batch).ReadInto(entries, e.Index); err != nil {
		return
	}
	if entries != nil {
		lp.table.Partition(e.Partition).MarkChangedAgain(entries)
	}
}
