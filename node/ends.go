package node

import (
	"context"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// A check that ends a job releases its slots and refunds its hits. If no holder decides it in time,
// its caller is gone, and the job would hold them until they expire. So the node keeps such ends in
// a backlog, and delivers them in the background.

const (
	// endRetryPause is the time between two attempts to deliver the backlog.
	endRetryPause = 100 * time.Millisecond
	// endDrainTime is how long a leaving node waits for its backlog.
	endDrainTime = time.Second
)

// keepEnd keeps the end of a job that may have to be sent again: it is undecided, or its holder may
// crash before it has replicated it.
func (n *Node) keepEnd(now bucket.Instant, c *transport.Check, d *transport.Decision) {
	switch {
	case d.Via == transport.ViaUnavailable:
		n.ends.Keep(time.Now(), c)
		d.KeepsEnds = true
	case (c.Op == bucket.Settle || c.Op == bucket.Once && c.Hits < 0) && d.Holder != n.cfg.Name && d.Holder != "":
		n.contacts.get(d.Holder).recentEnds.Add(now, c)
	}
}

// resendRecentEnds sends the latest ends of the members that are missing or have restarted
// again.
func (lp *loop) resendRecentEnds() {
	for _, name := range lp.side.Count().Missing {
		lp.contacts.get(name).recentEnds.MoveTo(lp.ends, lp.clock.Now())
	}
	lp.contacts.eachLink(func(c *contact, l *peerLink) {
		if c.endsRun != 0 && c.endsRun != l.StartID {
			c.recentEnds.MoveTo(lp.ends, lp.clock.Now())
		}
		c.endsRun = l.StartID
	})
}

// deliverEnds delivers the backlog until the node stops.
func (n *Node) deliverEnds() {
	for {
		select {
		case <-n.stop:
			return
		case <-n.ends.Ready():
		}
		for !n.deliverSomeEnds() {
			select {
			case <-n.stop:
				return
			case <-time.After(endRetryPause):
			}
		}
	}
}

// deliverSomeEnds makes one attempt with the oldest ends. It reports whether all were decided.
func (n *Node) deliverSomeEnds() bool {
	r := transport.Request{Checks: n.ends.Next(time.Now()), Deadline: time.Now().Add(10 * n.cfg.Timers.CheckTimeout)}
	if len(r.Checks) > 0 {
		w := n.workspaces.Get().(*workspace)
		n.decide(&r, w, nil)
		n.workspaces.Put(w)
	}
	return n.ends.Finish(r.Decisions)
}

// drainEnds gives the backlog of a leaving node a last chance.
func (n *Node) drainEnds(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, endDrainTime)
	defer cancel()
	for n.ends.Stats().Waiting > 0 {
		select {
		case <-ctx.Done():
			n.log.Warn("leaving with undelivered settlements", "count", n.ends.Stats().Waiting,
				"hint", "until this node returns with its --data, "+lostEndsHint)
			return
		case <-time.After(retryPause):
		}
	}
}

// UndeliveredSettlements empties the backlog after Close. It drops the refunds, which are not safe to repeat much later.
func (n *Node) UndeliveredSettlements() (settlements []transport.Check) {
	for checks := n.ends.Next(time.Now()); len(checks) > 0; checks = n.ends.Next(time.Now()) {
		settlements = append(settlements, checks...)
	}
	return slices.DeleteFunc(settlements, func(c transport.Check) bool { return c.Op != bucket.Settle })
}

const lostEndsHint = "their concurrency slots stay taken until they expire, and their reserved hits stay spent"

// reportEnds warns of ends that the backlog has dropped.
func (lp *loop) reportEnds() {
	const message = "settlements could not be delivered"
	if dropped := lp.ends.Stats().Dropped; dropped > lp.droppedEndsLogged && lp.mayWarn(message, time.Minute) {
		lp.log.Warn(message, "count", dropped-lp.droppedEndsLogged, "hint", lostEndsHint)
		lp.droppedEndsLogged = dropped
	}
}
