package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// maxUnablePause caps the probe interval while some nodes respond but none can decide.
const maxUnablePause = time.Second

// maxRepeatFor is how long the probes repeat a check that the node could not decide.
const maxRepeatFor = time.Minute

// maxDoublings is the number of doublings after which any backoff has reached its maximum.
const maxDoublings = 20

// probe probes the node with exponential backoff until it is up.
func (n *node) probe() {
	c := n.c
	defer func() {
		if n.isRetired.Load() {
			n.spareConn.Swap(nil).close()
		}
	}()
	for {
		// A successful probe does not reset failures, so the backoff also grows for a node that
		// passes probes but fails real checks.
		wait := c.cfg.backoff(int(n.failures.Add(1)) - 1)
		if c.bestState() == unable {
			wait = min(wait, maxUnablePause)
		}
		if !n.pause(wait) || n.stopIfUp() {
			return
		}
		state, why := n.sendProbe()
		if c.ctx.Err() != nil {
			return
		}
		if !errors.Is(why, errMoved) {
			n.setState(state, why)
		}
		if n.stopIfUp() {
			return
		}
	}
}

// pause waits between two probes. It returns false if the client is closed meanwhile.
func (n *node) pause(wait time.Duration) bool {
	c := n.c
	t := time.NewTimer(wait)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			return true
		case <-c.ctx.Done():
			return false
		case <-n.wake:
			// Backoff passes between a failure and the next probe. Otherwise two nodes that pass
			// probes but fail real checks would wake each other's probes with every call.
			left := c.cfg.Backoff - time.Duration(c.now()-n.failedAt.Load())
			if left <= 0 || n.state.Load() == up {
				return true
			}
			t.Reset(left)
		}
	}
}

// stopIfUp reports whether the node is up or retired. If so, the probe must end.
func (n *node) stopIfUp() bool {
	n.c.healthMu.Lock()
	defer n.c.healthMu.Unlock()
	n.probing = n.state.Load() != up && !n.isRetired.Load()
	if !n.probing {
		select {
		case <-n.wake: // do not leave the signal for the next probe goroutine
		default:
		}
	}
	return !n.probing
}

// backoff returns how long to skip a node after its latest failure. fails is the number of failures
// before that.
func (cfg *Config) backoff(fails int) time.Duration {
	d := cfg.MaxBackoff
	if fails < maxDoublings {
		d = min(cfg.Backoff<<fails, cfg.MaxBackoff)
	}
	return d/2 + rand.N(d/2+1)
}

// probeKeys belong to several partitions, because a node may reach the holders of only some.
var probeKeys = func() (keys [8][]byte) {
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "stint-client-probe-%d", i)
	}
	return keys
}()

// probeLimits are the limits of a probe. Only their text is sent.
var probeLimits = []transport.Limit{{Text: "1/1s"}}

// sendProbe sends peeks to the node. It returns the observed state, and the reason if that is not up.
func (n *node) sendProbe() (state int32, why error) {
	c := n.c
	now, patience := c.now(), c.cfg.Attempt
	if callerTimeout := time.Duration(n.timedOutAfter.Load()); callerTimeout > 0 {
		patience = min(patience, callerTimeout) // the node must respond within the callers' timeout
	}
	until := c.startedAt.Add(time.Duration(now) + patience)
	ln, err := c.dial(n, until)
	if err != nil {
		return down, err
	}
	defer func() { ln.close() }()
	q := newCall()
	for _, key := range probeKeys {
		q.addCheck(c, key, probeLimits, 0, 0, false, jobOf{})
	}
	probeCheck := n.checkToRepeat()
	if probeCheck != nil {
		q.items = append(q.items, item{from: len(q.buf), to: len(q.buf) + len(probeCheck)})
		q.buf = append(q.buf, probeCheck...)
	}
	q.decisions = make([]Decision, len(q.items))
	l := stream{c: c, inFlight: []*call{q}}    // only for writeRequest
	stop := context.AfterFunc(c.ctx, ln.close) // Close does not wait for a node that hangs
	r, err := ln.exchange(l.writeRequest(n, patience), maxResponseSize(l.inFlight), until, now)
	open := stop()
	switch {
	case err != nil:
		return down, err
	// the policy of the repeated check may have been removed
	case r.status == http.StatusBadRequest && probeCheck != nil:
		n.markUnable(nil)
		return unable, errUnable
	case !r.hasDecisions():
		return down, statusError(r.status)
	}
	if _, err := readResponse(r.body, l.inFlight); err != nil {
		return down, err
	}
	if r.keepAlive && open {
		// Keep the connection for the next caller, whose deadline may be too short for a dial.
		ln.used, ln.usedAt = true, c.now()
		ln = n.spareConn.Swap(ln)
	}
	for i := range q.decisions {
		if q.decisions[i].Via == transport.ViaUnavailable {
			return unable, errUnable
		}
	}
	if !r.keepAlive {
		return leaving, errLeaving
	}
	return up, nil
}

// checkToRepeat returns the check that the node could not decide, or nil. After maxRepeatFor it
// drops the check, because by then perhaps no node can decide it.
func (n *node) checkToRepeat() []byte {
	n.c.healthMu.Lock()
	defer n.c.healthMu.Unlock()
	if n.c.now()-n.undecidedAt > int64(maxRepeatFor) {
		n.undecidedCheck = nil
	}
	return n.undecidedCheck
}

// hasDecisions reports whether the response body holds decisions. A 503 does if the node could
// decide no check and fails closed.
func (r *reply) hasDecisions() bool {
	return r.status == http.StatusOK || (r.status == http.StatusServiceUnavailable && r.msgpack)
}
