package node

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
)

// measureEvery is how often a live member that responds to nothing else gets a query, to find out
// whether it is merely too far away for the timeouts.
const measureEvery = 2 * time.Second

// maxMeasured bounds the members that get such a query at one time. Each query opens a connection.
const maxMeasured = 6

// extraConnections is how many connections a node opens to all members together, beyond one stream
// for each. Every member's budget for the peer port covers them.
const extraConnections = 64

// RoundTrip returns the network round-trip time to a member, or 0 if it is not known.
func (n *Node) RoundTrip(m members.Member) time.Duration {
	if l := n.contacts.find(peer.Member{Name: m.Name, StartID: m.StartID}); l != nil && m.Live() {
		return l.client.RoundTrip()
	}
	return 0
}

// followRoundTrips adapts the timers to the farthest member, and the number of streams to the size
// of the cluster.
func (lp *loop) followRoundTrips() {
	streams := 1 + extraConnections/max(lp.view.CountLive()-1, 1)
	var longest time.Duration
	var farthest *peerLink
	lp.contacts.eachLink(func(c *contact, l *peerLink) {
		l.client.LimitStreams(streams)
		if rtt := l.client.TypicalRoundTrip(); c.goneAt == 0 && rtt > longest {
			longest, farthest = rtt, l
		}
	})
	// A member that is no neighbor is seldom measured. One slow response must not extend the timers until its
	// next turn.
	if t := &lp.cfg.Timers; t.ForRoundTrip(longest) != *t && time.Since(farthest.client.LastHeard()) > t.AnnounceEvery {
		lp.machine.Doubt(farthest.Name)
	}
	if lp.timeoutFactor() == 1 { // otherwise the measurements include the time that members wait for a CPU
		lp.machine.SetRoundTrip(longest)
	}
	lp.roundTimeout.Store(int64(lp.machine.Timers().RoundTimeout))
}

// measureSilentMembers measures the round trip to members that are live in gossip but silent on the
// peer port.
func (lp *loop) measureSilentMembers() {
	if !lp.due(&lp.measuredAt, measureEvery) {
		return
	}
	var silent []*peerLink
	lp.contacts.eachLink(func(c *contact, l *peerLink) {
		if c.goneAt == 0 && time.Since(lp.lastResponse(c)) >= measureEvery {
			silent = append(silent, l)
		}
	})
	rand.Shuffle(len(silent), func(i, j int) { silent[i], silent[j] = silent[j], silent[i] })
	for _, l := range silent[:min(len(silent), maxMeasured)] {
		lp.clientUsers.Go(func() {
			// reachability.go and split.go report a silent member.
			_ = l.client.MeasureRoundTrip(context.Background())
		})
	}
}
