package httpserver

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/socket"
)

// A conn is the connection that fasthttp reads from and writes to. It adds to a net.Conn:
//
//   - It passes a deadline on when it is about to read or write. So it can change what fasthttp has
//     asked for.
//   - While it waits for the next request, it answers requests with a known head itself
//     (repeat.go), and it can be told to end.
//   - It closes in stages, so that the last answer arrives (socket.Linger).
//
// All methods but Waits and End are called by the goroutine that serves the connection.
type conn struct {
	net.Conn
	server   *Server
	accepted net.Conn // the connection from the listener; Conn may be a faster way to use it

	readDeadline, writeDeadline time.Time // the deadlines; zero: there is none
	fresh                       bool      // no byte has arrived yet
	waiting                     bool      // the connection waits for the first byte of a request
	responded                   bool      // nothing was read since the last answer was written
	handshakeFailed             bool      // the TLS handshake has failed
	cached                      cachedHead
	guardVersion                uint64 // Server.forgets before the guard looked at the present request

	// the next answer is the last one; if no request is on its way, the connection ends at once
	closing  atomic.Bool
	lingers  atomic.Bool     // the client has its last answer, and may still be sending
	lastUsed atomic.Int64    // Unix nanoseconds of the last request
	body     bodyReservation // what the body of the present request has of the memory for bodies
	work     int64           // what the present request has taken of it to be decided and answered
	// of the present request; fasthttp keeps its buffers for the connection's next one
	ctx *fasthttp.RequestCtx
}

// maxIdleBuffer is how large a buffer a connection may keep while it waits for its next request.
const maxIdleBuffer = 8 << 10

// closeGrace is how long a connection that was told to end waits for a request that may be on its way.
const closeGrace = 50 * time.Millisecond

// longAgo is a deadline that ends any wait.
var longAgo = time.Unix(1, 0)

// A tlsConn is a conn that fasthttp recognises as TLS.
type tlsConn struct{ *conn }

// conn returns the connection that fasthttp gets, or a tlsConn of it.
func (s *Server) conn(nc net.Conn) *conn {
	c := &conn{Conn: socket.Direct(nc), accepted: nc, server: s, fresh: true, waiting: true}
	c.lastUsed.Store(time.Now().UnixNano())
	return c
}

// connOf returns the conn behind a connection from fasthttp, or nil if there is none.
func connOf(nc net.Conn) *conn {
	switch c := nc.(type) {
	case *conn:
		return c
	case *tlsConn:
		return c.conn
	}
	return nil
}

// connStateChanged is called by fasthttp when the state of a connection changes.
func (s *Server) connStateChanged(nc net.Conn, state fasthttp.ConnState) {
	// fasthttp calls a new connection active before it has read anything.
	c := connOf(nc)
	if c == nil || c.fresh {
		return
	}
	c.waiting = state == fasthttp.StateIdle
	if c.waiting {
		if c.ctx != nil {
			c.ctx.Request.ReleaseBody(maxIdleBuffer)
			c.ctx.Response.ReleaseBody(maxIdleBuffer)
			c.ctx = nil
		}
		c.releaseMemory()
	}
}

// Handshake and ConnectionState are the methods by which fasthttp recognises TLS.
func (c *tlsConn) Handshake() error {
	if err := c.accepted.SetDeadline(c.readDeadline); err != nil {
		return err
	}
	err := c.accepted.(*tls.Conn).Handshake()
	c.handshakeFailed = err != nil
	var plain tls.RecordHeaderError
	if errors.As(err, &plain) && plain.Conn != nil && looksLikeHTTP(plain.RecordHeader[:]) {
		// Without an answer the client would only see that the connection ends. The status tells
		// clients that nothing was decided.
		p := transport.Problem{Status: fasthttp.StatusUpgradeRequired, Detail: "this port requires TLS: use https://", Check: -1}
		body := p.AppendJSON(nil)
		head := appendHead(nil, p.Status, time.Now(), transport.ProblemType, len(body), "Upgrade: TLS/1.2\r\nConnection: close\r\n")
		if _, err := plain.Conn.Write(append(head, body...)); err == nil {
			socket.Linger(plain.Conn, socket.LingerSilence)
		}
	}
	return err
}

// looksLikeHTTP reports whether a connection begins with a request of HTTP, not with TLS.
func looksLikeHTTP(first []byte) bool {
	for _, method := range []string{"GET /", "HEAD ", "POST ", "PUT /", "OPTIO", "DELET", "PATCH"} {
		if string(first) == method {
			return true
		}
	}
	return false
}

func (c *tlsConn) ConnectionState() tls.ConnectionState {
	return c.accepted.(*tls.Conn).ConnectionState()
}

// Read is called by fasthttp.
func (c *conn) Read(b []byte) (int, error) {
	if c.handshakeFailed {
		// fasthttp reads in spite of the failure. A handshake that took too long fails each read at
		// once with a timeout, which await would take for its own and try again, without a pause.
		return 0, io.EOF
	}
	if !c.waiting {
		return c.readRest(b)
	}
	if c.fresh {
		// fasthttp starts the ReadTimeout of the first request here. But proxies open connections
		// long before they need them, so the idle timeout holds until the first byte.
		_ = c.SetReadDeadline(time.Now().Add(c.server.config.IdleTimeout))
	}
	n, err := 0, error(nil)
	if c.cached.door != nil {
		n, err = c.readFastPath(b)
	} else {
		n, err = c.await(b)
	}
	if c.fresh && n > 0 {
		c.fresh, c.waiting = false, false
		_ = c.SetReadDeadline(time.Now().Add(c.server.config.ReadTimeout))
	}
	return n, err
}

// releaseMemory gives back the memory of a large request. Until its answer was sent, the client may
// have kept it there by not reading.
func (c *conn) releaseMemory() {
	c.body.release()
	if c.work > 0 {
		c.server.config.Bodies.Give(c.work)
		c.work = 0
	}
}

// requestGrace is how long a request may take to arrive if its connection was told to end. If it has
// already taken longer, it has lastLook.
const requestGrace = 500 * time.Millisecond

// readRest reads the rest of a request.
func (c *conn) readRest(b []byte) (int, error) {
	for {
		err := c.Conn.SetReadDeadline(c.readDeadline)
		// another connection has its place. As in await, this comes after the deadline
		if c.closing.Load() && !c.server.draining.Load() {
			arrives := time.Since(c.readDeadline.Add(-c.server.config.ReadTimeout))
			if by := time.Now().Add(max(requestGrace-arrives, closeGrace)); by.Before(c.readDeadline) {
				c.readDeadline = by
				err = c.Conn.SetReadDeadline(by)
			}
		}
		if err != nil {
			return 0, err
		}
		if c.body.evicted() { // after the deadline, too
			return 0, os.ErrDeadlineExceeded
		}
		n, err := c.Conn.Read(b)
		c.responded = false
		if c.body.arriving {
			c.body.transfer.Received(n)
		}
		if n > 0 || !c.isWakeup(err) {
			return n, err
		}
	}
}

// await reads the first bytes of the next request. If none arrives in time, it returns io.EOF, and
// fasthttp closes the connection without an answer.
func (c *conn) await(b []byte) (int, error) {
	for {
		if err := c.waitUntil(c.readDeadline); err != nil {
			return 0, err
		}
		// End sets last before it wakes this goroutine. So either last is true here, or End wakes
		// the Read below.
		last := c.closing.Load()
		if last {
			if err := c.Conn.SetReadDeadline(time.Now().Add(closeGrace)); err != nil {
				return 0, err
			}
		}
		n, err := c.Conn.Read(b)
		c.responded = false
		switch {
		case n > 0 || !socket.IsTimeout(err):
			return n, err
		case last || !c.isWakeup(err):
			return 0, io.EOF
		}
	}
}

// isLast reports whether the next answer is the connection's last.
func (c *conn) isLast() bool { return c.server.draining.Load() || c.closing.Load() }

// Waits implements budget.Conn. While a request runs, the connection can be told to end, too.
func (c *conn) Waits() int64 { return c.lastUsed.Load() }

// Unread implements budget.Conn. After End, the connection looks once more for a request.
func (c *conn) Unread() bool { return false }

// End makes the next answer the last one. If no request is on its way, the connection ends at once.
// Any goroutine may call End.
func (c *conn) End() (closed bool) {
	c.closing.Store(true)
	if c.lingers.Load() && !c.server.draining.Load() {
		nc := c.accepted
		if t, ok := nc.(*tls.Conn); ok {
			nc = t.NetConn() // to close TLS may take a while
		}
		return nc.Close() == nil
	}
	_ = c.Conn.SetReadDeadline(longAgo) // wakes await
	return false
}

// isWakeup reports whether err comes from a deadline that was only set to wake the reader, before the
// time for reading is over.
func (c *conn) isWakeup(err error) bool {
	return socket.IsTimeout(err) && time.Now().Before(c.readDeadline)
}

// waitUntil sets a deadline for the first bytes of the next request.
func (c *conn) waitUntil(deadline time.Time) error {
	c.lastUsed.Store(c.readDeadline.Add(-c.server.config.IdleTimeout).UnixNano())
	return c.Conn.SetReadDeadline(deadline)
}

// SetDeadline, SetReadDeadline and SetWriteDeadline are called by fasthttp.
func (c *conn) SetDeadline(t time.Time) error {
	c.readDeadline, c.writeDeadline = t, t
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	// fasthttp sets the time for an answer only when it has one. A 100 Continue goes out before
	// that, and so does the answer to what cannot be read.
	c.readDeadline, c.writeDeadline = t, t.Add(c.server.config.WriteTimeout)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.writeDeadline = t
	return nil
}

func (c *conn) Write(b []byte) (int, error) {
	if err := c.Conn.SetWriteDeadline(c.writeDeadline); err != nil {
		return 0, err
	}
	c.responded = true
	return c.Conn.Write(b)
}

// Close closes the connection. If the last thing on it was an answer, it closes in stages.
func (c *conn) Close() error {
	c.body.arrived() // nothing more will, and an eviction would disturb the stages
	if c.responded {
		c.lingers.Store(true)
		silence := socket.LingerSilence
		if c.closing.Load() && !c.server.draining.Load() {
			silence = socket.LingerLast
		}
		socket.Linger(c.accepted, silence)
	}
	c.releaseMemory()
	c.server.conns.Remove(c)
	return c.Conn.Close()
}
