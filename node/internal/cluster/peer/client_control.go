package peer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"
	"weak"

	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/frame"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/httpmsg"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/seal"
	"github.com/stint-limiter/stint/transport/sys/socket"
)

// Control messages are sent one way, in packets whose content is opaque to this package. Delivery
// is at most once. If a packet was not delivered, or may not have been, ClientConfig.Undelivered is
// called. The packet is not retried after that, because only the node knows whether its messages
// still matter.
//
// A client has two control streams. Each has its own connection, its own goroutine and one packet
// in flight. A stream fetches the next packet when the previous one has its response, so messages
// that accumulate meanwhile are batched. An open circuit does not stop control messages, because
// they are how members learn that others are alive.

// keepPacketBytes is the capacity up to which an idle control stream keeps its buffer.
const keepPacketBytes = 256 << 10

// A controlStream sends the packets of one ControlStream.
type controlStream struct {
	requester
	ready chan struct{} // buffered; holds a value if ControlReady was called since the last wait
	buf   []byte        // the latest request; owned by the goroutine

	timeouts    int   // packets that have timed out since the member last responded
	heardBefore int64 // Client.lastHeard before the first of them

	interruptions atomic.Uint64 // calls of resend
}

func newControlStream(c *Client, id ControlStream) *controlStream {
	timeout := c.cfg.ControlTimeout
	if id == ControlBulk {
		timeout *= bulkTimeoutFactor
	}
	s := &controlStream{
		requester: c.newRequester(ControlPath, seal.ControlRequest, uint8(id), timeout, frame.AppendControlHeader),
		ready:     make(chan struct{}, 1),
	}
	s.measuresRTT = id == ControlUrgent
	return s
}

// ControlReady signals that ClientConfig.NextPacket has something to send on a stream. Queue the
// message first, and then call ControlReady. It never blocks, and is cheap while the stream is busy.
//
// Only failures are reported. The error passed to ClientConfig.Undelivered wraps:
//
//   - ErrUnreachable if no process listens at the address, or ErrHungUp if only a proxy does
//   - ErrRestarted, ErrSuperseded or ErrDiffers, as for batches
//   - ErrRefused if the member rejected the packet
//   - context.DeadlineExceeded if it did not respond in time
//   - ErrClosed if the client was closed
func (c *Client) ControlReady(stream ControlStream) {
	if int(stream) >= len(c.control) {
		return
	}
	select {
	case c.control[stream].ready <- struct{}{}:
	default:
	}
}

// run is the stream's goroutine.
func (s *controlStream) run() {
	defer s.conn.drop()
	id := ControlStream(s.stream)
	for s.client.ctx.Err() == nil {
		s.buf = s.client.cfg.NextPacket(id, append(s.buf[:0], s.template.bytes...))
		n := len(s.buf) - len(s.template.bytes)
		if n <= 0 {
			s.awaitPacket()
			continue
		}
		if err := s.deliver(n); err != nil {
			s.client.stats.Undelivered.Add(1)
			if cfg := &s.client.cfg; cfg.Undelivered != nil {
				cfg.Undelivered(id, fmt.Errorf("control message (%s) to %q at %s: %w", id, cfg.Peer.Name, cfg.Addr, err))
			}
			continue
		}
		s.client.stats.Delivered.Add(1)
	}
}

// awaitPacket waits until there is something to send. A large buffer is left to the garbage collector
// meanwhile, because the next packet may come much later. A busy stream gets it back.
func (s *controlStream) awaitPacket() {
	var large weak.Pointer[[]byte]
	if cap(s.buf) > keepPacketBytes {
		large = weak.Make(new(s.buf))
		s.buf = nil
	}
	select {
	case <-s.ready:
	case <-s.client.ctx.Done():
	}
	if buf := large.Value(); buf != nil {
		s.buf = *buf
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
	// After a stall the age of the response is unknown, so it does not prove that the member is alive.
	stalled := c.stalls.Load() != stalls || (err == nil && time.Now().After(until))
	switch {
	case err == nil && !stalled:
		c.closeCircuit()
		c.recordResponse(c.now())
		s.endSilence()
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

// silentAfter is how many consecutive packets must time out before the member counts as unresponsive.
const silentAfter = 3

// recordTimeout keeps the circuit open while the member is unresponsive. Otherwise a check would
// wait for its timeout each time the circuit closes, and as long again if the successor is
// unresponsive too.
func (s *controlStream) recordTimeout(err error) {
	if heard := s.client.lastHeard.Load(); heard != s.heardBefore {
		s.heardBefore, s.timeouts = heard, 0
	}
	s.timeouts++
	if s.timeouts >= silentAfter {
		s.client.openCircuit(err)
	}
}

// endSilence runs after each response. If the member has been unresponsive, the bulk packet in flight was probably
// lost. Its long timeout would hold up the returns for which checks wait after a network partition.
func (s *controlStream) endSilence() {
	// A member that is short of CPU is late although no packet was lost.
	if s.timeouts >= silentAfter && ControlStream(s.stream) == ControlUrgent && s.client.timeoutFactor() == 1 {
		s.client.control[ControlBulk].resend()
	}
	s.timeouts = 0
}

// resend closes the connection of the packet in flight, so that send retries it. Any goroutine may call it.
func (s *controlStream) resend() {
	s.interruptions.Add(1)
	s.conn.interruptRequest()
}

// send sends the packet in the buffer and reads the response. stalls is the value of Client.stalls
// from before the packet was sent.
//
// A late packet is hedged (client_hedge.go). The same bytes are also retried once in two cases:
//
//   - The connection closed without a response. The server may have closed it while it was idle, or
//     the member may have died. A new connection shows which. If the member already has the packet,
//     it rejects the duplicate by its sequence number. See also resend.
//   - The member stalled, and requests a retry.
func (s *controlStream) send(until time.Time, stalls uint64) error {
	s.buf = s.finish(s.buf)
	first := s.roundTrip(s.buf, 0, until)
	err := first.err
	if first.sends > 1 && errors.Is(err, errStale) {
		return nil // an earlier attempt arrived
	}
	retryable := errors.Is(err, errConnBroken) || errors.Is(err, errAgain)
	if retryable && s.client.stalls.Load() == stalls && s.client.ctx.Err() == nil {
		reconnects, interruptions := s.conn.current == nil, s.interruptions.Load()
		err = s.roundTrip(s.buf, 0, until).err
		if reconnects && errors.Is(err, errConnBroken) && s.interruptions.Load() == interruptions {
			return fmt.Errorf("%w: %w", ErrHungUp, err)
		}
	}
	if errors.Is(err, httpmsg.StatusError(http.StatusBadGateway)) ||
		errors.Is(err, httpmsg.StatusError(http.StatusServiceUnavailable)) {
		return fmt.Errorf("%w: %w", ErrHungUp, err)
	}
	return err
}
