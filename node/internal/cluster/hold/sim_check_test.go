package hold_test

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A check is a caller's request. It is routed to the holder as in package node, but in a simpler form.
type check struct {
	id                  uint64
	node                *node
	partition, key      int
	startedAt, deadline time.Duration
	epoch               uint64 // the highest epoch heard of; it only rises
	hint                string // the member that is said to hold the partition
	moves               int
	holder              string        // the member that was asked last
	silent              uint64        // epoch of the holder that did not respond
	silentAt            time.Duration // when it did not
	failoverAt          time.Duration // when the successor was first told of the failure; 0: not yet
	successorSilent     bool          // the successor does not respond either, or does nothing
	done                func(verdict)
}

// A verdict is the outcome of a check.
type verdict uint8

const (
	unanswered verdict = iota
	denied
	allowed
)

// An forwardRequest is one attempt to get a check decided at another node.
type forwardRequest struct {
	id             uint64
	check          uint64
	partition, key int
	epoch          uint64
	failed         bool // the holder with this epoch did not respond
	through        bool // the other node is to call the holder, and relay the reply
	to             process
	sent           time.Duration
	done           func(*reply) // nil: it failed
}

type reply struct {
	code        code
	yes         bool
	grantsLease bool
	holder      string
	epoch       uint64
}

type code uint8

const (
	wait code = iota
	decided
	moved
	broken // the relay got no response from the holder
)

const (
	deadline = time.Second
	maxMoves = 3
)

// sendCheck sends a check to a node, as a caller would.
func (w *simulation) sendCheck(n *node, partition, key int, done func(verdict)) {
	w.checks++
	c := &check{id: uint64(w.checks), node: n, partition: partition, key: key, startedAt: w.now, deadline: w.now + w.longerWait(deadline), done: done}
	n.do("", func() { n.try(c) })
}

// traffic sends checks to random nodes, more of them around faults.
func (w *simulation) traffic() {
	if w.quiet {
		return
	}
	if al := w.callable(); len(al) > 0 {
		n := al[w.rng.IntN(len(al))]
		w.sendCheck(n, w.rng.IntN(w.parts), w.rng.IntN(4)/3, func(verdict) {})
	}
	near := false
	for _, t := range w.faults[max(0, len(w.faults)-6):] {
		near = near || w.now-t < 1500*ms
	}
	mean := 60 * ms
	if near {
		mean = 6 * ms
	}
	w.after(time.Duration(w.rng.ExpFloat64()*float64(mean)), w.traffic)
}

// callable returns the nodes that callers may ask.
func (w *simulation) callable() []*node {
	var out []*node
	for _, n := range w.alive() {
		if !n.gone && !n.starting {
			out = append(out, n)
		}
	}
	return out
}

// finishCheck ends a check with a verdict.
func (n *node) finishCheck(c *check, v verdict) {
	w := n.w
	if c.done == nil {
		return
	}
	took := w.now - c.startedAt
	stopped := n.wokeAt > c.startedAt // the node was paused meanwhile
	if !stopped {
		w.longestWait = max(w.longestWait, took)
	}
	switch {
	case v == unanswered && stopped:
		w.failedWhilePaused++
	case v == unanswered:
		w.failures++
		w.failedChecks = append(w.failedChecks, failure{w.now, c.startedAt, n.name, c.partition})
		w.tracef("check %d at %s%d failed", c.id, n.name, n.start)
	case v == allowed:
		w.admitted[c.partition][c.key]++
	}
	if took > 150*ms {
		w.tracef("check %d at %s%d took %v", c.id, n.name, n.start, took)
	}
	done := c.done
	c.done = nil
	done(v)
}

// tickIsFresh reports whether the last tick is recent enough to decide.
func (n *node) tickIsFresh() bool { return n.w.now-n.lastTick <= n.machine.MaxTickAge() }

// try sends a check where its route leads.
func (n *node) try(c *check) {
	if c.done == nil {
		return
	}
	if n.w.now >= c.deadline {
		n.finishCheck(c, unanswered)
		return
	}
	r := n.machine.Route(c.partition)
	holderIsBack := r.Kind == hold.RouteForward && n.repliedAt[process{r.To, n.pipes[r.To]}] > c.silentAt
	if r.Hold.Epoch > c.silent || holderIsBack {
		c.silent = 0
		c.failoverAt = 0
		c.successorSilent = false
	}
	c.epoch = max(c.epoch, r.Hold.Epoch)
	switch {
	case r.Kind == hold.RouteLocal:
		if n.tickIsFresh() {
			n.finishCheck(c, n.take(c.id, c.partition, c.key))
		} else {
			n.later(c)
		}
	case c.hint != "":
		c.holder, c.hint = c.hint, ""
		n.put(c, c.holder, &forwardRequest{})
	case r.Kind == hold.RouteRelay:
		n.put(c, r.To, &forwardRequest{through: true})
	case r.Kind == hold.RouteFailover:
		c.silent, c.holder = r.Hold.Epoch, r.Hold.Holder
		n.failover(c, r.To)
	case r.Kind == hold.RouteForward && c.silent != 0:
		n.failover(c, r.Successor)
	case r.Kind == hold.RouteForward:
		c.holder = r.Hold.Holder
		n.put(c, c.holder, &forwardRequest{})
	default:
		n.later(c)
	}
}

func (n *node) later(c *check) { n.after(n.w.between(5*ms, 10*ms), func() { n.try(c) }) }

// failover tells the successor that the holder did not respond. If the successor is silent too, it
// tells this node's machine.
func (n *node) failover(c *check, to string) {
	if to != "" && to != n.name && !c.successorSilent {
		if c.failoverAt == 0 {
			c.failoverAt = n.w.now
		}
		n.put(c, to, &forwardRequest{failed: true})
		return
	}
	if n.checkFailed(c.partition, c.silent) && c.silent != 0 {
		// The machine has asked the others, and the route still leads to that holder. So the holder
		// is alive: try it again.
		if r := n.machine.Route(c.partition); r.Kind == hold.RouteForward && r.Hold.Epoch >= c.silent {
			c.silent = 0
			c.failoverAt = 0
			c.successorSilent = false
		}
	}
	n.later(c)
}

// A considered entry says when the machine was last told of a holder's failure.
type considered struct {
	epoch uint64
	at    time.Duration
}

// checkFailed tells the machine of a failure. It reports whether the machine was told of the same
// failure a moment ago. Then the machine has had time to ask the others.
func (n *node) checkFailed(partition int, epoch uint64) (reported bool) {
	c := &n.partitions[partition].considered
	reported = c.at > 0 && c.epoch == epoch && n.w.now-c.at < n.w.timers.TrustHolder
	n.step(hold.CheckFailed{Partition: partition, Epoch: epoch})
	*c = considered{epoch, n.w.now}
	return reported
}

// put sends a check to another node, and handles the reply.
func (n *node) put(c *check, to string, a *forwardRequest) {
	w := n.w
	w.lastRequestID++
	a.id, a.check, a.partition, a.key, a.epoch = w.lastRequestID, c.id, c.partition, c.key, c.epoch
	n.send(to, a, func(r *reply) {
		switch {
		case c.done == nil:
		case r == nil || r.code == broken:
			n.noReply(c, a)
		case r.code == decided && r.yes:
			n.finishCheck(c, allowed)
		case r.code == decided:
			n.finishCheck(c, denied)
		case r.code == moved:
			n.moved(c, a, r)
		default:
			// The successor had time for a round, and still nobody decides. Perhaps it reaches the
			// holder only through another member.
			c.successorSilent = c.successorSilent || (a.failed && w.now-c.failoverAt >= n.machine.Timers().RoundTimeout)
			n.later(c)
		}
	})
}

// moved handles the reply "moved": there is another holder, or the successor reaches the holder.
func (n *node) moved(c *check, a *forwardRequest, r *reply) {
	if a.failed && r.epoch == c.silent && c.silent != 0 {
		n.step(hold.RelayFound{Holder: r.holder, Through: a.to.name})
		n.try(c)
		return
	}
	c.moves++
	if c.moves <= maxMoves && r.epoch >= a.epoch && r.holder != n.name && r.epoch != c.silent {
		c.hint, c.epoch = r.holder, max(c.epoch, r.epoch)
		n.try(c)
		return
	}
	n.later(c)
}

// noReply makes the next attempt go another way.
func (n *node) noReply(c *check, a *forwardRequest) {
	switch {
	case a.through:
		if r := n.machine.Route(c.partition); r.Kind == hold.RouteRelay && r.To == a.to.name {
			n.checkFailed(c.partition, r.Hold.Epoch)
		}
		n.later(c)
		return
	case a.failed:
		c.successorSilent = true
	default:
		c.silent = max(a.epoch, 1)
		c.failoverAt = 0
		c.successorSilent = false
		c.silentAt = n.w.now
	}
	n.try(c)
}
