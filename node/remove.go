package node

import (
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/roster"
)

// A dead member counts as missing, because it may be deciding on the other side of a network
// partition, so on_split applies. It stops counting as missing once it is removed:
//
//   - An operator declares that it will not return.
//   - The majority gives its seat to a new member, or has missed it for long (package roster).
//   - Its process has certainly exited, and has not restarted within roster.RestartWithin.
//
// A process has certainly exited if it closed its connections in order, and its host then refused a
// new one. A network partition can do neither. A firewall that rejects traffic resets connections,
// and does not close them in order.
//
// Behind a proxy, such as the sidecar of a service mesh, no connection is refused: the proxy
// accepts it and hangs up. A proxy does that in a network partition too, but there it closes the
// member's connections only after a timeout. So a hang-up counts if they were closed right after
// the member's last heartbeat.

const (
	byOperator = "removed by an operator"
	byOther    = "removed by another node"
)

// maxRefusalAge is how long a refused connection shows that a process has not restarted, in
// Timers.AnnounceEvery. After that its host may be behind a network partition.
const maxRefusalAge = 5

// removeDeadMembers removes the dead members that the roster no longer counts.
func (lp *loop) removeDeadMembers() {
	for _, m := range lp.view.Members {
		c := lp.contacts.get(m.Name)
		if lp.lastTick-c.refusedAt > maxRefusalAge*lp.cfg.Timers.AnnounceEvery {
			c.exitedRun = 0
		}
		switch {
		case m.State != members.Dead || c.removed || lp.responds(m.Name):
		case lp.roster.Expects(m.Name):
		case c.exitedRun == m.StartID: // others may have lost their connections in mid-message, and cannot tell
			lp.removeEverywhere(m.Name, m.StartID, "its process exited and did not restart")
		case lp.roster.HasQuorum():
			lp.removeMember(m.Name, m.StartID, "it is not in the majority's roster")
		}
	}
}

// Forget removes a dead member from the whole cluster. Its partitions can be claimed, and it no
// longer counts as missing. Forget fails if the member is live or unknown.
func (n *Node) Forget(name string) error {
	_, _, err := n.Remove(name)
	return err
}

// Remove is Forget. It also returns how many of the whole cluster's members this node reached until
// then.
func (n *Node) Remove(name string) (visible, whole int, err error) {
	type result struct {
		side roster.Count
		err  error
	}
	done := make(chan result, 1)
	n.callInLoop(forever, func(lp *loop) {
		lp.updateView() // gossip may have declared it dead since the loop last counted
		lp.updateRoster()
		lp.updateSplit()
		side := lp.side
		done <- result{side, lp.removeForOperator(name)}
	})
	select {
	case r := <-done:
		if r.side.IsWhole() {
			return max(r.side.Whole, 1), max(r.side.Whole, 1), r.err
		}
		return r.side.Ours, r.side.Whole, r.err
	default:
		return 0, 0, fmt.Errorf("forget %q: this node has stopped", name)
	}
}

func (lp *loop) removeForOperator(name string) error {
	r := &lp.roster
	m, isListed := lp.view.Get(name)
	wasMember := r.HasSeat(name) || slices.Contains(r.formerPeers, name) || lp.hasDied(name)
	switch {
	case r.IsNamesake(name, r.members): // the earlier node is meant, and removeMember spares a live one
	case !isListed && wasMember:
		m.StartID = unknownRun
	case !isListed:
		return fmt.Errorf("forget %q: unknown member; see /v1/members", name)
	case m.Live() || name == lp.cfg.Name:
		return fmt.Errorf("forget %q: it is %s; stop it first", name, m.State)
	}
	r.Remove(name, r.members)
	lp.removeEverywhere(name, m.StartID, byOperator)
	return nil
}

// removeEverywhere removes a run of a member, and notifies all other members.
func (lp *loop) removeEverywhere(name string, start uint64, why string) {
	lp.removeMember(name, start, why)
	msg := &control.Forget{Name: name, StartID: start}
	lp.contacts.eachLink(func(_ *contact, l *peerLink) { l.post(msg) })
}

// removeMember removes this run of a member, unless the member is live or has restarted.
func (lp *loop) removeMember(name string, start uint64, why string) {
	if m, ok := lp.view.Get(name); name == lp.cfg.Name || (ok && (m.Live() || m.StartID > start)) {
		return
	}
	if c := lp.contacts.get(name); !c.removed {
		c.removed = true
		lp.log.Info("member removed", "member", name, "because", why)
	}
	if g, ok := lp.cfg.Gossip.(interface{ Forget(name string) bool }); ok {
		g.Forget(name)
	}
	lp.step(hold.Forget{Name: name})
	lp.updateLinks()
}
