package client

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/stint-limiter/stint/transport"
)

// A stream has a queue of calls, one connection, and at most one request in flight. Its goroutine
// repeats:
//
//	wait for a call ──▶ put the queued calls into one request ──▶ send it, to other nodes if needed ──▶ answer the calls
type stream struct {
	c             *Client
	preferredNode int // index of the node that the lane asks while it is up

	mu             sync.Mutex // protects the following fields
	cond           sync.Cond  // the goroutine waits here while idle
	idle           bool       // the goroutine waits for a call
	closed         bool
	queue          []*call   // in the order in which they were pushed
	checks         int       // in queue and in inFlight; at most Config.MaxQueue
	inFlightChecks int       // in inFlight as it was taken from the queue
	nodeConn       *nodeConn // only the goroutine sets it, but Close may close the connection

	lastNode atomic.Pointer[node] // the node that has the request in flight, or had the last one

	// Only the goroutine uses these. The first five are about the request in flight.
	inFlight    []*call // calls without an answer
	startedAt   int64   // when they were taken from the queue
	avoid       *node   // the node that has just failed them, though it is still up; nil: none
	undecidedBy []*node // nodes that answered, but could not decide them
	// the nodes among these that had enough time; if another node decides one of the checks, they
	// are unable
	suspects []*node
	request  []byte // memory for the bytes of a request
}

// maxKeptRequest is the most memory that a lane keeps for its next request.
const maxKeptRequest = 256 << 10

func newStream(c *Client, home int) *stream {
	l := &stream{c: c, preferredNode: home}
	l.cond.L = &l.mu
	return l
}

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

// run is the lane's goroutine.
func (l *stream) run() {
	for l.takeRequest() {
		l.sendUntilComplete()
		// Let the callers that have just been answered run first. Most of them ask again, and so
		// get into the next request.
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
		size += len(k.buf)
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

// sendUntilComplete sends the calls in flight to one node after another, until all are answered.
//
// It always ends, because each pass answers calls, rules out a node, or marks calls as retried.
func (l *stream) sendUntilComplete() {
	l.startedAt = l.c.now()
	l.avoid = nil
	l.undecidedBy = l.undecidedBy[:0]
	l.suspects = l.suspects[:0]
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
		if n == nil {
			l.failAll(l.c.noNode())
			break
		}
		l.lastNode.Store(n)
		l.sendTo(n)
	}
	if cap(l.request) > maxKeptRequest {
		l.request = nil
	}
}

// pickNode returns the node to ask, or nil if there is none. It takes the node in the best state.
// Among equals that is homeNode or the next one in the list. It takes l.avoid only if there is no
// other. Checks that a node could not decide go only to nodes that may be able to.
func (l *stream) pickNode() *node {
	c, worst := l.c, unable
	if len(l.undecidedBy) > 0 {
		worst = leaving
	}
	for state := up; state <= worst; state++ {
		for i := range c.nodes {
			if n := c.nodes[(l.preferredNode+i)%len(c.nodes)]; n != l.avoid && n.state.Load() <= state && !slices.Contains(l.undecidedBy, n) {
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
	return c.nodeToRetry(l.preferredNode, l.avoid, l.startedAt)
}

// dropExpired drops the calls whose caller has left or whose deadline is over.
func (l *stream) dropExpired() {
	now := l.c.now()
	l.keepIf(func(k *call) bool { return k.deadline > now && !k.isAbandoned() })
}

// keepIf drops the calls for which f returns false. They must be answered already, or their callers
// must have stopped waiting.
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

// failAll answers all calls in flight with an error.
func (l *stream) failAll(err error) {
	l.keepIf(func(k *call) bool {
		k.complete(nil, err)
		return false
	})
}

// setConn gives the lane a connection. If the client is closed, it closes the connection and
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

// close ends the lane's goroutine. Closing the connection ends the exchange that it may be waiting for.
func (l *stream) close() {
	l.mu.Lock()
	l.closed = true
	l.nodeConn.close()
	l.mu.Unlock()
	l.cond.Signal()
}
