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

	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/httpmsg"
	"github.com/stint-limiter/stint/transport/sys/socket"
)

// A clientConn is one HTTP connection to a peer. It never retries. Only the caller knows whether a
// request is safe to send again, whereas net/http retries some requests on its own and keeps
// goroutines for idle connections.
type clientConn struct {
	netConn  net.Conn
	buf      []byte // buf[:filled] is the part of the response read so far
	filled   int
	inFlight atomic.Bool // a request has no response yet
}

var (
	errConnect    = errors.New("connect")
	errConnBroken = errors.New("connection closed without a response")
)

// dial connects to the member. Its error wraps errConnect, and also ErrUnreachable if no process
// listens there.
func (c *Client) dial(ctx context.Context, deadline time.Time) (*clientConn, error) {
	cfg, began := &c.cfg, time.Now()
	ctx, cancel := context.WithDeadline(ctx, deadline)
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

// smallRequest is the size up to which a request fits into the send buffer of any socket, so that
// writing it cannot block.
const smallRequest = 8 << 10

// send writes a request and waits for the response until readBy. The returned body is valid until
// the next request, even if the connection is closed. keepAlive reports whether the connection can
// be reused, and sent whether the whole request may have arrived. After a timeout with sent set,
// await can keep waiting.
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

// await waits for the response to the request that send wrote.
//
// After the deadline it tries one more read, because a response that has arrived counts even if it
// is read late:
//
//  1. n0 sends a batch. n1 decides it and responds within a millisecond.
//  2. n0 gets no CPU until the deadline has passed.
//  3. n0 runs again. Its timers fire first, so the read times out with the response in the socket.
//
// If that were a failure, the checks would go to another member and their hits would count twice.
// And if many nodes were short of CPU, each would reconnect to all the others.
func (conn *clientConn) await(maxSize int, deadline time.Time) (body []byte, keepAlive bool, err error) {
	if time.Now().Before(deadline) {
		if err := conn.netConn.SetReadDeadline(deadline); err != nil {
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

// readResponse reads until a response is complete. The body may have at most maxSize bytes. err is
// the error of the previous read. The buffer grows with the bytes received, not with the length
// that the head claims.
func (conn *clientConn) readResponse(err error, maxSize int) (body []byte, keepAlive bool, _ error) {
	headLen := -1
	for {
		headLen = bytes.Index(conn.buf[:min(conn.filled, httpmsg.MaxHead)], []byte(httpmsg.HeadEnd))
		if headLen >= 0 {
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
	code, h, err := httpmsg.ParseResponseHead(conn.buf[:headLen])
	if err != nil {
		return nil, false, err
	}
	if code != http.StatusOK {
		return nil, false, httpmsg.StatusError(code)
	}
	if h.Length > maxSize {
		return nil, false, fmt.Errorf("response of %d bytes exceeds the maximum of %d", h.Length, maxSize)
	}
	bodyStart := headLen + len(httpmsg.HeadEnd)
	bodyEnd := bodyStart + h.Length
	for conn.filled < bodyEnd {
		if conn.filled == len(conn.buf) {
			conn.buf = append(conn.buf, make([]byte, min(len(conn.buf), bodyEnd-conn.filled))...)
		}
		n, err := conn.netConn.Read(conn.buf[conn.filled:])
		conn.filled += n
		if err != nil && conn.filled < bodyEnd {
			return nil, false, err
		}
	}
	conn.inFlight.Store(false)
	// Extra bytes after the response violate the protocol, so the connection is then not reused.
	return conn.buf[bodyStart:bodyEnd], h.KeepAlive && conn.filled == bodyEnd, nil
}

// A connSlot holds the connection of one goroutine, so that other goroutines can close it. Only the
// owner writes current, so it may read current without the lock. Other goroutines do nothing with
// the connection except close it.
type connSlot struct {
	mu      sync.Mutex  // protects current
	current *clientConn // nil if not connected
}

// exchange sends a request once and waits for the response. It connects if necessary, and closes a
// connection that cannot be reused. Whoever cancels ctx must then call interrupt. An error wraps
// errConnect or errConnBroken, or is a timeout or an httpmsg.StatusError.
func (s *connSlot) exchange(ctx context.Context, c *Client, request []byte, maxSize int, deadline time.Time) (a attempt, sent bool) {
	if s.current == nil {
		conn, err := c.dial(ctx, deadline)
		if err != nil {
			return attempt{err: err}, false
		}
		s.swap(conn)
		if ctx.Err() != nil { // interrupt may have run before the slot was filled
			s.drop()
			return attempt{err: ctx.Err()}, false
		}
	}
	sentAt := time.Now()
	body, keepAlive, sent, err := s.current.send(request, maxSize, deadline, deadline)
	if sent && socket.IsTimeout(err) {
		body, keepAlive, err = s.current.await(maxSize, deadline)
	}
	if !keepAlive {
		s.drop()
	}
	return attempt{body: body, took: time.Since(sentAt), err: wrapBroken(err)}, sent
}

// wrapBroken wraps a connection's error in errConnBroken, unless it is a timeout or an HTTP status.
func wrapBroken(err error) error {
	if err == nil || socket.IsTimeout(err) || errors.As(err, new(httpmsg.StatusError)) {
		return err
	}
	return fmt.Errorf("%w: %w", errConnBroken, err)
}

// swap replaces the connection and returns the previous one. Both may be nil.
func (s *connSlot) swap(conn *clientConn) *clientConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.current
	s.current = conn
	return old
}

// drop closes the connection and empties the slot.
func (s *connSlot) drop() { s.swap(nil).close() }

// interrupt closes the connection from another goroutine, which fails the owner's read or write.
func (s *connSlot) interrupt() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current.close()
}

// interruptRequest is like interrupt, but spares an idle connection.
func (s *connSlot) interruptRequest() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil && s.current.inFlight.Load() {
		s.current.close()
	}
}

// close closes the connection. If a request is in flight, it resets the connection so that the
// kernel stops retransmitting. Otherwise:
//
//  1. During a network partition, n0 sends a batch with refunds to n1, times out and gives up.
//  2. The partition heals after ten seconds, and n0's kernel retransmits the batch.
//  3. n1 refunds hits that were spent after the batch, and admits more than the limit allows.
func (conn *clientConn) close() {
	if conn == nil {
		return
	}
	if conn.inFlight.Load() {
		socket.Abort(conn.netConn)
	}
	conn.netConn.Close()
}
