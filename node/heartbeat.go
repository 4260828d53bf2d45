package node

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
)

// markActive records that a decision was requested. Thousands of goroutines call it, so it writes
// the shared flag only once per tick.
func (n *Node) markActive() {
	if !n.active.Load() {
		n.active.Store(true)
	}
}

func (lp *loop) isIdle() bool {
	return (lp.lastActive == 0 || lp.lastTick-lp.lastActive > idleAfter) && lp.Phase() != Leaving
}

// sendHeartbeats sends the regular heartbeat to the members that this node watches. Each one responds,
// so this node also learns which of them are alive.
func (lp *loop) sendHeartbeats(heartbeat *hold.Heartbeat) {
	lp.completeHeartbeat(heartbeat)
	lp.contacts.eachLink(func(c *contact, l *peerLink) {
		if c.hasWaitingMessages {
			c.hasWaitingMessages = false
			defer l.client.ControlReady(peer.ControlUrgent) // after the heartbeat, so that they share a packet
		}
		if !lp.machine.GetsRegularHeartbeats(c.name) {
			return
		}
		heardAt := lp.side.HeardAt(c.name)
		isBack := heardAt != 0 && lp.lastTick-heardAt < lp.cfg.Timers.AnnounceEvery // though gossip does not know yet
		if c.goneAt != 0 && !isBack && lp.lastTick-max(c.goneAt, c.triedAt) < lp.cfg.Timers.AnnounceEvery {
			return // each attempt to reach a dead member costs a connection
		}
		c.triedAt = lp.lastTick
		lp.postHeartbeat(l, heartbeat)
	})
}

// sendHeartbeat sends a heartbeat that the state machine has addressed to one member.
func (lp *loop) sendHeartbeat(to string, heartbeat *hold.Heartbeat) {
	if l := lp.contacts.get(to).link.Load(); l != nil {
		lp.completeHeartbeat(heartbeat)
		lp.postHeartbeat(l, heartbeat)
	}
}

// completeHeartbeat sets the fields that the state machine does not know.
func (lp *loop) completeHeartbeat(heartbeat *hold.Heartbeat) {
	if lp.cfg.OverridesChecksum != nil {
		heartbeat.OverridesChecksum = lp.cfg.OverridesChecksum()
	}
	if heartbeat.IsSelective {
		heartbeat.SentAt = uint64(lp.clock.Now())
	}
}

// postHeartbeat sends a heartbeat over the direct link, and through the relay if there is one.
func (lp *loop) postHeartbeat(l *peerLink, heartbeat *hold.Heartbeat) {
	m, _ := lp.view.Get(l.Name)
	if m.StartID != l.StartID { // gossip does not list this run yet
		l.post(&control.Ping{})
		return
	}
	plain := heartbeat
	if heartbeat.IsSelective {
		plain = heartbeat.Plain()
	}
	l.post(heartbeat)                  // also over a failed link, to find out when it works again
	lp.postThroughRelay(l.Name, plain) // it says nothing about the direct link
}

// receiveHeartbeat handles a heartbeat that has come over the direct link.
func (lp *loop) receiveHeartbeat(from peer.Member, heartbeat *hold.Heartbeat) {
	c := lp.contacts.get(from.Name)
	c.overrides.Store(&reportedChecksum{heartbeat.OverridesChecksum, time.Now()})
	if heartbeat.SentAt != 0 {
		c.clock.observe(from.StartID, bucket.Instant(heartbeat.SentAt), lp.clock.Now())
	}
	lp.deliver(hold.Received{From: from.Name, StartID: from.StartID, Message: heartbeat})
}

// followPresumptions passes on which members the state machine presumes to be in contact. They count as
// heard, so that the end of their connections is the same evidence as that of a neighbor's.
func (lp *loop) followPresumptions() {
	now := time.Now()
	lp.contacts.eachLink(func(_ *contact, l *peerLink) {
		if isPresumed, _ := lp.machine.Presumption(l.Name, l.StartID); isPresumed {
			l.presumedAt.Store(&now)
			lp.side.Heard(lp.lastTick, l.Name, l.StartID)
		}
	})
}

// HasSameOverrides reports whether a member's recent heartbeat had the same checksum of overrides
// as Config.OverridesChecksum returns. It is also true if no heartbeat is expected of the member: a
// difference then passes from neighbor to neighbor.
func (n *Node) HasSameOverrides(member string) bool {
	c := n.contacts.get(member)
	if reported := c.overrides.Load(); reported != nil && time.Since(reported.at) < idleAfter {
		return reported.sum == n.cfg.OverridesChecksum()
	}
	l := c.link.Load()
	return l != nil && l.wasPresumedWithin(n.cfg.Timers.AnnounceEvery)
}

// A reportedChecksum is the checksum of overrides in a member's heartbeat, and its arrival time.
type reportedChecksum struct {
	sum uint64
	at  time.Time
}
