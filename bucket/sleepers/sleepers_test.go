package sleepers

import (
	"testing"

	"github.com/stint-limiter/stint/bucket"
)

func TestWakeThatOvertakesTheResponseIsKept(t *testing.T) {
	var s Set
	wake := make(chan struct{}, 1)
	s.Wake(7)
	if s.Add(7, wake); len(wake) != 1 {
		t.Error("Add after Wake has sent nothing, want a wake")
	}
}

func TestSetIsBounded(t *testing.T) {
	var s Set
	wake := make(chan struct{}, 1)
	count := func() int { return len(s.recent) + len(s.earlier) }
	for id := range uint64(5 * maxRecent) {
		s.Add(id, wake)
	}
	if count() > 2*maxRecent {
		t.Errorf("%d waiters are kept, want at most %d", count(), 2*maxRecent)
	}
	s.Expire(bucket.Instant(0).Add(lifetime))
	if s.Wake(5*maxRecent - 1); len(wake) != 1 {
		t.Error("the latest waiter was not woken")
	}
	if s.Expire(bucket.Instant(0).Add(2 * lifetime)); count() != 0 {
		t.Errorf("%d silent waiters are kept, want none", count())
	}
}
