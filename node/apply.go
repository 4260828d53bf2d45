package node

import (
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// apply carries out the state machine's effects, in order. The state machine changes a partition's
// access state before its route. A check that reads a stale route therefore finds the partition
// closed, and goes to the new holder.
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
			lp.setAccess(e.Partition, table.Frozen)
			lp.frozenSince[e.Partition] = lp.watchdog.Now()
		case hold.Thaw:
			lp.setAccess(e.Partition, lp.heldAccess())
			lp.endFreeze(e.Partition)
		case hold.StopHolding:
			lp.stopHolding(e)
		case hold.StoreBatch:
			lp.storeReplicas(e.Batch)
		case hold.BatchAcknowledged:
			last := e.Batch.List[e.Batch.Sent-1]
			lp.moreToReplicate = lp.moreToReplicate || last.IsFull() || e.Batch.Sent < len(e.Batch.List)
		case hold.MergeReturn:
			for _, entries := range lp.prepared {
				lp.table.Partition(e.Partition).Merge(entries)
			}
			lp.receivedFrom(lp.received.From, e.Partition)
			lp.lostCounters.noteReturn(e.Partition, lp.received.StartID)
			lp.loopStats.Merges++
			lp.side.Merged(lp.watchdog.Now())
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

// setAccess opens, freezes or closes a partition without changing its epoch.
func (n *Node) setAccess(p int, g table.AccessState) {
	part := n.table.Partition(p)
	epoch, _ := part.State()
	part.SetState(g, epoch)
}

// holds reports whether this node holds the partition, which is then open or frozen.
func (n *Node) holds(p int) bool {
	_, access := n.table.Partition(p).State()
	return access != table.Closed
}

// heldAccess returns the access state for a partition that this node holds. Partitions stay frozen
// once the final snapshot has begun, because later hits would be lost.
func (lp *loop) heldAccess() table.AccessState {
	if lp.finalSnapshotBegun {
		return table.Frozen
	}
	return table.Open
}

// startHolding makes this node the holder. It sets the generation before it opens the partition, so
// that the first check counts in the right generation.
func (lp *loop) startHolding(e hold.StartHolding) {
	part := lp.table.Partition(e.Partition)
	if e.Handoff != nil {
		for _, entries := range lp.prepared {
			part.Apply(entries)
		}
	}
	isClaim := e.Handoff == nil && e.Reason != hold.ReasonInitial
	if isClaim || (e.Handoff != nil && e.Handoff.ClaimedAgo > 0) {
		lp.expectMerges() // the holder from which it was claimed may return
	}
	lp.rejoin.caughtUp[e.Partition].Store(false)
	if e.Handoff != nil {
		lp.receivedFrom(e.Handoff.SenderHold.Holder, e.Partition)
	}
	part.SetGeneration(e.Generation)
	part.SetSeq(e.Seq)
	if !lp.holds(e.Partition) {
		lp.loopStats.Held++
		lp.loopStats.Opened++
	}
	part.SetState(lp.heldAccess(), e.Hold.Epoch)
	lp.endFreeze(e.Partition)
	lp.loopStats.HeldBecause[e.Reason.String()]++
	switch known := e.Previous.Known(); {
	case e.Reason == hold.ReasonClaimedWithReplica && !known:
		lp.loopStats.Restarted++
	case e.Reason == hold.ReasonClaimedWithoutReplica:
		lp.loopStats.Resets["crash"]++
	}
	lp.noteIfEmptied(e)
	lp.events.claims[claimKey{e.Reason, e.Previous.Holder}]++
}

// stopHolding closes the partition. Its entries stay, as a replica or to be returned to the new holder.
func (lp *loop) stopHolding(e hold.StopHolding) {
	if lp.holds(e.Partition) {
		lp.loopStats.Held--
		lp.loopStats.Released++
	}
	lp.setAccess(e.Partition, table.Closed)
	if e.HandedOver {
		lp.loopStats.HandedOver++
		lp.loopStats.FreezeTime += lp.endFreeze(e.Partition)
	}
	lp.endFreeze(e.Partition)
	if e.NewHold.Holder != lp.cfg.Name { // otherwise there is no new holder: this node is leaving
		lp.events.ended[endKey{e.HandedOver, e.NewHold.Holder}]++
		if !e.HandedOver {
			lp.lostCounters.noteOtherHolder(e.Partition)
		}
	}
}

// endFreeze records the end of a partition's freeze, and returns its duration.
func (lp *loop) endFreeze(p int) time.Duration {
	since := lp.frozenSince[p]
	if since == 0 {
		return 0
	}
	lp.frozenSince[p] = 0
	d := lp.watchdog.Now() - since
	lp.loopStats.LongestFreeze = max(lp.loopStats.LongestFreeze, d)
	return d
}

// resumeAfterPause drops the leases and queued messages from before a stall. They are stale, and
// neither this node nor another member may act on them.
func (lp *loop) resumeAfterPause(e hold.WasPaused) {
	lp.loopStats.Pauses++
	lp.loopStats.PausedFor += e.For
	lp.log.Warn("node stalled", "for", e.For.Round(time.Millisecond),
		"hint", "it confirms its partitions with its peers before it decides again; if this recurs, give it more CPU")
	lp.excuseSilence()
	lp.leases.Drop()
	lp.inbox.Clear()
	lp.server.NodeStalled()
	lp.contacts.eachLink(func(_ *contact, l *peerLink) {
		l.outbox.Clear()
		l.client.NodeStalled()
	})
}
