package admission

import (
	"slices"
	"sync"
	"time"
)

// This file implements the queues of rules with `delay`.
//
// Requests that wait for the same limit of the same caller share a queue. Only the request at its
// head sends checks, so requests are allowed in FIFO order.

// Each waiting request holds a connection, so their number is bounded per integration and per caller.
const (
	maxWaiting      = 4096
	waitingFraction = 4 // 1/4 of door.Config.Requests may wait, which leaves capacity for the others
	queueFraction   = 8 // 1/8 of those may be in one queue
)

func (g *Gate) maxWaiters() int {
	if g.Requests == nil {
		return maxWaiting
	}
	return min(int(g.Requests.Stats().Most/waitingFraction), maxWaiting)
}

// A WaitResult says how a request's wait ended.
type WaitResult uint8

const (
	NotQueued WaitResult = iota
	WaitAllowed
	WaitDenied
	WaitCanceled // the client disconnected
)

// WaitQueues holds the waiting requests of an integration. The zero value is ready to use.
type WaitQueues struct {
	mu      sync.Mutex
	queues  map[string][]*waiter // keyed by the queue name in policy.Wait; no queue is empty
	waiting int
}

// A waiter is one request in a queue.
type waiter struct {
	queue   string
	arrived time.Time
	atHead  chan struct{} // closed when the request reaches the head of the queue
	amounts []amount      // what the request will spend
}

// An amount is what a request spends from one counter.
type amount struct {
	counter counterID
	n       uint64
}

// join completes the request's forecast and appends it to the queue in which it waits longest. It
// returns nil if the request cannot be allowed in time, if that queue is full, or if maxWaiters
// requests are waiting already.
func (l *WaitQueues) join(f *forecast, arrived time.Time, maxWaiters int) *waiter {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.computeWaits(l.queues)
	if f.turn == nil || !f.inTime(time.Since(arrived)) {
		return nil
	}
	capacity := max(maxWaiters/queueFraction, 1)
	if !f.turn.predictable {
		capacity = min(capacity, f.turn.queue.Places)
	}
	if l.waiting >= maxWaiters || len(l.queues[f.turn.queue.Line]) >= capacity {
		return nil
	}
	p := &waiter{arrived: arrived, amounts: f.amounts()}
	l.insert(p, f.turn.queue.Line)
	l.waiting++
	return p
}

// insert adds a request to a queue in order of arrival. It never displaces the head, whose checks
// may be in flight.
func (l *WaitQueues) insert(p *waiter, name string) {
	if l.queues == nil {
		l.queues = map[string][]*waiter{}
	}
	p.queue, p.atHead = name, make(chan struct{})
	queue := l.queues[name]
	at := len(queue)
	for at > 1 && queue[at-1].arrived.After(p.arrived) {
		at--
	}
	if at == 0 {
		close(p.atHead)
	}
	l.queues[name] = slices.Insert(queue, at, p)
}

func (l *WaitQueues) remove(p *waiter) {
	queue := l.queues[p.queue]
	at := slices.Index(queue, p)
	queue = slices.Delete(queue, at, at+1)
	if len(queue) == 0 {
		delete(l.queues, p.queue)
		return
	}
	l.queues[p.queue] = queue
	if at == 0 {
		close(queue[0].atHead)
	}
}

func (l *WaitQueues) leave(p *waiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting--
	l.remove(p)
}

// move transfers a request to another queue, so that it does not block requests that wait for a
// different limit.
func (l *WaitQueues) move(p *waiter, to string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remove(p)
	l.insert(p, to)
}

func (p *waiter) isHead() bool {
	select {
	case <-p.atHead:
		return true
	default:
		return false
	}
}

// hasWaiters reports whether others wait in one of the request's queues. The request must not
// overtake them.
func (l *WaitQueues) hasWaiters(c *Call) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting == 0 {
		return false
	}
	for _, part := range c.parts {
		for w := range part.plan.Lines {
			if len(l.queues[w.Line]) > 0 {
				return true
			}
		}
	}
	return false
}
