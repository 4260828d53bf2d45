package admission

import (
	"slices"
	"sync"
	"time"
)

// This file has the queues of rules with `delay`.
//
// Who waits for the same limit of the same caller stands in one line. Only the first in it asks, so
// requests pass in the order in which they came. A new request joins the end of the line, and does
// not ask before those in front of it.

// These bound the requests that wait at a door, and those of one caller among them, because each
// holds a connection.
const (
	maxWaiting  = 4096
	waitingPart = 4 // one in so many of door.Config.Requests may wait, so that others find room
	linePart    = 8 // and one in so many of these may be of one caller
)

func (g *Gate) mayWait() int {
	if g.Requests == nil {
		return maxWaiting
	}
	return min(int(g.Requests.Stats().Most/waitingPart), maxWaiting)
}

// Waited says how a request got on that had to wait.
type Waited uint8

const (
	NotAtAll Waited = iota
	ThenPassed
	ThenDenied
	ThenLeft // the client has gone
)

// Lines are the requests that wait at a door. The zero value is ready to use.
type Lines struct {
	mu      sync.Mutex
	of      map[string][]*place // by policy.Wait.Line; never empty
	waiting int
}

// A place is one request in a line.
type place struct {
	line    string
	came    time.Time
	first   chan struct{} // closed when nobody is in front
	amounts []amount      // what the request will spend
}

// An amount is what a request spends from one counter.
type amount struct {
	counter counterID
	n       uint64
}

// join works out the request's forecast and puts it at the end of the line in which it waits
// longest. It returns nil if the request cannot pass in time, or if there is no room among the most
// that may wait at the door.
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

// insert puts a request into a line by the time at which it came, but behind the first, which may
// be asking.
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

// move takes a request to another line, so that it does not hold up those who wait for something else.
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

// busy reports whether others wait in one of the request's lines. It must then not ask before them.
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
