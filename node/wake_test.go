package node

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// releaseBeforeTwoWaiters lets two jobs wait at a node, and releases the slot. It returns whether each was woken.
func releaseBeforeTwoWaiters(s *sim, at, holder *simNode) (woken [2]bool) {
	job := func(op bucket.Op, id bucket.JobID) transport.Check {
		c := check("k", 1, limit(s.t, "1 concurrent max=1m"))
		c.Op, c.Job = op, id
		return c
	}
	s.request(holder, job(bucket.Reserve, 9))
	var wakes [2]chan struct{}
	for i := range wakes {
		wakes[i] = make(chan struct{}, 1)
		c := job(bucket.Reserve, bucket.JobID(i+1))
		c.Waiter = &transport.Waiter{ID: uint64(i + 1), Left: time.Minute, Wake: wakes[i]}
		if d := s.request(at, c)[0]; d.Turn != bucket.Queued {
			s.t.Fatalf("waiter %d got %+v, want a place", i, d)
		}
	}
	s.request(holder, job(bucket.Settle, 9))
	time.Sleep(20 * time.Millisecond)
	return [2]bool{len(wakes[0]) > 0, len(wakes[1]) > 0}
}

func TestReleaseWakesTheFirstWaiterAtAnyNode(t *testing.T) {
	for _, where := range []string{"holder", "other"} {
		t.Run(where, func(t *testing.T) {
			inSim(t, func(s *sim) {
				at, holder := s.otherAndHolder("k")
				if where == "holder" {
					at = holder
				}
				if got, want := releaseBeforeTwoWaiters(s, at, holder), [2]bool{true, false}; got != want {
					t.Errorf("woken: %v, want %v", got, want)
				}
			})
		})
	}
}
