package node

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/sys/condtimer"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
	"github.com/stint-limiter/stint/ring"
)

// This file finds the faults of the network and the cluster that only the loop can see.

const (
	// tooFarAfter is how long the round trip must be too long before the node warns.
	tooFarAfter = 2 * time.Second
	// noHolderAfter is how long partitions must lack a holder before the node warns, in
	// Timers.AnnounceEvery.
	noHolderAfter = 3
	// rejectedAfter is how long a seed must reject a serving node before it warns. That outlasts one attempt to join.
	rejectedAfter = 7 * time.Second
)

// warningTimers measures how long the conditions of warnings have lasted.
type warningTimers struct {
	tooFar, noHolder, missing, rejected condtimer.Timer
}

// Warnings returns those that apply now. It does not wait for the loop.
func (n *Node) Warnings() []health.Finding {
	if list := n.warnings.Load(); list != nil {
		return *list
	}
	return nil
}

func (lp *loop) updateWarnings() {
	var list []health.Finding
	raise := func(cause *health.Cause, text string) {
		if text != "" {
			list = append(list, cause.Holds(text))
		}
	}
	shortOfCPU := lp.cpuWarning()
	raise(health.ShortOfCPU, shortOfCPU)
	// A member that is short of CPU responds late, also to the measurements of the network.
	isNetworkMeasured := shortOfCPU == "" && lp.timeoutFactor() == 1
	tooFar := lp.roundTripWarning(isNetworkMeasured)
	raise(health.RoundTrip, tooFar)
	if isNetworkMeasured {
		raise(health.UDP, lp.udpWarning())
	}
	raise(health.NoHolder, lp.noHolderWarning(tooFar != ""))
	raise(health.MissingMembers, lp.missingWarning())
	raise(health.Link, lp.side.LinkWarning())
	raise(health.OtherCluster, lp.otherClusterWarning())
	raise(health.LostCounters, lp.lostCountersWarning())
	raise(health.PublicHashKey, lp.publicHashKeyWarning())
	if lp.cfg.UnreadFiles != nil {
		raise(health.UnreadFiles, lp.cfg.UnreadFiles(lp.hasLeft))
	}
	lp.warnings.Store(&list)
	lp.updateLostMembers()
}

// hasLeft reports whether a former member of a cluster was in this node's, and is not missed there. A starting
// node cannot tell yet.
func (lp *loop) hasLeft(name string, cluster uint64) bool {
	if lp.Phase() == Starting {
		return true
	}
	return cluster == lp.view.Cluster && !slices.Contains(lp.side.Count().Missing, name)
}

func (lp *loop) missingWarning() string {
	text := lp.side.MissingWarning()
	if lp.warningTimers.missing.Observe(lp.lastTick, text != "") < reportFaultAfter/2 || lp.Phase() != Serving {
		return ""
	}
	return text
}

func (lp *loop) otherClusterWarning() string {
	rejection := lp.side.RejectionWarning()
	if lp.warningTimers.rejected.Observe(lp.lastTick, rejection != "") < rejectedAfter || lp.view.OtherCluster != "" {
		return lp.view.OtherCluster
	}
	return rejection
}

func (lp *loop) roundTripWarning(isMeasured bool) string {
	var farthest string
	var rtt time.Duration
	lp.contacts.eachLink(func(c *contact, l *peerLink) {
		if d := l.client.RoundTrip(); c.goneAt == 0 && d > rtt {
			farthest, rtt = c.name, d
		}
	})
	covered := lp.cfg.Timers.MaxRoundTrip()
	// The margin keeps the warning from flapping when the network is right at the limit.
	tooFar := isMeasured && rtt > covered+covered/8
	if lp.warningTimers.tooFar.Observe(lp.lastTick, tooFar) < tooFarAfter {
		return ""
	}
	return fmt.Sprintf("The round trip to %s takes %d ms, but --patience covers only %d ms. Checks may time out, "+
		"and a failover may be slow or exceed a limit. "+
		"Set --patience %d on all nodes, or run one cluster per region.",
		farthest, rtt.Milliseconds(), covered.Milliseconds(), patienceFor(rtt))
}

// patienceFor returns the lowest whole --patience that covers a round-trip time. The measurement
// includes a millisecond or two for the nodes themselves.
func patienceFor(rtt time.Duration) int {
	return int(math.Ceil(float64(rtt-2*time.Millisecond) / float64(hold.Patience(1).MaxRoundTrip())))
}

func (lp *loop) udpWarning() string {
	var blocked []string
	for _, m := range lp.view.Members {
		linkFailed := lp.side.HasFailedLinkTo(m.Name) // that has its own warning
		if m.NoUDP && m.Live() && !linkFailed {
			blocked = append(blocked, m.Name+" at "+m.Addr)
		}
	}
	if len(blocked) == 0 {
		return ""
	}
	self, _ := lp.view.Get(lp.cfg.Name)
	return fmt.Sprintf("Gossip reaches %s over TCP, but not over UDP. Limits are not affected, "+
		"but changes of membership take longer to spread. "+
		"Open the gossip port for UDP in both directions, there and on this node (%s).", textlist.Names(blocked), self.Addr)
}

func (lp *loop) noHolderWarning(tooFar bool) string {
	unheld := 0
	// A deaf node does not know what the others hold. It is not ready, and says why. One that abstains
	// leaves them to the majority.
	if lp.Phase() == Serving && !lp.machine.Deaf() && !lp.side.Abstains() {
		unheld = lp.machine.Unheld()
	}
	if lp.warningTimers.noHolder.Observe(lp.lastTick, unheld > 0) < noHolderAfter*lp.cfg.Timers.AnnounceEvery {
		return ""
	}
	remedy := "The members do not respond to each other in time: check their CPU and the firewall for the peer port."
	if tooFar {
		remedy = "The members are too far apart: raise --patience on all nodes."
	}
	return fmt.Sprintf("%d of %d partitions have no holder. Their keys are not counted, so failure_mode allows or denies all their checks. %s",
		unheld, ring.Partitions, remedy)
}
