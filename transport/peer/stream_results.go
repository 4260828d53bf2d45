package peer

import (
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/peer/internal/frame"
)

// completeBatch gives the answers of a batch to its checks. An error means that the rest of the answer
// cannot be read. Checks that were answered stay so.
func (s *stream) completeBatch(body []byte) (err error) {
	// Answers for one call mostly come in a row, and the call is told of them together.
	var call *Call
	completed, late := 0, 0
	defer func() { call.complete(completed) }()
	for i := range s.batch.entries {
		e, got := &s.batch.entries[i], &s.result
		got.Allowed.Each, got.Denied.Each = s.states[0][:0], s.states[1][:0]
		body, err = frame.ReadResult(body, e.Expected, got, &s.lastHolder)
		if err != nil {
			return err
		}
		if got.Code == Decided && got.Holder == "" { // a member that relays names the holder
			got.Holder = s.client.cfg.Peer.Name
		}
		if got.Lease.Hits > 0 {
			s.client.stats.Leases.Add(1)
		}
		queued := &s.flight[e.index]
		if !queued.claim() {
			late++
			s.reportLate(e, got)
			continue
		}
		check := queued.check
		check.Via = got.Via
		check.Holder = got.Holder
		check.HoldEpoch = got.HoldEpoch
		check.Lease = got.Lease
		switch {
		case check.Relayed != nil:
			check.Relayed.Result.CopyFrom(got)
		case got.Code != Decided:
		case got.Granted > 0:
			frame.CopyOutcome(&check.Outcome, &got.Allowed)
		default:
			frame.CopyOutcome(&check.Outcome, &got.Denied)
		}
		check.Code = got.Code
		if queued.call != call {
			call.complete(completed)
			call, completed = queued.call, 0
		}
		completed++
	}
	if late > 0 {
		s.client.stats.Late.Add(uint64(late))
	}
	if len(body) != 0 {
		return frame.ErrTrailing
	}
	return nil
}

// reportLate passes on what is still of use in the answer to a check that has expired.
func (s *stream) reportLate(e *batchEntry, got *Result) {
	c, b := s.client, &s.batch
	if got.Lease.Hits > 0 {
		c.stats.LeasesLost.Add(1)
		if c.cfg.LateLease != nil {
			c.cfg.LateLease(b.lateLimits[e.limitsAt:][:e.Limits], got.Lease, got.HoldEpoch)
		}
	}
	denied := got.Code == Decided && got.Granted == 0
	if denied && e.denialHits > 0 && c.cfg.LateDenial != nil && c.stalls.Load() == b.stalls {
		sentAt := c.created.Add(time.Duration(b.builtAt))
		c.cfg.LateDenial(b.lateLimits[e.limitsAt:][:e.Limits], e.denialHits, &got.Denied, got.HoldEpoch, sentAt)
	}
}

// fail answers those checks with a code that have no answer yet. The lane's goroutine and the sweep
// call it.
func (s *stream) fail(slots []queuedCheck, code Code) {
	count := &s.client.stats.Failed
	if code == Expired {
		count = &s.client.stats.Expired
	}
	for i := range slots {
		if queued := &slots[i]; queued.claim() {
			queued.check.Code = code
			count.Add(1)
			queued.call.complete(1)
		}
	}
}

// failAll fails all checks that wait in the lane. None of them was sent.
func (s *stream) failAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fail(s.flight[s.done:], Unsent)
	s.fail(s.queue, Unsent)
	clear(s.queue)
	s.queue = s.queue[:0]
	s.done = len(s.flight)
	s.sent = len(s.flight)
	s.building = false
}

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
