package admission

import (
	"slices"
	"sync"
	"time"
)

// This file implements the queues of rules with `delay`.
//
// Requests that wait for the same limit of the same caller share a queue. Only the request at its head sends checks, so requests are allowed in FIFO order.

// Each waiting request holds a connection, so their number is bounded per integration and per caller.
const (
	maxWaiting  = 4096
	waitingPart = 4 // 1/4 of door.Config.Requests may wait, which leaves capacity for the others
	linePart    = 8 // 1/8 of those may be in one queue
)

func (g *Gate) mayWait() int {
	if g.Requests == nil {
		return maxWaiting
	}
	return min(int(g.Requests.Stats().Most/waitingPart), maxWaiting)
}

// A WaitResult says how a request's wait ended.
type Waited uint8

const (
	NotAtAll Waited = iota
	ThenPassed
	ThenDenied
	ThenLeft // the client disconnected
)

// WaitQueues holds the waiting requests of an integration. The zero value is ready to use.
type Lines struct {
	mu      sync.Mutex
	of      map[string][]*place // keyed by the queue name in policy.Wait; no queue is empty
	waiting int
}

// A waiter is one request in a queue.
type place struct {
	line    string
	came    time.Time
	first   chan struct{} // closed when the request reaches the head of the queue
	amounts []amount      // what the request will spend
}

// An amount is what a request spends from one counter.
type amount struct {
	counter counterID
	n       uint64
}

// join completes the request's forecast and appends it to the queue in which it waits longest. It returns nil if the request cannot be allowed in time, if that queue is full, or if maxWaiters requests are waiting already.
func (l *Lines) join(f *forecast, came time.Time, most int) *place {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.behind(l.of)
	if f.turn == nil || !f.inTime(time.Since(came)) {
		return nil
	}
	room := max(most/linePart, 1)
	if !f.turn.predictable {
		room = min(room, f.turn.queue.Places)
	}
	if l.waiting >= most || len(l.of[f.turn.queue.Line]) >= room {
		return nil
	}
	p := &place{came: came, amounts: f.amounts()}
	l.insert(p, f.turn.queue.Line)
	l.waiting++
	return p
}

// insert adds a request to a queue in order of arrival. It never displaces the head, whose checks may be in flight.
func (l *Lines) insert(p *place, name string) {
	if l.of == nil {
		l.of = map[string][]*place{}
	}
	p.line, p.first = name, make(chan struct{})
	line := l.of[name]
	at := len(line)
	for at > 1 && line[at-1].came.After(p.came) {
		at--
	}
	if at == 0 {
		close(p.first)
	}
	l.of[name] = slices.Insert(line, at, p)
}

func (l *Lines) remove(p *place) {
	line := l.of[p.line]
	at := slices.Index(line, p)
	line = slices.Delete(line, at, at+1)
	if len(line) == 0 {
		delete(l.of, p.line)
		return
	}
	l.of[p.line] = line
	if at == 0 {
		close(line[0].first)
	}
}

func (l *Lines) leave(p *place) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting--
	l.remove(p)
}

// move transfers a request to another queue, so that it does not block requests that wait for a different limit.
func (l *Lines) move(p *place, to string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remove(p)
	l.insert(p, to)
}

func (p *place) isFirst() bool {
	select {
	case <-p.first:
		return true
	default:
		return false
	}
}

// hasWaiters reports whether others wait in one of the request's queues. The request must not overtake them.
func (l *Lines) busy(c *Call) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting == 0 {
		return false
	}
	for _, part := range c.parts {
		for w := range part.plan.Lines {
			if len(l.of[w.Line]) > 0 {
				return true
			}
		}
	}
	return false
}
