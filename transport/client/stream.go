package client

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/stint-limiter/stint/transport"
)

// A stream has a queue of calls, one connection, and at most one request in flight. Its goroutine
// loops: wait for a call, batch the queued calls into a request, send it (failing over to other
// nodes if needed), and complete the calls.
type stream struct {
	c             *Client
	preferredNode atomic.Pointer[node] // the node to use while it is up
	isDefault     bool                 // if not, it gets only calls whose keys its preferred node holds

	onLate func() // noteLateness, bound once so that a request does not allocate

	mu             sync.Mutex // protects the following fields
	cond           sync.Cond  // the goroutine waits here while idle
	idle           bool       // the goroutine waits for a call
	closed         bool
	queue          []*call   // FIFO
	checks         int       // in queue and in inFlight; at most Config.MaxQueue
	inFlightChecks int       // the size of inFlight when it was dequeued
	nodeConn       *nodeConn // set only by the goroutine, or by prefer while that is idle; Close may close it

	lastNode atomic.Pointer[node] // the node of the current or last request

	// What the responses from preferredNode have shown; see route.go.
	nodeName     atomic.Pointer[string] // nil if unknown
	hasResponded atomic.Bool            // since the streams were last identified

	// Only the goroutine uses these. All but request describe the request in flight.
	inFlight    []*call // calls that are not complete yet
	startedAt   int64   // when they were taken from the queue
	avoid       *node   // a node that just failed them but is still up, or nil
	hasMetStale bool    // a reused connection has failed them, so they get new ones
	undecidedBy []*node // nodes that responded but could not decide them
	// replacesUndecided means that no node can have seen them since the last of those.
	replacesUndecided bool
	// suspects are the nodes in undecidedBy that had enough time. They are marked unable if another
	// node decides one of the checks.
	suspects []*node
	request  []byte // reused encoding buffer

	asks           []ask // their calls return to inFlight when that is empty
	sendsPlainKeys bool  // the request is the repeat of an ask

	// The goroutine has assigned autoIDs automatic IDs in the second autoIDSecond of client time.
	autoIDSecond int64
	autoIDs      int
}

// maxKeptRequest is the largest request buffer that a stream reuses.
const maxKeptRequest = 256 << 10

func newStream(c *Client, preferred *node) *stream {
	l := &stream{c: c}
	l.preferredNode.Store(preferred)
	l.cond.L = &l.mu
	l.onLate = l.noteLateness
	return l
}

func (l *stream) preferred() *node { return l.preferredNode.Load() }

// push appends a call to the queue. After an error the caller still owns the call.
func (l *stream) push(k *call) error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return ErrClosed
	}
	if l.checks+len(k.items) > l.c.cfg.MaxQueue {
		l.mu.Unlock()
		return ErrQueueFull
	}
	l.queue = append(l.queue, k)
	l.checks += len(k.items)
	idle := l.idle
	l.idle = false
	l.mu.Unlock()
	if idle {
		l.cond.Signal()
	}
	return nil
}

// run is the stream's goroutine.
func (l *stream) run() {
	for l.takeRequest() {
		l.sendUntilComplete()
		// Yield to the callers that were just woken. Most will send another check, which can then
		// join the next batch.
		runtime.Gosched()
	}
	l.mu.Lock()
	l.inFlight = append(l.inFlight, l.queue...)
	l.queue = nil
	l.mu.Unlock()
	l.failAll(l.c.failure(ErrClosed, nil))
	l.closeConn()
}

// takeRequest waits for a call, and then moves as many calls from the queue to inFlight as fit into
// one request. It returns false if the client is closed.
func (l *stream) takeRequest() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checks -= l.inFlightChecks
	l.inFlightChecks = 0
	for len(l.queue) == 0 && !l.closed {
		l.idle = true
		l.cond.Wait()
	}
	l.idle = false
	if l.closed {
		return false
	}
	n := 0
	checks := 0
	size := 0
	for _, k := range l.queue {
		checks += len(k.items)
		size += k.maxSize()
		if n > 0 && (checks > transport.MaxChecks || size > maxBatchBytes) {
			break
		}
		n++
		l.inFlightChecks = checks
	}
	l.inFlight = append(l.inFlight[:0], l.queue[:n]...)
	rest := copy(l.queue, l.queue[n:])
	clear(l.queue[rest:])
	l.queue = l.queue[:rest]
	return true
}

// sendUntilComplete completes the calls that were taken from the queue.
func (l *stream) sendUntilComplete() {
	l.startedAt = l.c.now()
	lookups := 0 // that it may wait for: one of each name
	if r := l.c.resolver; r != nil {
		r.start()
		lookups = len(r.names)
	}
	l.assignAutoIDs(l.startedAt)
	l.avoid = nil
	l.hasMetStale, l.replacesUndecided = false, false
	l.undecidedBy = l.undecidedBy[:0]
	l.suspects = l.suspects[:0]
	l.tryNodes(lookups)
	for len(l.asks) > 0 {
		l.repeatAsked()
		l.tryNodes(lookups)
	}
	if cap(l.request) > maxKeptRequest {
		l.request = nil
	}
}

// tryNodes tries one node after another until no call is in flight. It terminates because each
// iteration removes calls, rules out a node, or marks calls as retried.
func (l *stream) tryNodes(lookups int) {
	for {
		l.dropExpired()
		if len(l.inFlight) == 0 {
			break
		}
		if l.c.ctx.Err() != nil {
			l.failAll(l.c.failure(ErrClosed, nil))
			break
		}
		n := l.pickNode()
		if n == nil && lookups > 0 && len(l.undecidedBy) == 0 && l.c.awaitAddresses(l.latestDeadline()) {
			lookups--
			continue
		}
		if n == nil {
			l.failAll(l.c.noNode())
			break
		}
		l.sendTo(n)
	}
}

// pickNode returns the node in the best state, or nil if none is usable. Ties go to preferredNode
// or the next one after it. l.avoid is a last resort. Checks that one node could not decide go only
// to nodes that may be able to decide.
func (l *stream) pickNode() *node {
	c, worst := l.c, unable
	if len(l.undecidedBy) > 0 {
		worst = leaving
	}
	isUntried := func(n *node) bool { return n != l.avoid && !slices.Contains(l.undecidedBy, n) }
	if n := l.preferred(); n.state.Load() == up && isUntried(n) {
		return n
	}
	for state := up; state <= worst; state++ {
		for n := range c.nodesFrom(l.preferred()) {
			if n.state.Load() <= state && isUntried(n) {
				return n
			}
		}
	}
	if n := l.avoid; n != nil && n.state.Load() <= worst && !slices.Contains(l.undecidedBy, n) {
		return n
	}
	if len(l.undecidedBy) > 0 {
		return nil
	}
	return c.nodeToRetry(l.preferred(), l.avoid, l.startedAt)
}

func (l *stream) latestDeadline() (latest int64) {
	for _, k := range l.inFlight {
		latest = max(latest, k.deadline)
	}
	return latest
}

// dropExpired drops the calls that were abandoned or whose deadline has passed.
func (l *stream) dropExpired() {
	now := l.c.now()
	l.keepIf(func(k *call) bool { return k.deadline > now && !k.isAbandoned() })
}

// keepIf drops the calls for which f returns false. They must be complete, or their callers must
// have stopped waiting.
func (l *stream) keepIf(f func(*call) bool) {
	rest := l.inFlight[:0]
	for _, k := range l.inFlight {
		if f(k) {
			rest = append(rest, k)
		}
	}
	clear(l.inFlight[len(rest):])
	l.inFlight = rest
}

// failAll completes all calls in flight with an error.
func (l *stream) failAll(err error) {
	l.keepIf(func(k *call) bool {
		k.complete(nil, err)
		return false
	})
}

// setConn sets the stream's connection. If the client is closed, it closes the connection and
// returns false.
func (l *stream) setConn(ln *nodeConn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.nodeConn = ln
	if l.closed {
		ln.close()
	}
	return !l.closed
}

// closeConn closes the connection, if there is one.
func (l *stream) closeConn() {
	l.mu.Lock()
	ln := l.nodeConn
	l.nodeConn = nil
	l.mu.Unlock()
	ln.close()
}

// close stops the stream's goroutine. Closing the connection interrupts an exchange in progress.
func (l *stream) close() {
	l.mu.Lock()
	l.closed = true
	l.nodeConn.close()
	l.mu.Unlock()
	l.cond.Signal()
}
