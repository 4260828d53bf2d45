package gate

import (
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file lets requests wait for their place, under rules with `delay`.
//
// Who waits for the same limit of the same caller stands in one line. Only the first in it asks, so requests pass in the order in which they came. A new request
// joins the end of the line, and does not ask before those in front of it.

// These bound the requests that wait at a door, and those of one caller among them, because each holds a connection.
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
	line  string
	first chan struct{} // closed when nobody is in front
}

// join puts a request at the end of a line, if fewer than most requests wait at the door. It returns nil if there is no room.
func (l *Lines) join(to policy.Wait, most int) *place {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting >= most || len(l.of[to.Line]) >= min(to.Places, max(most/linePart, 1)) {
		return nil
	}
	if l.of == nil {
		l.of = map[string][]*place{}
	}
	p := &place{to.Line, make(chan struct{})}
	if len(l.of[to.Line]) == 0 {
		close(p.first)
	}
	l.of[to.Line] = append(l.of[to.Line], p)
	l.waiting++
	return p
}

func (l *Lines) leave(p *place) {
	if p == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting--
	line := l.of[p.line]
	at := slices.Index(line, p)
	if line = slices.Delete(line, at, at+1); len(line) == 0 {
		delete(l.of, p.line)
		return
	}
	l.of[p.line] = line
	if at == 0 {
		close(line[0].first)
	}
}

func (p *place) isFirst() bool {
	select {
	case <-p.first:
		return true
	default:
		return false
	}
}

// busy returns a line that a request must join before it asks, because others wait in it.
func (l *Lines) busy(c *Call) (line policy.Wait, found bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, part := range c.parts {
		for w := range part.plan.Lines {
			if len(l.of[w.Line]) > 0 {
				return w, true
			}
		}
	}
	return line, false
}

// take decides a request, which may wait for its place. It reports whether the request is allowed.
func (l *Lines) take(g *Gate, c *Call) bool {
	begun := time.Now()
	var (
		p    *place
		gone <-chan struct{}
	)
	defer func() { l.leave(p) }()
	line, full := l.busy(c)
	if full {
		if gone = c.Hold(); gone != nil {
			p = l.join(line, g.mayWait())
		}
		full = p == nil
	}
	for c.round.Waits = true; !full; {
		if p != nil && !until(p.first, gone, line.Most-time.Since(begun)) {
			break
		}
		if c.ask(g.Checker) {
			if p != nil {
				c.Waited = ThenPassed
			}
			return true
		}
		may := false
		if line, may = c.wait(); !may || time.Since(begun)+line.Next > line.Most {
			break
		}
		if p == nil {
			if gone = c.Hold(); gone == nil {
				break
			} else if p = l.join(line, g.mayWait()); p == nil {
				full = true
				break
			} else if !p.isFirst() {
				continue
			}
		}
		if until(gone, nil, line.Next) {
			break
		}
	}
	return l.deny(g, c, full || p != nil && !p.isFirst(), gone)
}

// until waits for a moment, and reports whether it came: before the client has gone, and within the time.
func until(moment, gone <-chan struct{}, most time.Duration) bool {
	select {
	case <-moment:
		return true
	default:
	}
	late := time.NewTimer(most)
	defer late.Stop()
	select {
	case <-moment:
		return true
	case <-gone:
	case <-late.C:
	}
	return false
}

// deny answers a request that may not wait, or has waited in vain. Now its denial is one, so nodes hear of it. If there is room just now, it passes, unless others stand
// in front of it. gone is nil if it has not waited.
func (l *Lines) deny(g *Gate, c *Call, behind bool, gone <-chan struct{}) (allowed bool) {
	c.round.Waits = false
	if gone != nil {
		c.Waited = ThenDenied
		if until(gone, nil, 0) {
			c.Waited = ThenLeft // and spends nothing
			return false
		}
	}
	if !behind {
		allowed = c.ask(g.Checker)
	} else {
		c.refuseBehind(g.Checker)
	}
	if allowed && gone != nil {
		c.Waited = ThenPassed
	}
	return allowed
}

func (c *Call) ask(checker transport.Checker) (allowed bool) {
	c.round.Deadline = time.Now().Add(c.Timeout)
	c.round.Decide(checker)
	if allowed = transport.AllAllowed(c.round.Decisions); !allowed {
		c.newJobs()
	}
	return allowed
}

// newJobs gives the reservations of a denied request new ids. A client of nodes undoes a reservation by settling it. Under the same id, the next one would be a
// repeat, and would spend nothing.
func (c *Call) newJobs() {
	for _, part := range c.parts {
		for i := range part.plan.Checks {
			if k := &part.plan.Checks[i]; k.Job != 0 {
				k.Job = newJob()
				c.round.Checks[part.from+i].Job = k.Job
			}
		}
	}
}

// withoutCounting returns checks whose denials `count_denied` does not count: a request that waits is one attempt, however often it asks.
func withoutCounting(checks []transport.Check) []transport.Check {
	counts := func(l transport.Limit) bool { return l.CountDenied }
	if !slices.ContainsFunc(checks, func(k transport.Check) bool { return slices.ContainsFunc(k.Limits, counts) }) {
		return checks
	}
	checks = slices.Clone(checks)
	for i := range checks {
		limits := slices.Clone(checks[i].Limits)
		for k := range limits {
			limits[k].CountDenied = false
		}
		checks[i].Limits = limits
	}
	return checks
}

// refuseBehind makes the decisions those of a denial, and spends nothing: the next place is for others.
func (c *Call) refuseBehind(checker transport.Checker) {
	r := transport.Request{Checks: transport.AppendLooks(nil, c.round.Checks), Deadline: time.Now().Add(c.Timeout)}
	checker.Check(&r)
	r.Checks = c.round.Checks
	transport.LookCosts(checker, r.Checks, r.Decisions, r.Deadline)
	c.round.Decisions = r.Decisions
	for _, part := range c.parts {
		part.plan.Looks = true
	}
	if to, ok := checker.(denialRecorder); c.denyAgain() && ok {
		to.RecordDenial(&r)
	}
}

// A denialRecorder is a Checker that also records denials that it has not made itself.
type denialRecorder interface{ RecordDenial(*transport.Request) }

// wait returns how long the request must wait at least, under all policies.
func (c *Call) wait() (longest policy.Wait, ok bool) {
	for _, part := range c.parts {
		own := c.round.Decisions[part.from:part.to]
		if transport.AllAllowed(own) || !slices.ContainsFunc(own, isDenial) {
			continue
		}
		w, may := part.plan.Wait(own)
		if !may {
			return w, false
		}
		if w.Next > longest.Next {
			longest = w
		}
	}
	return longest, longest.Next > 0
}
