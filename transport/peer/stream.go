package peer

import (
	"encoding/binary"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/internal/socket"
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
	"github.com/stint-limiter/stint/transport/peer/internal/seal"
)

// A stream is one queue, one connection and one batch in flight. Its goroutine runs:
//
//	idle ──a check comes──▶ make a batch ──▶ send it, wait for the answer, perhaps send it again ──▶ answer the checks ─┐
//	  ▲                         ▲ checks that have gathered meanwhile                                                   │
//	  └──────nothing left───────┴───────────────────────────────────────────────────────────────────────────────────────┘
//
// # Who answers a check
//
// The lane's goroutine answers a check, or the lane's sweep (a timer) does if the deadline passes
// first. Each of them must swap the check's ticket before it writes to the check. So only one of
// them can:
//
//  1. The lane sends a batch with check A, which is due in 20 ms. The answer hangs.
//  2. The sweep finds that A is late. It swaps A's ticket, writes Expired, and tells the call. The
//     caller goes on, and may use A again.
//  3. The answer comes. The lane cannot swap the old ticket. It counts a late answer, and does not
//     touch A.
//
// The lane reads questions only while it makes a batch, and does so without the lock. The sweep
// leaves the flight alone then (see making), and comes back a few milliseconds later. So no
// question changes while the lane reads it.
type stream struct {
	requester // of batches

	mu     sync.Mutex    // protects the following, up to timer
	cond   sync.Cond     // the goroutine waits here; Call.Flush and close signal it
	idle   bool          // the goroutine waits at cond, or has been signalled and does not run yet
	closed bool          // the queue takes no more checks
	queue  []queuedCheck // checks that have gathered for the next flight
	// flight has the checks that the goroutine is working on. 0 ≤ done ≤ sent ≤ len(flight):
	//
	//	flight[:done]      are answered
	//	flight[done:sent]  are in the batch in flight
	//	flight[sent:]      wait for the next batch
	flight   []queuedCheck
	done     int
	sent     int
	building bool // the goroutine reads the questions of flight[done:], and does so without the lock
	pacer    pacer

	notBefore int64 // the queue waits until then, by Pipe.now: see chooseLane
	// not nil while the batch in flight has an expired check; it is closed when the batch ends
	abandoned chan struct{}

	sweepAt int64 // when the sweep comes, by Pipe.now; 0: it does not
	timer   *time.Timer

	// The following belong to the goroutine.

	batch    batch         // in flight, or the last one
	limit    time.Duration // how long that batch may take
	timedOut bool          // it took longer, and was sent again
	result   Result        // the answer to the entry at hand
	states   [2][bucket.MaxWants]bucket.State
	// the last one that an answer has named: mostly it is named again, and then needs no new string
	lastHolder string
}

// A queuedCheck is a check in a lane. It has all that the sweep needs, except the ticket that the check
// has now.
type queuedCheck struct {
	check    *Check
	call     *Call
	deadline int64  // by Pipe.now
	ticket   uint32 // that the check had when it was queued; if the check has another one by now, it is answered
}

// keepSlots is the capacity up to which a queue keeps its memory after a burst.
const keepSlots = 2 * frame.MaxEntries

func newStream(c *Client, id uint8) *stream {
	s := &stream{requester: c.newRequester(BatchPath, seal.BatchRequest, id, c.cfg.BatchTimeout, frame.AppendBatchHeader)}
	if id == frame.RelayStream {
		// How long the holder takes says nothing of how much the relaying member can do, so this
		// lane has no pace.
		s.timeout *= 2
		s.pacer.maxEntries = frame.MaxEntries
	} else {
		s.pacer = newPacer(int64(s.timeout))
		s.measuresRTT = true
	}
	s.cond.L = &s.mu
	s.timer = time.AfterFunc(time.Hour, s.sweep)
	s.timer.Stop()
	return s
}

// push queues a check. The ticket rises only if the check is queued, so a check that is refused
// stays as it was.
func (s *stream) push(check *Check, deadline int64) Code {
	if atomic.LoadUint32(&check.ticket)&1 != 0 {
		panic("peer: a check was sent again before it was answered")
	}
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return Unsent
	}
	if len(s.queue)+len(s.flight)-s.done >= s.client.cfg.MaxQueue || s.pacer.tooLate(len(s.queue)+len(s.flight)-s.sent, deadline) {
		s.mu.Unlock()
		return Shed
	}
	ticket := atomic.AddUint32(&check.ticket, 1)
	s.queue = append(s.queue, queuedCheck{check, check.call, deadline, ticket})
	if s.sweepAt == 0 || deadline < s.sweepAt {
		s.arm(deadline)
	}
	idle := s.idle
	s.mu.Unlock()
	check.call.sent++
	if idle {
		// The goroutine sleeps, or was signalled and does not run yet. It looks at the queue before
		// it sleeps again. A busy lane looks at the queue anyway.
		check.call.flushLater(s)
	}
	return Pending
}

// close ends the goroutine. Closing the connection ends what the goroutine waits for.
func (s *stream) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.cond.Signal()
	s.conn.interrupt()
}

// claim gives the caller the right to answer the check. It returns true once. The caller must then
// write the answer, and tell the call.
func (queued *queuedCheck) claim() bool {
	return atomic.CompareAndSwapUint32(&queued.check.ticket, queued.ticket, queued.ticket+1)
}

// run is the lane's goroutine.
func (s *stream) run() {
	for s.take() {
		if s.client.circuitIsOpen() {
			s.failAll()
			continue
		}
		s.awaitAbandoned()
		sent := s.buildBatch()
		var took int64
		if len(s.batch.entries) > 0 {
			answer, code, err := s.send()
			t := s.client.now() - s.pacer.sentAt
			inTime := err == nil && t < int64(s.limit)
			if inTime || s.timedOut || socket.IsTimeout(err) { // else nobody knows when the answer came
				took = t
				s.client.stats.Times.Add(time.Duration(took))
			}
			if err == nil {
				code, err = Failed, s.completeBatch(answer)
			}
			if err != nil {
				s.fail(s.flight[s.done:sent], code)
			}
		}
		s.mu.Lock()
		if took > 0 {
			s.pacer.observe(took, len(s.batch.entries), sent < len(s.flight), s.done > 0)
		}
		s.done = sent
		s.clearAbandoned()
		s.mu.Unlock()
		// Callers that were just answered are ready to run, and may send more checks. If they run
		// first, those checks go with the next batch and not with the one after it. This makes
		// batches half as large again under load, and a check a tenth cheaper. If nobody is ready
		// to run, Gosched returns at once.
		runtime.Gosched()
	}
	s.failAll()
	s.conn.drop()
	s.timer.Stop()
}

// take waits until there is something to send. It returns false when the pipe is closed.
func (s *stream) take() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.done < len(s.flight) && !s.closed {
		s.building = true
		return true
	}
	for len(s.queue) == 0 && !s.closed {
		s.idle = true
		s.pacer.idle()
		s.cond.Wait()
		s.idle = false
	}
	if s.notBefore != 0 {
		wait := time.Duration(s.notBefore - s.client.now())
		s.notBefore = 0
		s.mu.Unlock()
		time.Sleep(wait)
		s.mu.Lock()
	}
	if s.closed {
		return false
	}
	if s.client.streams.filling.Load() == s {
		s.client.streams.filling.Store(nil)
	}
	clear(s.flight) // else an idle lane would keep calls from being collected
	if cap(s.flight) > keepSlots && len(s.queue) < keepSlots {
		s.flight = nil // the burst is over
	}
	s.flight, s.queue, s.done, s.sent = s.queue, s.flight[:0], 0, 0
	s.building = true
	return true
}

// buildBatch makes a batch of the flight from done on, and returns where the batch ends in the
// flight. It answers checks that have expired, and leaves them out.
func (s *stream) buildBatch() (end int) {
	now := s.client.now()
	b := &s.batch
	b.reset(&s.template, s.pacer.maxEntries)
	refundable := s.client.refundable.Load()
	b.builtAt, b.stalls = now, s.client.stalls.Load()
	for end = s.done; end < len(s.flight); end++ {
		queued := &s.flight[end]
		if atomic.LoadUint32(&queued.check.ticket) != queued.ticket {
			continue
		}
		if queued.deadline <= now {
			s.fail(s.flight[end:end+1], Expired)
			continue
		}
		left := uint16(min((queued.deadline-now)/int64(time.Millisecond), frame.MaxTimeLeft))
		check := queued.check
		if !refundable {
			check = withoutRefundable(check)
		}
		if !b.add(check, end, queued.deadline, left) {
			break
		}
	}
	s.mu.Lock()
	s.building = false
	s.sent = end
	s.pacer.sentAt = now
	s.mu.Unlock()
	if len(b.entries) > 0 {
		binary.LittleEndian.PutUint16(b.buf[s.template.frameAt+6:], uint16(len(b.entries)))
		b.buf = s.finish(b.buf)
		s.client.stats.Checks.Add(uint64(len(b.entries)))
	}
	return end
}
