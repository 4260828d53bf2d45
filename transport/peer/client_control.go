package peer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/stint-limiter/stint/transport/internal/socket"
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
	"github.com/stint-limiter/stint/transport/peer/internal/httpmsg"
	"github.com/stint-limiter/stint/transport/peer/internal/seal"
)

// Mail is packets of bytes from one member to another, one way. This package does not know what is
// in them. Each packet is delivered once or not at all. If it was not, or perhaps not, the sender
// is told (PipeConfig.Undelivered). No packet is sent again after that: only the writer of its
// messages knows whether they are still worth saying.
//
// A pipe has two lanes of mail. Each has its own connection, its own goroutine and one packet in
// flight. The lane asks the node for the next packet when the packet before has its answer, so
// messages that gather meanwhile go together. An open circuit does not stop mail: members find out
// by mail which others are there.

// keepPacketBytes is the capacity up to which a lane keeps its buffer while no mail waits.
const keepPacketBytes = 256 << 10

// A controlStream sends the packets of one lane.
type controlStream struct {
	requester
	ready chan struct{} // has room for one: full if MailReady was called since the goroutine last waited
	buf   []byte        // the latest request; belongs to the goroutine

	timeouts    int   // packets that have timed out since the member was last heard
	heardBefore int64 // Pipe.lastHeard before the first of them
}

func newControlStream(c *Client, id ControlStream) *controlStream {
	timeout := c.cfg.ControlTimeout
	if id == ControlBulk {
		timeout *= bulkAttempts
	}
	s := &controlStream{requester: c.newRequester(ControlPath, seal.ControlRequest, uint8(id), timeout, frame.AppendControlHeader), ready: make(chan struct{}, 1)}
	s.measuresRTT = id == ControlUrgent
	return s
}

// ControlReady says that PipeConfig.NextMail has something to send in a lane. It never blocks, and
// costs next to nothing while the lane is busy. Put the message where NextMail finds it first, and
// then call MailReady.
//
// The node hears of a packet only if it was not delivered, or perhaps not. Then the error of
// Undelivered wraps ErrUnreachable if no process listens there; ErrHungUp if only a proxy does;
// ErrRestarted, ErrSuperseded or ErrDiffers as for batches; ErrRefused if the member did not take
// the packet; context.DeadlineExceeded if it did not answer in time; or ErrClosed if the pipe was
// closed.
func (c *Client) ControlReady(stream ControlStream) {
	if int(stream) >= len(c.control) {
		return
	}
	select {
	case c.control[stream].ready <- struct{}{}:
	default:
	}
}

// run is the lane's goroutine.
func (s *controlStream) run() {
	defer s.conn.drop()
	id := ControlStream(s.stream)
	for s.client.ctx.Err() == nil {
		s.buf = s.client.cfg.NextPacket(id, append(s.buf[:0], s.template.bytes...))
		n := len(s.buf) - len(s.template.bytes)
		if n <= 0 {
			if cap(s.buf) > keepPacketBytes {
				s.buf = nil // the next packet may come much later
			}
			select {
			case <-s.ready:
			case <-s.client.ctx.Done():
			}
			continue
		}
		if err := s.deliver(n); err != nil {
			s.client.stats.Undelivered.Add(1)
			if s.client.cfg.Undelivered != nil {
				s.client.cfg.Undelivered(id, fmt.Errorf("control message (%s) to %q at %s: %w", id, s.client.cfg.Peer.Name, s.client.cfg.Addr, err))
			}
			continue
		}
		s.client.stats.Delivered.Add(1)
	}
}

// deliver sends the packet of n bytes at the end of the buffer.
func (s *controlStream) deliver(n int) error {
	c := s.client
	if n > MaxPacket {
		return fmt.Errorf("packet of %d bytes exceeds the maximum of %d", n, MaxPacket)
	}
	if err := c.ended.Load(); err != nil {
		return *err
	}
	stalls := c.stalls.Load()
	limit := s.timeLimit()
	until := time.Now().Add(limit)
	var err error
	if c.cfg.DeliverPacket != nil {
		err = c.cfg.DeliverPacket(c.ctx, s.buf[len(s.template.bytes):], until)
	} else {
		err = s.send(until, stalls)
	}
	// nobody knows how old the answer is
	stalled := c.stalls.Load() != stalls || (err == nil && time.Now().After(until))
	switch {
	case err == nil && !stalled:
		c.closeCircuit()
		c.recordResponse(c.now())
		return nil
	case c.ctx.Err() != nil:
		return ErrClosed
	case c.endIf(err):
	case stalled:
		return errStalled
	case socket.IsTimeout(err):
		err = fmt.Errorf("no response within %v: %w", limit, context.DeadlineExceeded)
		s.recordTimeout(err)
	}
	return err
}

// silentAfter is how many packets in a row must time out before the member counts as silent.
const silentAfter = 3

// recordTimeout keeps the circuit open while the member is silent. Otherwise a check would wait for its
// timeout each time the circuit closes, and then as long again if the successor is silent too.
func (s *controlStream) recordTimeout(err error) {
	if heard := s.client.lastHeard.Load(); heard != s.heardBefore {
		s.heardBefore, s.timeouts = heard, 0
	}
	s.timeouts++
	if s.timeouts >= silentAfter {
		s.client.openCircuit(err)
	}
}

// send sends the packet in the buffer over the lane's connection, and reads the answer. pauses is
// the value of Pipe.pauses from before the packet was made.
//
// A late packet is repeated as resend.go describes. The same bytes also go out a second time in two
// cases:
//
//   - The connection has ended without an answer. The server may have closed it while it was idle,
//     or the member may have died before it read the packet. A new connection shows which. If the
//     member has the packet already, it refuses it for its sequence.
//   - The member was paused, and asks for the packet again.
func (s *controlStream) send(until time.Time, stalls uint64) error {
	s.buf = s.finish(s.buf)
	_, sends, err := s.roundTrip(s.buf, 0, until)
	if sends > 1 && errors.Is(err, errStale) {
		return nil // an earlier sending has arrived
	}
	if (errors.Is(err, errConnBroken) || errors.Is(err, errAgain)) && s.client.stalls.Load() == stalls && s.client.ctx.Err() == nil {
		reconnects := s.conn.current == nil
		_, _, err = s.roundTrip(s.buf, 0, until)
		if reconnects && errors.Is(err, errConnBroken) {
			return fmt.Errorf("%w: %w", ErrHungUp, err)
		}
	}
	if errors.Is(err, httpmsg.StatusError(http.StatusBadGateway)) || errors.Is(err, httpmsg.StatusError(http.StatusServiceUnavailable)) {
		return fmt.Errorf("%w: %w", ErrHungUp, err)
	}
	return err
}
