// Package sleepers passes wakes to the waiters of one process, by their IDs. It is not a public API.
package sleepers

import (
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

const (
	// maxRecent bounds each half of a Set. It is four times the waiters of a port.
	maxRecent = 16384
	// lifetime is how long a waiter is kept at least. It checks four times as often.
	lifetime = time.Second
)

// A Set has the channels of waiters. The zero Set is empty, and it is safe for concurrent use.
//
// A waiter registers after each check, so nothing needs to be removed when it leaves. recent becomes
// earlier after lifetime or when it is full, and what was earlier is then dropped.
type Set struct {
	mu sync.Mutex // protects following fields
	// A nil channel means that the wake came first: it has overtaken the response to the check.
	recent, earlier map[uint64]chan<- struct{}
	rotatedAt       bucket.Instant
}

// Add makes the next Wake of a waiter send on a channel. Call it after each check that has left the
// waiter in a queue.
func (s *Set) Add(waiter uint64, wake chan<- struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known, found := s.take(waiter); found && known == nil {
		signal(wake)
	} else {
		s.put(waiter, wake)
	}
}

// Wake wakes a waiter. It does not block.
func (s *Set) Wake(waiter uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if wake, _ := s.take(waiter); wake != nil {
		signal(wake)
	} else {
		s.put(waiter, nil)
	}
}

// Expire drops the waiters that have stopped checking. Without it, a Set is still bounded.
func (s *Set) Expire(now bucket.Instant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.rotatedAt).Abs() >= lifetime { // the clock may have been set back
		s.recent, s.earlier, s.rotatedAt = nil, s.recent, now
	}
}

func (s *Set) take(waiter uint64) (wake chan<- struct{}, found bool) {
	if wake, found = s.recent[waiter]; !found {
		wake, found = s.earlier[waiter]
	}
	delete(s.recent, waiter)
	delete(s.earlier, waiter)
	return wake, found
}

func (s *Set) put(waiter uint64, wake chan<- struct{}) {
	if len(s.recent) >= maxRecent {
		s.recent, s.earlier = nil, s.recent
	}
	if s.recent == nil {
		s.recent = map[uint64]chan<- struct{}{}
	}
	s.recent[waiter] = wake
}

func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
