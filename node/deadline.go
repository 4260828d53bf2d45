package node

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/transport"
)

const (
	// recoveryTimeouts is the time to recover from a stall, in Timers.CheckTimeout. The node confirms
	// its partitions, or finds their new holders, and works off the requests that have piled up.
	recoveryTimeouts = 10
	// maxStuckTime is how long a check that does run waits for a loop that does not. Then the loop is
	// stuck, and it is not the process that stalls.
	maxStuckTime = 5 * time.Second
	// failoverTimeouts is how long a failover takes, in Timers.CheckTimeout and rounded up.
	failoverTimeouts = 3
	// minDefaultTimeout is what is left of transport.DefaultTimeout when a busy node begins to decide.
	minDefaultTimeout = transport.DefaultTimeout * 3 / 4
	// retrySpacing is the time between the attempts of all waiting requests together, while nodes are short of CPU.
	// One request waits at most maxRetryPause.
	retrySpacing  = 500 * time.Microsecond
	maxRetryPause = 400 * time.Millisecond
)

// A deadline is the time at which failure_mode decides the rest of a request. It is that of the
// request, unless this node stalls. Otherwise a flood that starves the CPU would switch limits off.
// Every integration gets this through Node.Check, so none needs to know of stalls.
//
//   - The time of each stall is added.
//   - A request that meets a stall, or the recovery from one, gets the recovery time in one piece. Its
//     own timeout may be too short for that, or may have passed before the request reached Check. And
//     a starved node achieves little between two stalls.
//   - While members are short of CPU, a failover takes longer. A request with the default timeout or more gets that
//     time too. One with less has a caller that would not wait.
//
// The cause may be elsewhere all the same. So no request waits for more than transport.MaxTimeout
// of the time in which this node runs, unless its own timeout is longer.
type deadline struct {
	at time.Time
	// stalled is the total of the node's stalls that at accounts for.
	stalled time.Duration
	// isExtended says that at is later than the request's deadline.
	isExtended bool
	// isRecovering says that the node was recovering at some time since began.
	isRecovering bool

	requested      time.Time      // the request's deadline
	began          bucket.Instant // when the node began to decide the request
	stalledAtFirst time.Duration  // the total of the node's stalls at that time
	stuck          time.Duration  // how long the request has polled while the tick was stale
}

// newDeadline returns the deadline of a request that the node began to decide at now. It reads no clock.
func (n *Node) newDeadline(now bucket.Instant, r *transport.Request) deadline {
	d := deadline{at: r.Deadline, requested: r.Deadline, began: now, stalledAtFirst: n.watchdog.StallsAt(now).Total}
	n.extend(&d, now)
	return d
}

// extend moves the deadline for the stalls until now.
func (n *Node) extend(d *deadline, now bucket.Instant) {
	stalls := n.watchdog.StallsAt(now)
	d.stalled = stalls.Total
	if d.stuck >= maxStuckTime {
		return
	}
	lost := max(stalls.Total-d.stalledAtFirst, 0)
	extra := lost
	longer := n.checkTimeout() - n.cfg.Timers.CheckTimeout
	if longer > 0 && n.clock.At(d.requested).Sub(d.began) > minDefaultTimeout {
		extra += min(failoverTimeouts*longer, transport.MaxTimeout)
	}
	recovery := min(recoveryTimeouts*n.cfg.Timers.CheckTimeout, transport.MaxTimeout)
	d.isRecovering = stalls.StaleUntil != 0 && d.began.Sub(stalls.StaleUntil) < recovery
	if d.isRecovering {
		recovered := max(d.began, stalls.StaleUntil).Add(recovery)
		latest := d.began.Add(lost + transport.MaxTimeout)
		extra = max(extra, min(recovered, latest).Sub(n.clock.At(d.requested)))
	}
	d.at, d.isExtended = d.requested.Add(extra), extra > 0
}

// hasPassed reports whether the time is up. It extends the deadline first, unless it is still ahead.
func (n *Node) hasPassed(d *deadline) bool {
	if time.Now().Before(d.at) {
		return false
	}
	n.extend(d, n.watchdog.Instant())
	return !time.Now().Before(d.at)
}

// isLate reports whether this node or a member has been short of CPU during a request.
func (n *Node) isLate(d *deadline) bool { return d.isRecovering || n.timeoutFactor() > 1 }

// pause waits before the next attempt. While nodes are short of CPU, the waiting requests share a budget of attempts.
// Otherwise a thousand of them would use all the CPU that the node needs to recover.
func (n *Node) pause(d *deadline) {
	wait := retryPause
	retrying := n.retrying.Add(1)
	if n.isLate(d) {
		wait = min(max(wait, time.Duration(retrying)*retrySpacing), maxRetryPause)
	}
	time.Sleep(min(wait, max(time.Until(d.at), 0)))
	n.retrying.Add(-1)
	if n.watchdog.SinceTick() > n.watchdog.MaxAge() {
		d.stuck += wait
	}
}

// awaitUndos waits for the rollbacks of the jobs that the request begins again.
func (n *Node) awaitUndos(r *transport.Request) {
	setDefaultDeadline(r)
	d := n.newDeadline(n.watchdog.Instant(), r)
	for {
		until := d.at
		n.ends.AwaitUndos(r.Checks, until)
		if time.Now().Before(until) || n.hasPassed(&d) {
			return
		}
		n.pause(&d)
	}
}

// stalledBy returns the total of the node's stalls at a time.
func (n *Node) stalledBy(now time.Time) time.Duration {
	return n.watchdog.StallsAt(n.clock.At(now)).Total
}

// backlogTime is how long after a stall the node may still read what has arrived during it.
const backlogTime = 500 * time.Millisecond

// RecentStall returns the length of a stall that may have delayed the requests which the node reads now, or 0.
func (n *Node) RecentStall() time.Duration {
	return n.watchdog.RecentStall(n.clock.At(time.Now()), backlogTime)
}

// MayHaveFailedOver reports whether the node has stalled since a time, so that other members may have claimed its partitions.
func (n *Node) MayHaveFailedOver(since time.Time) bool {
	return n.watchdog.StallsAt(n.clock.At(time.Now())).StaleUntil >= n.clock.At(since) && !n.hasNoPeers()
}

// hasNoPeers reports whether the node serves, and knows no member that could claim its partitions.
func (n *Node) hasNoPeers() bool {
	if n.Phase() != Serving {
		return false
	}
	for _, m := range n.cfg.Gossip.View().Members {
		if m.Name != n.cfg.Name && m.State != members.Left && m.State != members.Forgotten {
			return false
		}
	}
	isLinked := false // a member may respond although gossip does not list it
	n.contacts.eachLink(func(*contact, *peerLink) { isLinked = true })
	return !isLinked
}
