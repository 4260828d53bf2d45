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

// A requester is the part that streams of checks and control streams share. It sends one request at
// a time, and gives each a sequence number. Only the stream's goroutine may use it, except for
// conn.interrupt.
type requester struct {
	client      *Client
	stream      uint8         // the stream's number on the wire
	timeout     time.Duration // for one request, excluding the network delay
	measuresRTT bool          // the member responds immediately, so requests are samples of the round-trip time
	domain      seal.Domain   // of the requests
	template    template
	conn        connSlot
	sequence    uint64 // of the latest request; only increases
	nonce       []byte // of the latest request; authenticates its response
}

// A template is the constant start of each request of a stream: the HTTP head, space for the nonce,
// and the frame header.
type template struct {
	bytes   []byte
	frameAt int // offset of the frame
}

// streamsCreated counts the streams of this process. The sequence numbers of a stream start above
// those of all earlier streams. Otherwise:
//
//  1. n0 has sent batches 1 to 5000 to n1, considers n1 dead, and closes the client.
//  2. n1 was only partitioned, and returns with the same start ID. n0 creates a new client, whose
//     batches are 1, 2, …
//  3. n1 has cached the response to batch 5000. It rejects 4999 batches as stale, and serves the
//     next one from the cache, which allows hits that were never spent.
//
// The numbers suffice for 4 million streams of 4 × 10^12 batches each, which is seven years at
// 20,000 batches per second.
var streamsCreated atomic.Uint64

const sequenceBits = 42

func (c *Client) newRequester(
	path string, d seal.Domain, stream uint8, timeout time.Duration, appendHeader func([]byte, *frame.Header) []byte,
) requester {
	head := httpmsg.BeginRequest(path, c.cfg.Auth)
	h := frame.Header{
		Stream:        stream,
		Cluster:       c.cfg.Cluster.hash(),
		SenderStart:   c.cfg.Self.StartID,
		ReceiverStart: c.cfg.Peer.StartID,
		Name:          []byte(c.cfg.Self.Name),
	}
	return requester{
		client:   c,
		stream:   stream,
		timeout:  timeout,
		domain:   d,
		template: template{bytes: appendHeader(head, &h), frameAt: len(head)},
		sequence: streamsCreated.Add(1) << sequenceBits,
	}
}

// finish gives a request the next sequence number and seals it. Every retry sends exactly these bytes.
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

// roundTrip sends the latest request, and hedges it if the response is late. The response must have
// count entries. It returns the payload after the response header, which is valid until the next
// request. sends is how many times the whole request may have arrived.
//
// The errors are those of connSlot.exchange and openResponse.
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
		r.client.spareConns.closeAll() // they are probably dead too
	}
	return payload, sends, err
}

// exchange returns the first response to a request. If the request was hedged, the returned hedge
// counts the sends, and the caller must end it.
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

// resendAfter returns how long to wait before hedging a request of this size, or 0 if it must not
// be hedged.
func (r *requester) resendAfter(size int) time.Duration {
	c := r.client
	pause := time.Duration(c.rtt.resendAfter.Load())
	if pause == 0 {
		return 0
	}
	if r.domain == seal.ControlRequest {
		// All members exchange control messages constantly. In one data center, or in a large
		// cluster, hedging them would open hundreds of connections in a busy moment.
		if !c.rtt.distant.Load() || c.streams.limit.Load() == 1 || size > frame.MaxBatch {
			return 0
		}
	} else if r.stream == frame.RelayStream {
		pause *= 2 // the member makes a round trip of its own to the holder
	}
	return pause + time.Duration(size)*resendPerByte
}

var errMismatch = errors.New("peer: response does not match the batch")

// errStale means that the member has already seen this sequence number, and has no cached response
// for it.
var errStale = fmt.Errorf("%w: it already has this packet or a later one", ErrRefused)

// openResponse authenticates a response, checks that it belongs to the latest request, and converts
// its status to an error.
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
