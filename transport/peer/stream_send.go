package peer

import (
	"errors"
	"time"

	"github.com/stint-limiter/stint/transport/internal/socket"
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
	"github.com/stint-limiter/stint/transport/peer/internal/httpmsg"
)

// send sends the lane's batch until it has an answer, and returns the entries of the answer. Or it
// returns an error, and the code that the checks without an answer fail with: Unsent if surely no
// member has decided them, else Failed.
//
// What happens, and what send does then:
//
//   - No connection can be made: it gives up, and the circuit opens.
//   - The connection breaks: it sends the same bytes over a new one. Nobody knows whether the batch
//     was decided. A connection that the server has closed because it was idle looks the same.
//   - The answer is late: it sends the same bytes over other connections too (resend.go).
//   - No answer comes in time: it gives up, unless the member has answered something else meanwhile.
//   - The member refuses the batch, or is shutting down: it gives up.
//   - The member was paused: it asks for the same bytes again, and gets them over the same connection.
//   - This node was paused, and finds no answer: it sends the same bytes over a new connection, and
//     their time begins anew. It gives up if the batch had not gone out.
//
// It also gives up after maxTries, and when no caller waits any more.
//
// A batch that never went out whole was decided by no member. The same is true of a batch that went
// out whole once and was refused: the refusal is signed, and says that nothing was decided. After
// two sendings, the first one may have been decided.
func (s *stream) send() ([]byte, Code, error) {
	c, b := s.client, &s.batch
	began, stalls := c.now(), c.stalls.Load()
	code, sends := Unsent, 0
	s.limit, s.timedOut = s.timeLimit(), false
	for try := 1; ; try++ {
		now, until := c.now(), began+int64(s.limit)
		if try > 1 {
			c.stats.Retries.Add(1)
		}
		results, sent, err := s.roundTrip(b.buf, len(b.entries), c.created.Add(time.Duration(until)))
		if sent > 0 {
			code = Failed
			sends += sent
		}
		if err == nil {
			c.stats.Batches.Add(1)
			if at := c.now(); at < until { // else nobody knows when the answer came, and how the member does now
				c.closeCircuit()
				c.recordResponse(at)
			}
			return results, Decided, nil
		}
		if errors.Is(err, errAgain) {
			sends--
			if sends == 0 {
				code = Unsent
			}
		}
		switch {
		case c.ctx.Err() != nil:
			return nil, code, ErrClosed
		case c.endIf(err), errors.Is(err, ErrRefused), errors.Is(err, ErrDiffers):
			if errors.Is(err, ErrDiffers) {
				c.openCircuit(err)
			}
			if sends == 1 {
				code = Unsent
			}
			return nil, code, err
		case errors.As(err, new(httpmsg.StatusError)):
			c.openCircuit(err)
			return nil, code, err
		case c.stalls.Load() != stalls: // a dial that failed says nothing of the member
			if code == Unsent || !s.resendAfterStall(try) {
				return nil, code, errStalled
			}
			began, stalls = c.now(), c.stalls.Load()
			continue
		case errors.Is(err, errConnect):
			c.openCircuit(err)
			return nil, code, err
		}
		// A late answer is mostly the member's fault, and opens the circuit. There are two
		// exceptions. A member that relays may be waiting for the holder. And the member may have
		// answered something else since the batch went out:
		//
		//  1. n1 is stopped. n0's batch to it is late, and so is n0's mail.
		//  2. n1 goes on. It has the mail sent again, and answers it.
		//  3. The time of the batch is over. If the circuit opened now, checks would fail though n1
		//     answers.
		//
		// An answer that came just after the batch went out does not count, because it may have
		// been on its way. Else:
		//
		//  1. n0's batch goes out, the answer to n0's mail comes in, n1 dies.
		//  2. The time of the batch is over, and the circuit stays closed. The next batch goes to
		//     n1, and waits as long again.
		//  3. Only then does n0 turn to the member that is to claim. A check has waited for two
		//     timeouts and a round.
		late := socket.IsTimeout(err)
		heardSince := c.lastHeard.Load() > now+int64(s.timeout/10+c.networkDelay(true))
		blame := !late || (s.stream != frame.RelayStream && !heardSince)
		stillAnswers := late && s.stream != frame.RelayStream && heardSince
		now = c.now()
		if stillAnswers && now >= until && now < b.latest && try < maxTries {
			// The member is alive and may have decided the batch. Through another member, its hits
			// would count twice.
			began, s.limit, s.timedOut = now, s.timeLimit(), true
			continue
		}
		timeIsOver := try == maxTries || now >= until
		if timeIsOver || now >= b.latest {
			if blame && (timeIsOver || late) {
				c.openCircuit(err)
			}
			return nil, code, err
		}
	}
}

// resendAfterStall begins the time of a batch anew. The batch had gone out before this node was
// paused. False: no caller waits for the batch any more.
//
// The same bytes must go again, because the member may have decided them:
//
//  1. n0 sends a batch. n1 holds the partitions and decides it: 25 of 25 hits are spent.
//  2. n0 was paused, and its connection broke before it has read the answer.
//  3. n0 sends the batch again. n1 answers from memory. Other bytes would be new checks to n1. It
//     would deny them, and no caller would hear of the 25 hits.
//
// The pause of n0 does not make n1's answer wrong. n1 answers from memory what it spent while it
// held the partition. It decides new batches only if it still holds the partition.
func (s *stream) resendAfterStall(try int) bool {
	now := s.client.now()
	if try == maxTries || now >= s.batch.latest {
		return false
	}
	s.mu.Lock()
	s.pacer.sentAt = now
	s.mu.Unlock()
	return true
}
