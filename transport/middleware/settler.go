package middleware

import (
	"sync"
	"time"

	"github.com/stint-limiter/stint/transport"
)

const (
	// settleFor is how long a settlement is retried. Nodes deduplicate settlements for a minute.
	settleFor = time.Minute
	// maxPendingSettlements bounds the retry queue to a few MB while no node is reachable.
	maxPendingSettlements = 10_000
)

// A settler retries the settlements that no node has acknowledged. Settlements are idempotent.
type settler struct {
	checker transport.Checker

	mu      sync.Mutex // protects the following fields
	pending []pendingSettlement
	running bool // retryLoop is running
}

type pendingSettlement struct {
	check transport.Check
	until time.Time
}

// send sends settlements once, and returns those that no node has acknowledged.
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

// add queues settlements for retry, and returns how many it dropped because the queue is full.
func (s *settler) add(checks []transport.Check) (dropped int) {
	if len(checks) == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	until := time.Now().Add(settleFor)
	for i := range checks {
		if len(s.pending) >= maxPendingSettlements { // a requeued batch may exceed it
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

// retryLoop sends the queued settlements until none are left.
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

// retryBatch sends a batch, and requeues the unacknowledged settlements that have not expired.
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
