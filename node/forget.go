package node

import (
	"fmt"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
)

// A member that died counts as missing, because it may be on the other side of a split, and decide
// there. Then on_split applies. It is missing no longer once it is forgotten:
//
//   - An operator says that it will not come back.
//   - Its process has ended for certain, and it is not back after forgetAfter.
//
// A process has ended for certain if its connections were finished in order, and then its machine
// answered that nobody listens there. A cut network can do neither. A firewall that refuses what it
// does not let through breaks connections off, and finishes none.
//
// Behind a proxy, such as the sidecar of a service mesh, no connection is refused: the proxy
// accepts it and hangs up. A proxy does that in a cut network too, but there it finishes the
// member's connections only after a timeout. So hanging up counts if they were finished right after
// the member's last heartbeat.

// forgetAfter is how long a process that has ended may take to start again.
const forgetAfter = time.Minute

const (
	byOperator = "removed by an operator"
	byOther    = "removed by another node"
)

// forgetEnded gives up the members whose process has ended. Others may have lost their connections
// in the middle of a message, and cannot tell. So they are told.
func (lp *loop) forgetEnded() {
	for _, m := range lp.view.Members {
		if c := lp.contacts.get(m.Name); m.State == members.Dead && c.ended == m.StartID && !c.forgotten && lp.lastTick-c.goneAt > forgetAfter {
			lp.forgetEverywhere(m.Name, m.StartID, "its process exited and did not restart")
		}
	}
}

// Forget gives up a dead member for good. Its partitions can be claimed, and it no longer counts as
// missing. This node tells all members. Forget fails if the member is live or unknown.
func (n *Node) Forget(name string) error {
	m, ok := n.cfg.Gossip.View().Get(name)
	switch {
	case !ok:
		return fmt.Errorf("forget %q: unknown member; see /v1/members", name)
	case m.Live() || name == n.cfg.Name:
		return fmt.Errorf("forget %q: it is %s; stop it first", name, m.State)
	}
	n.notices.runInLoop(func(lp *loop) { lp.forgetEverywhere(name, m.StartID, byOperator) })
	return nil
}

// forgetEverywhere gives up a run of a member, and tells all others.
func (lp *loop) forgetEverywhere(name string, start uint64, why string) {
	lp.forget(name, start, why)
	msg := &control.Forget{Name: name, StartID: start}
	lp.contacts.eachLink(func(_ *contact, l *link) { l.post(msg) })
}

// forget gives up this run of a member, unless the member is live or has restarted.
func (lp *loop) forget(name string, start uint64, why string) {
	if m, ok := lp.view.Get(name); name == lp.cfg.Name || (ok && (m.Live() || m.StartID > start)) {
		return
	}
	if c := lp.contacts.get(name); !c.forgotten {
		c.forgotten = true
		lp.log.Info("member removed", "member", name, "because", why)
	}
	if g, ok := lp.cfg.Gossip.(interface{ Forget(name string) bool }); ok {
		g.Forget(name)
	}
	lp.step(hold.Forget{Name: name})
	lp.updateLinks()
}
