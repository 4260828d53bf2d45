package client

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
)

// A node has one address, and what the client knows about its health:
//
//	state    the node                                     the client asks it
//	up       decides                                      first
//	leaving  says Connection: close, and still decides    if no node is up
//	unable   answers, but cannot decide                   if no node is up or leaving; its failure mode then answers
//	down     does not answer                              if no other node answers, and it may be back (changeState)
//
// While a node is not up, a probe asks it at growing intervals (probe.go). Checks do not wait for
// the probe.
type node struct {
	c    *Client
	addr string // as in Config.Addrs
	head []byte // the beginning of each HTTP request to this node

	hostPort string
	secure   bool // it speaks TLS

	state atomic.Int32 // up, leaving, unable or down; changes only under Client.healthMu
	// probes since the node last decided everything that it was asked; sets their interval
	failures            atomic.Int32
	consecutiveTimeouts atomic.Int32 // short requests in a row that it did not decide in time
	failedAt            atomic.Int64 // when it was last found unable or down
	// how long the client waited for the last request without an answer; 0: it has decided one
	// since
	timedOutAfter atomic.Int64
	// the error for checks that it could not decide; nil: not made since a node changed
	undecidedErr atomic.Pointer[Error]

	spareConn atomic.Pointer[nodeConn] // the connection of the last probe, for the next request; nil: none
	wake      chan struct{}            // a signal ends the pause between two probes

	// Client.healthMu protects these.
	why     error // why it is not up; nil: it is up
	probing bool  // a probe goroutine runs
	// a check that it could not decide but another node could; the probe repeats it; nil: none
	undecidedCheck []byte
	undecidedAt    int64 // when that was
}

const (
	up int32 = iota
	leaving
	unable
	down
)

var (
	errLeaving = errors.New("it is shutting down")
	errUnable  = errors.New("it responds, but cannot decide")
)

func newNode(c *Client, addr string) *node {
	hostPort, secure := strings.CutPrefix(addr, "https://")
	return &node{c: c, addr: addr, hostPort: hostPort, secure: secure, head: newHead(hostPort, c.cfg.Token), wake: make(chan struct{}, 1)}
}

// setState records the state that a request or a probe has shown. If the node is not up, it starts
// a probe.
func (n *node) setState(state int32, why error) {
	c := n.c
	if state >= unable {
		n.failedAt.Store(c.now())
	}
	if state == n.state.Load() && state != down {
		return // the usual case
	}
	c.healthMu.Lock()
	was := n.state.Load()
	n.why = why
	c.changeState(n, state)
	if state != up && !n.probing {
		n.probing = c.goUntilClose(n.probe)
		c.stats.skipped.Add(1)
	}
	c.healthMu.Unlock()
	if state == was {
		return
	}
	log := c.cfg.Log.With("addr", n.addr)
	switch state {
	case up:
		log.Info("stint node recovered")
	case leaving:
		log.Info("stint node is shutting down; using other nodes")
	case unable:
		log.Warn("stint node cannot decide; using other nodes")
	default:
		log.Warn("stint node failed; skipping it until it recovers", "err", why)
	}
}

// markUnable records that another node has decided a check that this one could not decide.
func (n *node) markUnable(probeCheck []byte) {
	n.c.healthMu.Lock()
	n.undecidedCheck, n.undecidedAt = probeCheck, n.c.now()
	n.c.healthMu.Unlock()
	n.setState(unable, errUnable)
}

// wakeProbe ends the pause between two probes.
func (n *node) wakeProbe() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// resetFailures is called when the node has decided all checks of a request.
func (n *node) resetFailures() {
	if n.failures.Load() != 0 {
		n.failures.Store(0)
	}
	if n.consecutiveTimeouts.Load() != 0 {
		n.consecutiveTimeouts.Store(0)
	}
	if n.timedOutAfter.Load() != 0 {
		n.timedOutAfter.Store(0)
	}
}

// bestState returns the best state that a node has.
func (c *Client) bestState() int32 {
	best := down
	for _, n := range c.nodes {
		best = min(best, n.state.Load())
		if best == up {
			break
		}
	}
	return best
}

// changeState sets a node's state. The caller holds c.healthMu.
//
// When the last node that decided fails, the client's knowledge of the others may be seconds old,
// and they may be back. So the client probes them at once. If no node answers at all, calls ask
// them without waiting for the probes. Otherwise calls would fail while a cluster is restarted node
// by node:
//
//  1. Node a restarts. The client finds it down, and probes it every few seconds.
//  2. Node a is back, but the client does not know that yet. Node b stops.
//  3. A call finds b down. It asks a, and a answers.
func (c *Client) changeState(n *node, state int32) {
	before, now := c.bestState(), state
	for _, other := range c.nodes {
		if other != n {
			now = min(now, other.state.Load())
		}
	}
	at := c.now()
	if now == down && before != down {
		c.allDownAt.Store(at)
	}
	n.state.Store(state)
	c.noNodeErr.Store(nil)
	for _, other := range c.nodes {
		other.undecidedErr.Store(nil)
		if now >= unable && now > before && other.state.Load() >= unable && other.failedAt.Load() <= at-int64(c.cfg.Backoff) {
			other.failures.Store(0)
			other.wakeProbe()
		}
	}
	if state == up {
		n.undecidedCheck = nil
		n.wakeProbe() // its probe may end
	}
}

// nodeToRetry returns a node that is down, but may be back: it last failed before all nodes were
// down, and before since.
func (c *Client) nodeToRetry(home int, avoid *node, since int64) *node {
	since = min(since, c.allDownAt.Load())
	for i := range c.nodes {
		if n := c.nodes[(home+i)%len(c.nodes)]; n != avoid && n.state.Load() == down && n.failedAt.Load() < since {
			return n
		}
	}
	return nil
}

// hasCandidateNode reports whether there is a node that may answer.
func (c *Client) hasCandidateNode(now int64) bool {
	return c.bestState() != down || c.nodeToRetry(0, nil, now) != nil
}

// undecidedError returns the error for a check that the node could not decide.
func (n *node) undecidedError() *Error {
	if e := n.undecidedErr.Load(); e != nil {
		return e
	}
	e := n.c.failure(fmt.Errorf("%w: %s", ErrUndecided, n.addr), nil)
	n.undecidedErr.Store(e)
	return e
}
