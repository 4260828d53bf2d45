package peer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/internal/socket"
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
	"github.com/stint-limiter/stint/transport/peer/internal/httpmsg"
	"github.com/stint-limiter/stint/transport/peer/internal/seal"
)

// A requester is what a lane of checks and a lane of mail have in common. It sends one request at a
// time, and numbers them. All of it but conn.cut belongs to the goroutine of the lane.
type requester struct {
	client      *Client
	stream      uint8         // the lane's number on the wire
	timeout     time.Duration // of one request, without the round trip
	measuresRTT bool          // its requests show the round-trip time: the member answers them at once
	domain      seal.Domain   // of the requests
	template    template
	conn        connSlot
	sequence    uint64 // of the latest request; only rises
	nonce       []byte // of that request, in its bytes: the answer is checked with it
}

// A template is the beginning of each request of a lane: HTTP head, room for the mark, frame header.
type template struct {
	bytes   []byte
	frameAt int // where the frame begins
}

// streamsCreated counts the lanes that this process has made. The sequences of a lane begin above those
// of all lanes before it. Else:
//
//  1. n0 has sent batches 1 to 5000 to n1, believes that n1 is dead, and closes the pipe.
//  2. n1 was only cut off, and is back with the same start ID. n0 makes another pipe, whose batches
//     are 1, 2, …
//  3. n1 remembers batch 5000 of this start of n0. It refuses 4999 batches as old, and answers the
//     next one from memory: hits are allowed that were never spent.
//
// There is room for 4 million lanes with 4 × 10^12 batches each, which is seven years at 20,000
// batches a second.
var streamsCreated atomic.Uint64

const sequenceBits = 42

func (c *Client) newRequester(path string, d seal.Domain, stream uint8, timeout time.Duration, appendHeader func([]byte, *frame.Header) []byte) requester {
	begin := httpmsg.BeginRequest(path, c.cfg.Auth)
	h := frame.Header{Stream: stream, Cluster: c.cfg.Cluster.hash(), SenderStart: c.cfg.Self.StartID, ReceiverStart: c.cfg.Peer.StartID, Name: []byte(c.cfg.Self.Name)}
	return requester{client: c, stream: stream, timeout: timeout, domain: d, template: template{appendHeader(begin, &h), len(begin)}, sequence: streamsCreated.Add(1) << sequenceBits}
}

// finish gives a request the next sequence, and protects it. From here on it is sent with these
// bytes, however often.
func (r *requester) finish(request []byte) []byte {
	r.sequence++
	binary.LittleEndian.PutUint64(request[r.template.frameAt+frame.SequenceOffset:], r.sequence)
	request, r.nonce = httpmsg.EndMessage(request, r.template.frameAt, r.client.cfg.Auth, r.domain, nil)
	return request
}

// timeLimit returns how long the next request may take.
func (r *requester) timeLimit() time.Duration {
	return r.timeout + r.client.networkDelay(r.conn.current != nil)
}

// roundTrip sends the latest request, and again over other connections if the answer is late (resend.go).
// It returns what follows the header of the answer, which must have that count. The answer is good
// until the next request. sendings is how many times the request may have arrived whole.
//
// The errors are those of linkSlot.exchange and openAnswer.
func (r *requester) roundTrip(request []byte, count int, until time.Time) (payload []byte, sends int, err error) {
	a, sent, hedge := r.exchange(request, until)
	if err = a.err; err == nil {
		payload, err = r.openResponse(a.body, count)
		if err != nil && !errors.Is(err, errAgain) && !errors.Is(err, errStale) {
			r.conn.drop()
		}
	}
	if err == nil && r.measuresRTT {
		r.client.rtt.add(a.took, r.client.now())
	}
	switch {
	case hedge != nil:
		sends = hedge.end(err == nil || errors.Is(err, errStale))
	case sent:
		sends = 1
	}
	if socket.IsTimeout(err) {
		r.client.spareConns.closeAll() // they have probably gone silent too
	}
	return payload, sends, err
}

// exchange returns the first response to a request. If it has taken a race, that one knows how
// often the request was sent, and the caller must end it.
func (r *requester) exchange(request []byte, until time.Time) (a attempt, sent bool, _ *hedge) {
	c := r.client
	pause := r.resendAfter(len(request))
	if pause == 0 {
		a, sent = r.conn.exchange(c.ctx, c, request, maxResponseBody, until)
		return a, sent, nil
	}
	sentAt := time.Now()
	if conn := r.conn.current; conn == nil {
		pause += c.networkDelay(true)
	} else {
		readBy := sentAt.Add(min(pause, until.Sub(sentAt)))
		body, keepAlive, sent, err := conn.send(request, maxResponseBody, readBy, until)
		if !sent || !socket.IsTimeout(err) {
			if !keepAlive {
				r.conn.drop()
			}
			return attempt{body: body, took: time.Since(sentAt), err: wrapBroken(err)}, sent, nil
		}
	}
	hedge, a := c.hedge(request, r.conn.swap(nil), sentAt, pause, until)
	r.conn.swap(a.conn)
	return a, false, hedge
}

// resendAfter returns how long to wait before a request of this size is sent again. 0: it is not.
func (r *requester) resendAfter(size int) time.Duration {
	c := r.client
	pause := time.Duration(c.rtt.resendAfter.Load())
	if pause == 0 {
		return 0
	}
	if r.domain == seal.ControlRequest {
		// All members send mail to each other all the time. In one data centre, or in a large
		// cluster, a busy moment would cost hundreds of new connections.
		if !c.rtt.distant.Load() || c.streams.limit.Load() == 1 || size > frame.MaxBatch {
			return 0
		}
	} else if r.stream == frame.RelayStream {
		pause *= 2 // the member asks the holder in turn
	}
	return pause + time.Duration(size)*resendPerByte
}

var errMismatch = errors.New("peer: response does not match the batch")

// errStale is the answer to a request that the member has had before, and whose answer it does not
// have.
var errStale = fmt.Errorf("%w: it already has this packet or a later one", ErrRefused)

// openResponse checks that an answer belongs to the latest request, and that the member has taken the
// request. Else the error says why not.
func (r *requester) openResponse(body []byte, count int) ([]byte, error) {
	payload, _, ok := r.client.cfg.Auth.Open(r.domain.Response(), r.nonce, body)
	if !ok {
		return nil, errMismatch
	}
	var h frame.ResponseHeader
	rest, err := frame.ReadResponseHeader(payload, &h)
	if err != nil {
		return nil, err
	}
	if h.SenderStart != r.client.cfg.Self.StartID || h.Sequence != r.sequence || h.Stream != r.stream {
		return nil, errMismatch
	}
	switch h.Status {
	case frame.StatusOK:
		if h.ReceiverStart != r.client.cfg.Peer.StartID || h.Count != count {
			return nil, errMismatch
		}
		return rest, nil
	case frame.StatusRestarted:
		return nil, ErrRestarted
	case frame.StatusSuperseded:
		return nil, ErrSuperseded
	case frame.StatusDiffers:
		return nil, ErrDiffers
	case frame.StatusAgain:
		return nil, errAgain
	case frame.StatusRefused:
		return nil, fmt.Errorf("%w: %s", ErrRefused, rest)
	case frame.StatusStale:
		return nil, errStale
	}
	return nil, fmt.Errorf("%w: too many senders", ErrRefused)
}
