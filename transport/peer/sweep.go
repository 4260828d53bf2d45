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
func (l *stream) arm(at int64) {
	l.sweepAt = max(at, l.client.now()+int64(sweepGap), 1)
	l.timer.Reset(time.Duration(l.sweepAt - l.client.now()))
}

func (l *stream) sweep() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	l.sweepAt = 0
	now := l.client.now()
	lists, next := [][]queuedCheck{l.queue, l.flight[l.done:]}, int64(0)
	if l.building {
		lists, next = lists[:1], now
	}
	for k, slots := range lists {
		for i := range slots {
			switch queued := &slots[i]; {
			case atomic.LoadUint32(&queued.check.ticket) != queued.ticket:
			case queued.deadline <= now:
				if inFlight := k == 1 && i < l.sent-l.done; inFlight {
					l.markAbandoned()
				}
				l.fail(slots[i:i+1], Expired)
			case next == 0 || queued.deadline < next:
				next = queued.deadline
			}
		}
	}
	if next != 0 {
		l.arm(next)
	}
}
