package node

import (
	"fmt"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/ring"
)

// The lines of a hold.Copies: exported here, and stored at the replica.

const (
	// copiesSize bounds the messages of one BackupDue together, in bytes: about 30,000 changed
	// lines. Exporting or storing them takes a few milliseconds, so the loop's next tick is in
	// time. The partition that goes beyond the bound is still sent. The others go with the next
	// messages.
	copiesSize = 1 << 20
	// leastCopiesSize is what the message to each member may have, however much the others have.
	leastCopiesSize = 64 << 10
)

// copies has the memory in which the loop prepares the lines of a hold.Copies.
type copies struct {
	lines    table.Export   // of the present partition
	buffer   table.Prepared // for changes that are stored at once
	exported int            // bytes for all members since the last BackupDue
	at       bucket.Instant // of the last BackupDue
	// changes has, by partition, which changes the last BackupDue has exported. If there are two
	// replicas, the other one gets the same.
	changes [ring.Partitions]exportedChanges
}

// exportedChanges are the changes k of a message.
type exportedChanges struct {
	in *hold.ReplicaBatch
	k  int
}

// sendCopies exports the lines of a message, and sends it. If not all of them fit, Sent says how
// many did.
func (lp *loop) sendCopies(to string, m *hold.ReplicaBatch) {
	if m.Entries == nil {
		m.Entries = new(table.Packed)
	}
	now, packed := lp.copies.at, control.PackedIn(m)
	packed.Reset(now)
	room := max(copiesSize-lp.copies.exported, leastCopiesSize)
	for k := range m.List {
		c := &m.List[k]
		if c.IsFull() {
			part := lp.table.Partition(c.Partition())
			export := part.Snapshot
			if !c.KeepDirty {
				export = part.ExportAll
			}
			lines := export(now, false)
			c.Seq = lines.Seq
			packed.Add(lines)
		} else {
			c.Seq = lp.addChanges(m, k)
		}
		if packed.Size() >= room {
			m.Sent = k + 1
			break
		}
	}
	lp.copies.exported += packed.Size()
	lp.figures.LinesSent += uint64(packed.Len())
	lp.post(to, m) // if the outbox is full, the message counts as lost
}

// addChanges adds the changes k to a message. If the message for another replica has them already,
// it copies them: an export takes the marks away.
func (lp *loop) addChanges(m *hold.ReplicaBatch, k int) (seq uint64) {
	p := m.List[k].Partition()
	if x := lp.copies.changes[p]; x.in != nil {
		control.PackedIn(m).AddBytes(control.PackedIn(x.in).Bytes(x.k))
		return x.in.List[x.k].Seq
	}
	lp.copies.changes[p] = exportedChanges{m, k}
	return control.PackedIn(m).AddChanges(lp.table.Partition(p))
}

// handleCopies stores lines of other holders, and tells the machine. It stores changes of a copy
// that this node has at once. All others it only prepares, because the machine decides what becomes
// of them.
func (lp *loop) handleCopies(it *control.Delivery, m *hold.ReplicaBatch) {
	pauses := lp.figures.Pauses
	lp.tickIfDue()
	if lp.figures.Pauses != pauses {
		return // the message waited during a pause
	}
	packed, now := control.PackedIn(m), lp.clock.Now()
	for k := range m.List {
		c := &m.List[k]
		var pr *table.Prepared
		if !lp.machine.ExtendsReplica(it.From, it.StartID, c) || !packed.Apply(k, lp.table.Partition(c.Partition()), c.Seq, now) {
			var err error
			pr, err = lp.prepareCopy(it, m, k)
			if err != nil {
				lp.events.refused[it.From] = err
			}
			c.NoCapacity = err != nil
		}
		lp.prepared = append(lp.prepared, pr)
	}
	lp.deliver(it, true)
	lp.inbox.RecycleBatch(m)
}

// prepareCopy returns the lines k of a message prepared, or nil if it has stored them.
func (lp *loop) prepareCopy(it *control.Delivery, m *hold.ReplicaBatch, k int) (*table.Prepared, error) {
	c, lines := &m.List[k], &lp.copies.lines
	if err := control.PackedIn(m).ReadInto(lines, k); err != nil {
		return nil, err
	}
	if lines.Seq != c.Seq || (c.IsFull() && !lines.Full) {
		return nil, fmt.Errorf("replica of partition %d: %w", c.Partition(), table.ErrBadExport)
	}
	if lines.Full || !lp.machine.ExtendsReplica(it.From, it.StartID, c) {
		pr := new(table.Prepared)
		return pr, lp.prepare(pr, it.From, c.Partition(), lines)
	}
	pr := &lp.copies.buffer
	err := lp.prepare(pr, it.From, c.Partition(), lines)
	lp.table.Partition(c.Partition()).Apply(pr) // after an error this does nothing
	return nil, err
}

// storeCopies stores the lines that handleCopies has only prepared.
func (lp *loop) storeCopies(m *hold.ReplicaBatch) {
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

// resend marks lines that may be lost as changed. So the next message has them again.
func (lp *loop) resend(e hold.Unacknowledged) {
	lines := new(table.Export)
	if e.Batch == nil {
		lines = control.EntriesIn(e.Handoff)
	} else if err := control.PackedIn(e.Batch).ReadInto(lines, e.Index); err != nil {
		return
	}
	if lines != nil {
		lp.table.Partition(e.Partition).MarkChangedAgain(lines)
	}
}
