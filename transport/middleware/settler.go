package middleware

import (
	"sync"
	"time"

	"github.com/stint-limiter/stint/transport"
)

const (
	// settleFor is how long a settlement is tried again. Nodes remember for a minute which
	// settlements they have counted.
	settleFor = time.Minute
	// maxPendingSettlements bounds the settlements that wait while no node answers: a few MB.
	maxPendingSettlements = 10_000
)

// A settler sends settlements again that no node has answered. Each counts once, however often it
// is sent.
type settler struct {
	checker transport.Checker

	mu      sync.Mutex // protects the following fields
	pending []pendingSettlement
	running bool // a goroutine sends what waits
}

type pendingSettlement struct {
	check transport.Check
	until time.Time
}

// send sends settlements once, and returns those that no node has answered.
func (s *settler) send(checks []transport.Check) (left []transport.Check) {
	r := transport.Request{Checks: checks, Deadline: time.Now().Add(transport.DefaultTimeout)}
	s.checker.Check(&r)
	for i := range r.Decisions {
		if r.Decisions[i].Via == transport.ViaUnavailable {
			left = append(left, checks[i])
		}
	}
	return left
}

// add lets settlements wait, and returns for how many there is no room.
func (s *settler) add(checks []transport.Check) (dropped int) {
	if len(checks) == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	until := time.Now().Add(settleFor)
	for i := range checks {
		if len(s.pending) >= maxPendingSettlements { // a batch that comes back may exceed it
			return len(checks) - i
		}
		s.pending = append(s.pending, pendingSettlement{checks[i], until})
	}
	if !s.running {
		s.running = true
		go s.retryLoop()
	}
	return 0
}

// retryLoop sends what waits, until nothing does.
func (s *settler) retryLoop() {
	for {
		time.Sleep(retryAfter)
		s.mu.Lock()
		batch := s.pending[:min(len(s.pending), transport.MaxChecks)]
		s.pending = s.pending[len(batch):]
		s.running = len(batch) > 0
		s.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		s.retryBatch(batch)
	}
}

// retryBatch sends a batch. What no node answers waits for the next time, unless it is too old.
func (s *settler) retryBatch(batch []pendingSettlement) {
	r := transport.Request{Deadline: time.Now().Add(transport.DefaultTimeout)}
	for i := range batch {
		r.Checks = append(r.Checks, batch[i].check)
	}
	s.checker.Check(&r)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range r.Decisions {
		if r.Decisions[i].Via == transport.ViaUnavailable && time.Now().Before(batch[i].until) {
			s.pending = append(s.pending, batch[i])
		}
	}
}
