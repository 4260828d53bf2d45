package peer

import (
	"errors"
	"time"

	"github.com/stint-limiter/stint/transport/internal/socket"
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
func (l *stream) send() ([]byte, Code, error) {
	p, b := l.client, &l.batch
	began, stalls := p.now(), p.stalls.Load()
	code, sends := Unsent, 0
	l.limit, l.timedOut = l.timeLimit(), false
	for try := 1; ; try++ {
		now, until := p.now(), began+int64(l.limit)
		if try > 1 {
			p.stats.Retries.Add(1)
		}
		results, sent, err := l.roundTrip(b.buf, len(b.entries), p.created.Add(time.Duration(until)))
		if sent > 0 {
			code = Failed
			sends += sent
		}
		if err == nil {
			p.stats.Batches.Add(1)
			if at := p.now(); at < until { // else nobody knows when the answer came, and how the member does now
				p.closeCircuit()
				p.recordResponse(at)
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
		case p.ctx.Err() != nil:
			return nil, code, ErrClosed
		case p.endIf(err), errors.Is(err, ErrRefused), errors.Is(err, ErrDiffers):
			if errors.Is(err, ErrDiffers) {
				p.openCircuit(err)
			}
			if sends == 1 {
				code = Unsent
			}
			return nil, code, err
		case errors.As(err, new(httpError)):
			p.openCircuit(err)
			return nil, code, err
		case p.stalls.Load() != stalls: // a dial that failed says nothing of the member
			if code == Unsent || !l.resendAfterStall(try) {
				return nil, code, errStalled
			}
			began, stalls = p.now(), p.stalls.Load()
			continue
		case errors.Is(err, errConnect):
			p.openCircuit(err)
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
		heardSince := p.lastHeard.Load() > now+int64(l.timeout/10+p.networkDelay(true))
		blame := !late || (l.stream != relayStream && !heardSince)
		stillAnswers := late && l.stream != relayStream && heardSince
		now = p.now()
		if stillAnswers && now >= until && now < b.latest && try < maxTries {
			// The member is alive and may have decided the batch. Through another member, its hits
			// would count twice.
			began, l.limit, l.timedOut = now, l.timeLimit(), true
			continue
		}
		timeIsOver := try == maxTries || now >= until
		if timeIsOver || now >= b.latest {
			if blame && (timeIsOver || late) {
				p.openCircuit(err)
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
func (l *stream) resendAfterStall(try int) bool {
	now := l.client.now()
	if try == maxTries || now >= l.batch.latest {
		return false
	}
	l.mu.Lock()
	l.pacer.sentAt = now
	l.mu.Unlock()
	return true
}
