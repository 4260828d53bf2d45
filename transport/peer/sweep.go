package peer

import (
	"sync/atomic"
	"time"
)

// The sweep of a lane answers the checks whose deadline has passed, in the queue or in a batch that
// hangs. It is one timer for each lane. The timer runs only while checks have no answer. The
// comment of lane says what the sweep may touch, and when.

// arm sets the timer. In steady state it fires about once in the longest time that a caller waits:
// the check that it was set for is mostly answered long before, and the sweep then sets it for the
// earliest deadline that is left.
func (s *stream) arm(at int64) {
	s.sweepAt = max(at, s.client.now()+int64(sweepGap), 1)
	s.timer.Reset(time.Duration(s.sweepAt - s.client.now()))
}

func (s *stream) sweep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.sweepAt = 0
	now := s.client.now()
	lists, next := [][]queuedCheck{s.queue, s.flight[s.done:]}, int64(0)
	if s.building {
		lists, next = lists[:1], now
	}
	for k, slots := range lists {
		for i := range slots {
			switch queued := &slots[i]; {
			case atomic.LoadUint32(&queued.check.ticket) != queued.ticket:
			case queued.deadline <= now:
				if inFlight := k == 1 && i < s.sent-s.done; inFlight {
					s.markAbandoned()
				}
				s.fail(slots[i:i+1], Expired)
			case next == 0 || queued.deadline < next:
				next = queued.deadline
			}
		}
	}
	if next != 0 {
		s.arm(next)
	}
}
