package node

import (
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// apply does what the machine has decided, in order. The machine puts gates before routes. So a
// check that reads an old route finds a closed gate, and goes to the new holder.
func (lp *loop) apply(effects []hold.Effect) {
	for _, e := range effects {
		switch e := e.(type) {
		case *hold.Send:
			lp.sendMessage(e)
		case hold.RouteChanged:
			lp.updateRoute(e.Partition)
		case hold.StartHolding:
			lp.startHolding(e)
		case hold.Freeze:
			lp.setGate(e.Partition, table.Frozen)
			lp.frozenSince[e.Partition] = lp.pulse.now()
		case hold.Thaw:
			lp.setGate(e.Partition, lp.openGate())
			lp.endFreeze(e.Partition)
		case hold.StopHolding:
			lp.stopHolding(e)
		case hold.StoreBatch:
			lp.storeCopies(e.Batch)
		case hold.BatchAcknowledged:
			last := e.Batch.List[e.Batch.Sent-1]
			lp.fullCopyAcked = lp.fullCopyAcked || last.IsFull() || e.Batch.Sent < len(e.Batch.List)
		case hold.MergeReturn:
			for _, lines := range lp.prepared {
				lp.table.Partition(e.Partition).Merge(lines)
			}
			lp.figures.Merges++
			lp.healing.lastMerge = lp.pulse.now()
			lp.events.merges++
		case hold.ClearEntries:
			lp.table.Partition(e.Partition).Clear()
		case hold.Unacknowledged:
			lp.resend(e)
		case hold.WasPaused:
			lp.resumeAfterPause(e)
		}
	}
}

// setGate opens, freezes or closes a partition, and keeps its epoch.
func (n *Node) setGate(p int, g table.AccessState) {
	part := n.table.Partition(p)
	epoch, _ := part.State()
	part.SetState(g, epoch)
}

// isOpen reports whether this node holds the partition: its gate is open or frozen.
func (n *Node) isOpen(p int) bool {
	_, gate := n.table.Partition(p).State()
	return gate != table.Closed
}

// openGate returns the gate of a partition that this node may decide in. It is no longer open when
// the last snapshot is written: hits that come after that would be forgotten.
func (lp *loop) openGate() table.AccessState {
	if lp.savesLast {
		return table.Frozen
	}
	return table.Open
}

// startHolding makes this node the holder. It sets the history before it opens the gate, so that
// the first check counts in the right one.
func (lp *loop) startHolding(e hold.StartHolding) {
	part := lp.table.Partition(e.Partition)
	if e.Handoff != nil {
		for _, lines := range lp.prepared {
			part.Apply(lines)
		}
	}
	part.SetGeneration(e.Generation)
	part.SetSeq(e.Seq)
	if !lp.isOpen(e.Partition) {
		lp.figures.Held++
		lp.figures.Opened++
	}
	part.SetState(lp.openGate(), e.Hold.Epoch)
	lp.endFreeze(e.Partition)
	lp.figures.HeldBecause[e.Reason.String()]++
	switch known := e.Previous.Known(); {
	case e.Reason == hold.ReasonClaimedWithReplica && !known:
		lp.figures.Restarted++
	case e.Reason == hold.ReasonClaimedWithoutReplica:
		lp.figures.Resets["crash"]++
	}
	lp.events.claims[claimKey{e.Reason, e.Previous.Holder}]++
}

// stopHolding closes the partition. Its lines stay, as a copy or to be returned to the new holder.
func (lp *loop) stopHolding(e hold.StopHolding) {
	if lp.isOpen(e.Partition) {
		lp.figures.Held--
		lp.figures.Released++
	}
	lp.setGate(e.Partition, table.Closed)
	if e.HandedOver {
		lp.figures.HandedOver++
		lp.figures.FreezeTime += lp.endFreeze(e.Partition)
	}
	lp.endFreeze(e.Partition)
	if e.NewHold.Holder != lp.cfg.Name { // else nobody has it: this node says goodbye
		lp.events.ended[endKey{e.HandedOver, e.NewHold.Holder}]++
	}
}

// endFreeze notes that checks wait no longer, and returns how long they did.
func (lp *loop) endFreeze(p int) time.Duration {
	since := lp.frozenSince[p]
	if since == 0 {
		return 0
	}
	lp.frozenSince[p] = 0
	d := lp.pulse.now() - since
	lp.figures.LongestFreeze = max(lp.figures.LongestFreeze, d)
	return d
}

// resumeAfterPause drops everything that waited during the pause: loans and messages. It is old,
// and neither this node nor another member may act on it.
func (lp *loop) resumeAfterPause(e hold.WasPaused) {
	lp.figures.Pauses++
	lp.figures.PausedFor += e.For
	lp.log.Warn("node stalled", "for", e.For.Round(time.Millisecond),
		"hint", "it confirms its partitions with its peers before it decides again; if this recurs, give it more CPU or raise --patience on all nodes")
	lp.leases.Drop()
	lp.inbox.Clear()
	lp.server.NodeStalled()
	lp.contacts.eachLink(func(_ *contact, l *link) {
		l.outbox.Clear()
		l.pipe.NodeStalled()
	})
}
