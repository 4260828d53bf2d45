package peer

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

// With one batch in flight, a check waits for up to two round trips: the rest of the batch ahead of
// it, and its own. So a pipe to a distant member uses several lanes, and a check takes an idle one.
//
// # Order
//
// Batches in different lanes may overtake each other. No caller can tell:
//
//   - All checks that a call sends to a member before it waits take the same lane.
//   - A check that is sent after another one was answered is decided after it.
//   - A check that expired in flight was not answered by the member, and its caller may go on to undo
//     it. So a batch that gives hits back waits for all batches with such checks (awaitAbandoned).

// A laneSet has the lanes of a pipe for checks without Relay.
type laneSet struct {
	limit     atomic.Int32         // see Pipe.LimitLanes
	gathering atomic.Pointer[lane] // the lane whose queue leaves next; nil: it must be chosen anew
	abandoned atomic.Int32         // how many lanes have a batch in flight with an expired check

	mu     sync.Mutex // protects the following. Lock it before the lock of a lane
	lanes  []*lane    // by number; they are made when they are needed
	closed bool
	// scarcity is a moving average of how often at most one lane was idle, from 0 to 1.
	scarcity float64
}

const (
	scarcityWeight = 1.0 / 32 // of the latest choice in laneSet.scarcity
	scarceFrom     = 0.15
)

// LimitLanes bounds the batches in flight, each of which needs a connection. The default is as many
// as the wire allows.
func (p *Client) LimitLanes(n int) { p.lanes.limit.Store(int32(min(max(n, 1), checkLanes))) }

// laneFor returns the lane for the checks of a call.
func (p *Client) laneFor(c *Call) *lane {
	for _, used := range c.usedLanes {
		if used.client == p {
			return used.lane
		}
	}
	l := p.checks
	if width := min(p.trips.lanes.Load(), p.lanes.limit.Load()); width > 1 {
		l = p.lanes.gathering.Load()
		if l == nil {
			l = p.chooseLane(int(width))
		}
	}
	c.usedLanes = append(c.usedLanes, usedLane{p, l})
	return l
}

// chooseLane returns the one of the first width lanes that can send soonest.
func (p *Client) chooseLane(width int) *lane {
	s := &p.lanes
	s.mu.Lock()
	defer s.mu.Unlock()
	now, rtt := p.now(), int64(p.RoundTrip())
	var idle *lane
	nextBack, nextBackAt := p.checks, int64(0)
	busy, lastSentAt := 0, int64(0)
	for _, l := range s.lanes[:min(width, len(s.lanes))] {
		l.mu.Lock()
		inFlight := l.done < len(l.flight)
		queued := len(l.queue) > 0
		sentAt := l.pace.sentAt
		if l.making {
			sentAt = now
		}
		if queued && !inFlight {
			s.gathering.Store(l)
			l.mu.Unlock()
			return l
		}
		l.mu.Unlock()
		if !inFlight {
			if idle == nil {
				idle = l
			}
			continue
		}
		busy++
		lastSentAt = max(lastSentAt, sentAt)
		backAt := sentAt + rtt
		if now-backAt > rtt/2 {
			backAt = now + 2*rtt // it is overdue, and has probably lost a packet
		}
		if nextBackAt == 0 || backAt < nextBackAt {
			nextBack, nextBackAt = l, backAt
		}
	}
	if idle == nil && len(s.lanes) < width && !s.closed {
		idle = p.startLane(uint8(len(s.lanes)))
		s.lanes = append(s.lanes, idle)
	}
	chosen := cmp.Or(idle, nextBack)
	chosen.mu.Lock()
	defer chosen.mu.Unlock()
	s.scarcity -= s.scarcity * scarcityWeight
	if busy >= width-1 {
		s.scarcity += scarcityWeight
	}
	if busy > width/2 && s.scarcity > scarceFrom {
		// More checks come in a round trip than there are lanes. If the rest left at once too, all
		// would be in flight for a whole round trip. So they leave at even intervals until the
		// first one is back.
		interval := rtt / int64(width)
		if idle != nil {
			interval = min(nextBackAt-lastSentAt, rtt) / int64(width-busy+1)
		}
		chosen.notBefore = lastSentAt + interval
	}
	if chosen == idle {
		s.gathering.Store(idle)
	}
	return chosen
}

// all returns the lanes that have been made.
func (s *laneSet) all() []*lane {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.lanes)
}

func (s *laneSet) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, l := range s.lanes {
		l.close()
	}
}

// markAbandoned notes that a check of the batch in flight has expired. l.mu is locked.
func (l *lane) markAbandoned() {
	if l.abandoned == nil && l.lane != relayLane {
		l.abandoned = make(chan struct{})
		l.client.lanes.abandoned.Add(1)
	}
}

// clearAbandoned notes that the batch in flight has ended. l.mu is locked.
func (l *lane) clearAbandoned() {
	if l.abandoned != nil {
		close(l.abandoned)
		l.abandoned = nil
		l.client.lanes.abandoned.Add(-1)
	}
}

// awaitAbandoned keeps a check that gives hits back from overtaking the expired check that it undoes.
// The lane's goroutine calls it before it makes a batch.
func (l *lane) awaitAbandoned() {
	if l.client.lanes.abandoned.Load() == 0 || !slices.ContainsFunc(l.flight[l.done:], givesBack) {
		return
	}
	l.setMaking(false) // the checks may expire meanwhile
	defer l.setMaking(true)
	for _, other := range l.client.lanes.all() {
		other.mu.Lock()
		ended := other.abandoned
		other.mu.Unlock()
		if ended != nil {
			<-ended
		}
	}
}

func (l *lane) setMaking(making bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.making = making
}

// givesBack reports whether a check still waits, and refunds hits or ends a job.
func givesBack(s waiting) bool {
	if atomic.LoadUint32(&s.check.ticket) != s.ticket {
		return false
	}
	return s.check.Hits < 0 || !s.check.Job.Op.Asks()
}
