package node

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// noteAsked notes that somebody asks for a decision. Thousands of goroutines call it, so it writes
// only once for each tick.
func (n *Node) noteAsked() {
	if !n.asked.Load() {
		n.asked.Store(true)
	}
}

func (lp *loop) isIdle() bool {
	return (lp.lastAsked == 0 || lp.lastTick-lp.lastAsked > idleAfter) && lp.Phase() == Serving
}

// sayAlive tells all members that this node is there. Each of them answers, so this node also
// learns whether they are.
func (lp *loop) sayAlive(alive *hold.Heartbeat) {
	if lp.cfg.Said != nil {
		alive.OverridesChecksum = lp.cfg.Said()
	}
	ping := &control.Ping{}
	lp.contacts.eachLink(func(c *contact, l *link) {
		if c.goneAt != 0 && lp.lastTick-max(c.goneAt, c.triedAt) < lp.cfg.Timers.AnnounceEvery {
			return // each try to reach a dead member costs a connection
		}
		c.triedAt = lp.lastTick
		if m, _ := lp.view.Get(c.name); m.StartID != l.StartID { // gossip does not list this run yet
			l.post(ping)
		} else {
			l.post(alive)
		}
	})
}

// SaysTheSame reports whether a member has lately said the same sum of what operators have said as
// Config.Said returns.
func (n *Node) SaysTheSame(member string) bool {
	said := n.contacts.get(member).said.Load()
	return said != nil && time.Since(said.at) < idleAfter && said.sum == n.cfg.Said()
}

// A said is what a member has said of its operators.
type said struct {
	sum uint64
	at  time.Time
}
