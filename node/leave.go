package node

import (
	"context"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// Leave returns all loans, hands over all partitions, and says goodbye to the members. If the
// context ends first, partitions that are left are lost, except for their copies. Leave says
// goodbye even then, for which it may take another 200 ms.
//
// The node still answers checks after Leave. Call Close then.
func (n *Node) Leave(ctx context.Context) error {
	n.closeLeases(ctx)
	n.notices.runInLoop((*loop).beginLeaving)
	handing, cancel := n.handingTime(ctx)
	defer cancel()
	select {
	case <-n.allReleased:
	case <-n.stopped:
	case <-handing.Done():
		n.log.Warn("leaving before handoff is complete", "holds", n.Stats().Held,
			"hint", "the remaining partitions survive only in their replicas")
	}
	if n.saver != nil {
		n.saveLast(ctx)
	}
	// Others claim the partitions as soon as they hear the goodbye. Two would decide if this node
	// still held them.
	n.inLoop(forever, func(lp *loop) { lp.step(hold.Quit{}) })
	goodbye := time.Second
	if d, ok := ctx.Deadline(); ok {
		goodbye = max(time.Until(d), 200*time.Millisecond)
	}
	return n.cfg.Gossip.Leave(goodbye)
}

// handingTime keeps a quarter of the time for the last snapshot. The snapshot matters most if not
// everything could be handed over.
func (n *Node) handingTime(ctx context.Context) (context.Context, context.CancelFunc) {
	d, ok := ctx.Deadline()
	if n.saver == nil || !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, d.Add(-time.Until(d)/4))
}

// saveLast saves the last snapshot. No partition opens any more, though a handoff may still be refused.
func (n *Node) saveLast(ctx context.Context) {
	n.inLoop(forever, func(lp *loop) { lp.savesLast = true })
	n.saver.SaveFinal(ctx)
}
