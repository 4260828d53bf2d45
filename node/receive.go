package node

import (
	"errors"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
)

var errStalled = errors.New("this node's event loop is stalled")

// ReceiveControl accepts a packet of control messages from another member, and does not block.
//
// If the loop is stalled, it refuses the packet, because an accepted packet tells the sender that
// this node is alive and will respond.
func (n *Node) ReceiveControl(from peer.Member, packet []byte) error {
	if !n.watchdog.IsFresh(n.watchdog.Instant()) {
		n.receiveStaleControl(from, packet)
		return errStalled
	}
	err := n.inbox.Deliver(from, packet)
	if err != nil {
		n.controlFailed(from, err)
	}
	return err
}

// receiveStaleControl takes the messages that survive a pause from a packet that this node refuses.
func (n *Node) receiveStaleControl(from peer.Member, packet []byte) {
	_ = n.inbox.DeliverStale(from, packet) // ReceiveControl reports the error of a later packet
}

// handleControl passes all received control messages to the state machine, one at a time.
func (lp *loop) handleControl() {
	pauses := lp.loopStats.Pauses
	items := lp.inbox.Take()
	for i := range items {
		it := &items[i]
		// If the state machine has detected a stall, the remaining messages are stale. The holders will replicate again.
		if lp.loopStats.Pauses != pauses && !hold.SurvivesPause(it.Message) {
			continue
		}
		if i == 0 || it.From != items[i-1].From || it.StartID != items[i-1].StartID {
			lp.recordHeard(peer.Member{Name: it.From, StartID: it.StartID})
			lp.machine.PacketArrived(it.From, lp.watchdog.Now())
			lp.reachability.packetArrived = true
		}
		lp.handleDelivery(it)
	}
	lp.continueReplication()
}

// recordHeard records that a member is alive, regardless of gossip.
func (lp *loop) recordHeard(m peer.Member) {
	lp.meetMember()
	c := lp.contacts.get(m.Name)
	lp.side.Heard(lp.lastTick, m.Name, m.StartID)
	if c.goneAt != 0 {
		c.goneAt = lp.lastTick
		if c.link.Load() == nil {
			lp.updateLinks()
		}
	}
	// Gossip may not have reported the member's restart yet. It is most likely at the same address.
	if l := c.link.Load(); l != nil && l.StartID < m.StartID {
		if err := lp.contacts.connect(m, l.addr); err != nil {
			lp.log.Error("cannot create connection to restarted peer", "member", m.Name, "error", err)
		}
	}
}

// recordUnreachable records that no process listens at the address of this run of a member.
func (lp *loop) recordUnreachable(m peer.Member) {
	lp.side.Refused(lp.lastTick, m.Name, m.StartID)
	lp.step(hold.Unreachable{Name: m.Name, StartID: m.StartID})
}

func (lp *loop) handleDelivery(it *control.Delivery) {
	switch m := it.Message.(type) {
	case *control.Ping:
	case *hold.Heartbeat:
		lp.receiveHeartbeat(peer.Member{Name: it.From, StartID: it.StartID}, m)
	case *control.Forget:
		lp.side.RemovedElsewhere(m.Name, m.StartID)
		lp.applySide()
	case *control.Roster:
		lp.side.ReceiveRoster(it.From, it.StartID, &m.Message)
	case *control.Wake:
		lp.table.Sleepers.Wake(m.Waiter)
	case *control.Seek:
		lp.answerSeek(it.From, m)
	case *control.Seen:
		lp.recordSeen(it.From, m)
	case *control.CatchUp:
		lp.post(it.From, lp.replyToCatchUp(it.StartID, m))
	case *control.CatchUpReply:
		lp.recordCatchUpReply(it.From, m)
		lp.recordMergeReply(it.From, m)
	case *hold.ReplicaBatch:
		lp.handleReplicas(it, m)
	case *control.Relayed:
		lp.handleRelayed(peer.Member{Name: it.From, StartID: it.StartID}, m)
	default:
		lp.stageAndDeliver(hold.Received{From: it.From, StartID: it.StartID, Message: m})
	}
}

// stageAndDeliver passes a message to the state machine, and sets its EntriesFit. The entries are
// staged first, because that may fail. Nothing may fail once the state machine has decided to store
// them.
func (lp *loop) stageAndDeliver(r hold.Received) {
	if entries := control.EntriesIn(r.Message); entries != nil {
		if m, isReturn := r.Message.(*hold.Return); isReturn {
			entries.Age = lp.contacts.get(r.From).clock.transit(r.StartID, bucket.Instant(m.SentAt), lp.clock.Now())
		}
		pr := new(table.Prepared)
		err := lp.prepare(pr, r.From, r.Message.Partition(), entries)
		r.EntriesFit = err == nil
		if err != nil {
			lp.events.refused[r.From] = err
		}
		lp.prepared = append(lp.prepared, pr)
	}
	lp.deliver(r)
}

// deliver passes a message to the state machine. Its effects may store the entries in lp.prepared.
// The rest are discarded.
func (lp *loop) deliver(r hold.Received) {
	lp.received = r
	lp.step(&lp.received)
	for _, entries := range lp.prepared {
		entries.Discard()
	}
	clear(lp.prepared)
	lp.prepared = lp.prepared[:0]
}

// post puts a message into the member's outbox. It returns false if the outbox is full.
func (l *peerLink) post(m hold.Message) bool {
	if !l.outbox.Put(m) {
		return false
	}
	l.client.ControlReady(control.StreamOf(m))
	return true
}

// post sends a message to a member. It returns false if that is not possible now.
func (n *Node) post(to string, m hold.Message) bool {
	l := n.contacts.get(to).link.Load()
	return l != nil && l.post(m)
}
