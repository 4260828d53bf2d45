package server

import (
	"context"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/lifecycle"
)

// Nodes that stop together keep their partitions, because none accepts another's. Each then stays until the requests
// of the others are settled, so that its last snapshot has their costs, and their slots are renewed meanwhile.

const (
	unsettledPollInterval = 250 * time.Millisecond
	// unsettledTimeout is how long a member may take to respond. If it is left behind, it saves its settlements.
	unsettledTimeout = time.Second
	// maxPeerWait outlasts the overtime of a member that has seen this node serve until the end of its drain.
	maxPeerWait = maxLoneOvertime + 5*time.Second
	// maxUnsettledValues bounds the JSON values of a peer.QueryUnsettled and of its response.
	maxUnsettledValues = 16
)

// An unsettledCount is the response to a peer.QueryUnsettled.
type unsettledCount struct {
	Requests int64 `json:"requests"`
}

func (o *overtime) countUnsettled(peer.Member, *struct{}) (unsettledCount, error) {
	return unsettledCount{o.unsettled.Load()}, nil
}

// awaitLeavingPeers waits while other members may still settle requests at this node.
func (o *overtime) awaitLeavingPeers(stop *lifecycle.Shutdown) {
	end := time.Now().Add(maxPeerWait)
	if !o.c.hasDefaultLeaveTimeout {
		end = stop.Deadline().Add(-o.c.handoffTime() / 2)
	}
	left := o.unsettledAtPeers(end)
	if left == 0 {
		return
	}
	o.beginWaiting(stop)
	o.loggedAt = time.Time{}
	checkpoints := o.startCheckpoints(o.saveCounters)
	defer checkpoints.end()
	for ; left > 0 && !o.isInterrupted() && !o.hasSuccessor.Load(); left = o.unsettledAtPeers(end) {
		checkpoints.note(left)
		o.logWait("waiting for the requests of other nodes that stop", "requests", left, "hint", "this node has their counters")
		time.Sleep(unsettledPollInterval)
	}
	if o.c.hasDefaultLeaveTimeout {
		stop.SetDeadline(time.Now().Add(o.c.handoffTime()))
	}
}

// unsettledAtPeers returns how many requests of leaving members may need this node. It is 0 from end on.
func (o *overtime) unsettledAtPeers(end time.Time) (requests int) {
	view := o.node.Gossip().View()
	var leaving []string
	for _, m := range view.Members {
		if m.Name != view.Self && m.Live() && m.Leaving && peer.CountsUnsettled(m.Wire) {
			leaving = append(leaving, m.Name)
		}
	}
	if len(leaving) == 0 || time.Until(end) <= 0 {
		return 0
	}
	if held, _ := o.node.IsHandingOff(); held == 0 {
		return 0
	}
	ctx, cancel := context.WithTimeout(context.Background(), min(unsettledTimeout, time.Until(end)))
	defer cancel()
	counts, _ := peerjson.QueryAll[unsettledCount](ctx, o.node.Query, leaving, peer.QueryUnsettled, struct{}{}, maxUnsettledValues)
	for _, count := range counts {
		requests += int(count.Requests)
	}
	return requests
}
