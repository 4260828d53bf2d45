package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stint-limiter/stint/transport/internal/socket"
	"github.com/stint-limiter/stint/transport/peer/internal/httpmsg"
)

// A clientConn is one HTTP connection to a peer. It sends each request once. Its user decides what to do
// when the connection breaks, because only the user knows whether the request may be sent again. A
// general HTTP client sends some requests again by itself, and has a goroutine for idle
// connections.
type clientConn struct {
	netConn  net.Conn
	buf      []byte // buf[:have] has been read of the answer
	filled   int
	inFlight atomic.Bool // a request has no answer yet
}

var (
	errConnect    = errors.New("connect")
	errConnBroken = errors.New("connection closed without a response")
)

// dial connects to the member. Its error wraps errConnect, and also ErrUnreachable if no process
// listens there.
func (c *Client) dial(ctx context.Context, until time.Time) (*clientConn, error) {
	cfg, began := &c.cfg, time.Now()
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	netConn, err := cfg.Dial(ctx, cfg.Addr)
	if errors.Is(err, syscall.ECONNREFUSED) {
		err = fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w to %s: %w", errConnect, cfg.Addr, err)
	}
	c.rtt.connect.Store(int64(time.Since(began)))
	return newClientConn(socket.Direct(netConn)), nil
}

func newClientConn(netConn net.Conn) *clientConn {
	return &clientConn{netConn: netConn, buf: make([]byte, 16<<10)}
}

// smallRequest is the size up to which a request fits into the send buffer of any socket.
const smallRequest = 8 << 10

// send sends a request, and waits for the answer until readBy. It returns the body of the answer,
// which is good until the next request, also if the connection is closed. keep says that the
// connection can be used again. sent says that the request may have arrived whole. If it was sent
// and the error is a timeout, await can go on waiting.
func (conn *clientConn) send(request []byte, maxSize int, readBy, writeBy time.Time) (body []byte, keepAlive, sent bool, err error) {
	err = conn.netConn.SetDeadline(readBy)
	if err == nil && len(request) > smallRequest {
		err = conn.netConn.SetWriteDeadline(writeBy)
	}
	if err != nil {
		return nil, false, false, err
	}
	conn.inFlight.Store(true)
	conn.filled, sent, err = socket.Exchange(conn.netConn, request, conn.buf, nil)
	if !sent {
		return nil, false, false, err
	}
	body, keepAlive, err = conn.readResponse(err, maxSize)
	return body, keepAlive, true, err
}

// await waits for the answer to the request that begin has sent.
//
// If it runs out of time, it looks once more for the answer. An answer that has arrived counts,
// also when it is read late:
//
//  1. n0 sends a batch. n1 decides it and answers within a millisecond.
//  2. n0 gets no processor until the time of the answer is over.
//  3. n0 runs again. Its timers fire first, so the read ends with a timeout, and the answer still
//     lies in the socket.
//
// If that were a failure, the checks would go to another member, and hits would count twice. And if
// many nodes lack processor time, each would connect anew to all others.
func (conn *clientConn) await(maxSize int, until time.Time) (body []byte, keepAlive bool, err error) {
	if time.Now().Before(until) {
		if err := conn.netConn.SetReadDeadline(until); err != nil {
			return nil, false, err
		}
		body, keepAlive, err = conn.readResponse(nil, maxSize)
		if !socket.IsTimeout(err) {
			return body, keepAlive, err
		}
	}
	if err := conn.netConn.SetReadDeadline(time.Now().Add(finalReadTimeout)); err != nil {
		return nil, false, err
	}
	return conn.readResponse(nil, maxSize)
}

// readResponse reads until an answer is complete. The body may have at most most bytes. err is the error
// that the last read ended with. The buffer grows with the bytes that have come, not with the
// length that the head names.
func (conn *clientConn) readResponse(err error, maxSize int) (body []byte, keepAlive bool, _ error) {
	at := -1
	for {
		at = bytes.Index(conn.buf[:min(conn.filled, httpmsg.MaxHead)], []byte(httpmsg.HeadEnd))
		if at >= 0 {
			break
		}
		if err != nil {
			return nil, false, err
		}
		if conn.filled >= httpmsg.MaxHead {
			return nil, false, httpmsg.ErrHead
		}
		var n int
		n, err = conn.netConn.Read(conn.buf[conn.filled:])
		conn.filled += n
	}
	code, h, err := httpmsg.ParseResponseHead(conn.buf[:at])
	if err != nil {
		return nil, false, err
	}
	if code != http.StatusOK {
		return nil, false, httpmsg.StatusError(code)
	}
	if h.Length > maxSize {
		return nil, false, fmt.Errorf("response of %d bytes exceeds the maximum of %d", h.Length, maxSize)
	}
	from := at + len(httpmsg.HeadEnd)
	to := from + h.Length
	for conn.filled < to {
		if conn.filled == len(conn.buf) {
			conn.buf = append(conn.buf, make([]byte, min(len(conn.buf), to-conn.filled))...)
		}
		n, err := conn.netConn.Read(conn.buf[conn.filled:])
		conn.filled += n
		if err != nil && conn.filled < to {
			return nil, false, err
		}
	}
	conn.inFlight.Store(false)
	// Only one answer was asked for. With more bytes behind it, the connection is not kept.
	return conn.buf[from:to], h.KeepAlive && conn.filled == to, nil
}

// A connSlot is where a goroutine keeps the link that it uses, so that others can close its
// connection. Only that goroutine writes link, and it may read link without the lock. The link
// itself belongs to the goroutine, too: others do nothing but close it.
type connSlot struct {
	mu      sync.Mutex  // protects link
	current *clientConn // nil: there is no connection
}

// exchange sends a request once, and waits for the answer. It connects if it must, and closes a
// connection that cannot be used again. Whoever ends ctx must call cut afterwards. Its errors wrap
// errConnect or errBroke, or are timeouts or an httpError.
func (s *connSlot) exchange(ctx context.Context, c *Client, request []byte, maxSize int, until time.Time) (a attempt, sent bool) {
	if s.current == nil {
		conn, err := c.dial(ctx, until)
		if err != nil {
			return attempt{err: err}, false
		}
		s.swap(conn)
		if ctx.Err() != nil { // cut may have come before the link
			s.drop()
			return attempt{err: ctx.Err()}, false
		}
	}
	sentAt := time.Now()
	body, keepAlive, sent, err := s.current.send(request, maxSize, until, until)
	if sent && socket.IsTimeout(err) {
		body, keepAlive, err = s.current.await(maxSize, until)
	}
	if !keepAlive {
		s.drop()
	}
	return attempt{body: body, took: time.Since(sentAt), err: wrapBroken(err)}, sent
}

// wrapBroken wraps errBroke around the error of a connection, unless it is a timeout or an httpError.
func wrapBroken(err error) error {
	if err == nil || socket.IsTimeout(err) || errors.As(err, new(httpmsg.StatusError)) {
		return err
	}
	return fmt.Errorf("%w: %w", errConnBroken, err)
}

// swap puts a link into the slot, and returns the one that was there. Both may be nil.
func (s *connSlot) swap(conn *clientConn) *clientConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.current
	s.current = conn
	return old
}

// drop closes the connection and forgets it.
func (s *connSlot) drop() { s.swap(nil).close() }

// interrupt closes the connection. The goroutine that uses it notices.
func (s *connSlot) interrupt() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current.close()
}

// close closes the connection. If a request has no answer, the system forgets it with the
// connection. Else it would go on sending:
//
//  1. The network between n0 and n1 is cut. n0 sends a batch that takes hits back, gets no answer,
//     and gives up.
//  2. The network is whole again after ten seconds, and n0's system sends the batch once more.
//  3. n1 takes back hits that came after the batch, and more pass than the limit allows.
func (conn *clientConn) close() {
	if conn == nil {
		return
	}
	if conn.inFlight.Load() {
		socket.Abort(conn.netConn)
	}
	conn.netConn.Close()
}
