package peer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/stint-limiter/stint/transport/internal/socket"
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

// A ControlStream is one of the two lanes of mail. A packet in one lane does not wait for packets in the
// other.
type ControlStream uint8

const (
	ControlUrgent ControlStream = iota // for short messages that another member waits for
	ControlBulk                        // for messages with lines
	ControlStreams
)

var controlStreamNames = [ControlStreams]string{"urgent", "bulk"}

func (l ControlStream) String() string {
	if l < ControlStreams {
		return controlStreamNames[l]
	}
	return "unknown"
}

// A packet of mail on the wire, little-endian, with the bytes of each field:
//
//	header  that of frames (frameheader.go) with lane 1, zero 3
//	packet  as package mail writes it
//
// The answer is the header of a batch's answer with a count of 0. If its status is statusRefused, a
// text follows.
//
// The sequences of a lane only rise, also from one pipe to the next (lanesMade). A packet with a
// lower sequence than the latest is refused: its sender has given it up, or it is a recording.
const controlMagic = 'S' | 'p'<<8 | 'm'<<16 | frameVersion<<24

// keepPacketBytes is the capacity up to which a lane keeps its buffer while no mail waits.
const keepPacketBytes = 256 << 10

var (
	errControlStream = errors.New("peer: control message lane out of range")
	errControlZero   = errors.New("peer: unknown control message flags")
)

func appendControlHeader(b []byte, h *frameHeader) []byte {
	return h.append(b, controlMagic, [4]byte{h.stream})
}

// readControlHeader reads the header of a packet of mail, and returns the packet.
func readControlHeader(b []byte, h *frameHeader) ([]byte, error) {
	b, typeFields, err := h.read(b, controlMagic)
	if err != nil {
		return nil, err
	}
	h.stream = typeFields[0]
	if h.stream >= uint8(ControlStreams) {
		return nil, errControlStream
	}
	if typeFields[1]|typeFields[2]|typeFields[3] != 0 {
		return nil, errControlZero
	}
	return b, nil
}

// A controlStream sends the packets of one lane.
type controlStream struct {
	requester
	ready chan struct{} // has room for one: full if MailReady was called since the goroutine last waited
	buf   []byte        // the latest request; belongs to the goroutine

	timeouts    int   // packets that have timed out since the member was last heard
	heardBefore int64 // Pipe.lastHeard before the first of them
}

func newControlStream(p *Client, id ControlStream) *controlStream {
	timeout := p.cfg.ControlTimeout
	if id == ControlBulk {
		timeout *= bulkAttempts
	}
	l := &controlStream{requester: p.newRequester(ControlPath, controlRequest, uint8(id), timeout, appendControlHeader), ready: make(chan struct{}, 1)}
	l.measuresRTT = id == ControlUrgent
	return l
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
func (p *Client) ControlReady(stream ControlStream) {
	if int(stream) >= len(p.control) {
		return
	}
	select {
	case p.control[stream].ready <- struct{}{}:
	default:
	}
}

// run is the lane's goroutine.
func (l *controlStream) run() {
	defer l.conn.drop()
	id := ControlStream(l.stream)
	for l.client.ctx.Err() == nil {
		l.buf = l.client.cfg.NextPacket(id, append(l.buf[:0], l.template.bytes...))
		n := len(l.buf) - len(l.template.bytes)
		if n <= 0 {
			if cap(l.buf) > keepPacketBytes {
				l.buf = nil // the next packet may come much later
			}
			select {
			case <-l.ready:
			case <-l.client.ctx.Done():
			}
			continue
		}
		if err := l.deliver(n); err != nil {
			l.client.stats.Undelivered.Add(1)
			if l.client.cfg.Undelivered != nil {
				l.client.cfg.Undelivered(id, fmt.Errorf("control message (%s) to %q at %s: %w", id, l.client.cfg.Peer.Name, l.client.cfg.Addr, err))
			}
			continue
		}
		l.client.stats.Delivered.Add(1)
	}
}

// deliver sends the packet of n bytes at the end of the buffer.
func (l *controlStream) deliver(n int) error {
	p := l.client
	if n > MaxPacket {
		return fmt.Errorf("packet of %d bytes exceeds the maximum of %d", n, MaxPacket)
	}
	if err := p.ended.Load(); err != nil {
		return *err
	}
	stalls := p.stalls.Load()
	limit := l.timeLimit()
	until := time.Now().Add(limit)
	var err error
	if p.cfg.DeliverPacket != nil {
		err = p.cfg.DeliverPacket(p.ctx, l.buf[len(l.template.bytes):], until)
	} else {
		err = l.send(until, stalls)
	}
	// nobody knows how old the answer is
	stalled := p.stalls.Load() != stalls || (err == nil && time.Now().After(until))
	switch {
	case err == nil && !stalled:
		p.closeCircuit()
		p.recordResponse(p.now())
		return nil
	case p.ctx.Err() != nil:
		return ErrClosed
	case p.endIf(err):
	case stalled:
		return errStalled
	case socket.IsTimeout(err):
		err = fmt.Errorf("no response within %v: %w", limit, context.DeadlineExceeded)
		l.recordTimeout(err)
	}
	return err
}

// silentAfter is how many packets in a row must time out before the member counts as silent.
const silentAfter = 3

// recordTimeout keeps the circuit open while the member is silent. Otherwise a check would wait for its
// timeout each time the circuit closes, and then as long again if the successor is silent too.
func (l *controlStream) recordTimeout(err error) {
	if heard := l.client.lastHeard.Load(); heard != l.heardBefore {
		l.heardBefore, l.timeouts = heard, 0
	}
	l.timeouts++
	if l.timeouts >= silentAfter {
		l.client.openCircuit(err)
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
func (l *controlStream) send(until time.Time, stalls uint64) error {
	l.buf = l.finish(l.buf)
	_, sends, err := l.roundTrip(l.buf, 0, until)
	if sends > 1 && errors.Is(err, errStale) {
		return nil // an earlier sending has arrived
	}
	if (errors.Is(err, errConnBroken) || errors.Is(err, errAgain)) && l.client.stalls.Load() == stalls && l.client.ctx.Err() == nil {
		reconnects := l.conn.current == nil
		_, _, err = l.roundTrip(l.buf, 0, until)
		if reconnects && errors.Is(err, errConnBroken) {
			return fmt.Errorf("%w: %w", ErrHungUp, err)
		}
	}
	if errors.Is(err, httpError(http.StatusBadGateway)) || errors.Is(err, httpError(http.StatusServiceUnavailable)) {
		return fmt.Errorf("%w: %w", ErrHungUp, err)
	}
	return err
}
