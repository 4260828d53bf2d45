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
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/server/httpcall"
	"github.com/stint-limiter/stint/transport/sys/socket"
)

// A conn wraps the net.Conn that fasthttp uses:
//
//   - It applies deadlines only when it reads or writes, so it can override those from fasthttp.
//   - Between requests, it serves the fast path (fastpath.go) and can be told to close.
//   - It does a lingering close, so that the last response is delivered (socket.Linger).
//
// Only Waits and End may be called from outside the goroutine that serves the connection.
type conn struct {
	net.Conn
	server   *Server
	accepted net.Conn // as returned by the listener; Conn may be a faster wrapper of it

	readDeadline, writeDeadline time.Time // zero means none
	fresh                       bool      // no byte has arrived yet
	waiting                     bool      // the connection waits for the first byte of a request
	responded                   bool      // nothing was read since the last response was written
	pipelined                   int       // responses since the last yield whose requests had arrived with earlier ones
	checkReadAt                 time.Time // of the last call of HasGivenUp
	isDeciding                  bool      // that call has returned false, and nothing was written since
	watch                       responseWatch
	handshakeFailed             bool
	isOutsider                  bool // see Config.Outsiders
	cached                      cachedHead
	guardVersion                uint64 // Server.guardVersion before the guard saw the current request

	// closing makes the next response the last. An idle connection closes after closeGrace.
	closing  atomic.Bool
	lingers  atomic.Bool     // the last response is sent, but the client may still be sending
	lastUsed atomic.Int64    // Unix nanoseconds of the last request
	body     bodyReservation // the current request's part of Config.Bodies
	work     int64           // the working memory that the current request took from Config.Bodies
	// ctx is the current request. fasthttp reuses its buffers for the next one.
	ctx *fasthttp.RequestCtx
}

// A responseWatch has the arguments of conn.Watch. It is zero once the next request is awaited.
type responseWatch struct {
	watcher httpcall.Watcher
	checks  int
	since   time.Time
}

// maxIdleBuffer is the largest body buffer that an idle connection keeps.
const maxIdleBuffer = 8 << 10

// closeGrace is how long a closing connection waits for a request that may be in flight.
const closeGrace = 50 * time.Millisecond

// longAgo is a deadline that interrupts any blocked read.
var longAgo = time.Unix(1, 0)

// A tlsConn is a conn that fasthttp recognises as TLS.
type tlsConn struct{ *conn }

// conn wraps an accepted connection.
func (s *Server) conn(nc net.Conn) *conn {
	c := &conn{Conn: socket.Direct(nc), accepted: nc, server: s, fresh: true, waiting: true}
	c.isOutsider = s.config.Outsiders != nil && s.config.Outsiders.IsOutsider(door.RemoteAddress(nc))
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

// connStateChanged is fasthttp's ConnState hook.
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
		// Without a response the client would see only a closed connection. The status also tells
		// it that nothing was decided.
		p := transport.Problem{
			Status: fasthttp.StatusUpgradeRequired,
			Detail: "this port requires TLS: use https://",
			Check:  -1,
		}
		body := p.AppendJSON(nil)
		head := appendHead(nil, p.Status, time.Now(), transport.ProblemType, len(body), "Upgrade: TLS/1.2\r\nConnection: close\r\n")
		if _, err := plain.Conn.Write(append(head, body...)); err == nil {
			socket.Linger(plain.Conn, socket.LingerSilence)
		}
	}
	return err
}

// looksLikeHTTP reports whether the first five bytes of a connection are plaintext HTTP.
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
		// fasthttp reads even after a failed handshake. If the handshake timed out, every read
		// fails immediately with a timeout, which await would mistake for a wakeup and retry in a
		// busy loop.
		return 0, io.EOF
	}
	if !c.waiting {
		return c.readRest(b)
	}
	if c.fresh {
		// fasthttp starts the ReadTimeout of the first request here. Proxies open connections long
		// before they use them, so apply the idle timeout until the first byte instead.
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

// releaseMemory returns a request's memory to the budget. It is held until the response is written,
// because a client that does not read keeps it in use.
func (c *conn) releaseMemory() {
	c.body.release()
	if c.work > 0 {
		c.server.config.Bodies.Give(c.work)
		c.work = 0
	}
}

// requestGrace is how long a request may take to arrive on a closing connection. One that has
// already taken longer gets closeGrace.
const requestGrace = 500 * time.Millisecond

// readRest reads the remainder of a request.
func (c *conn) readRest(b []byte) (int, error) {
	for {
		err := c.Conn.SetReadDeadline(c.readDeadline)
		// The connection is being evicted. As in await, check this after setting the deadline.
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
		if c.body.evicted() { // also after setting the deadline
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

// await reads the first bytes of the next request. On a timeout it returns io.EOF, so that fasthttp
// closes the connection without a response.
func (c *conn) await(b []byte) (int, error) {
	c.watch = responseWatch{}
	for {
		if err := c.waitUntil(c.readDeadline); err != nil {
			return 0, err
		}
		// End sets closing before it wakes this goroutine. So either closing is true here, or End
		// interrupts the Read below.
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

// isLast reports whether the next response is the connection's last.
func (c *conn) isLast() bool { return c.server.draining.Load() || c.closing.Load() }

// IsAbandoned reports whether a request that waits for its turn should end: the client has closed the
// connection or sent more, or the server is draining.
func (c *conn) IsAbandoned() bool { return c.server.draining.Load() || c.HasClientLeft() }

// HasClientLeft reports whether the client has closed the connection or sent more.
func (c *conn) HasClientLeft() bool { return socket.HasEnded(c.accepted) }

// HasGivenUp reports whether the client has waited for a response to the current request, and has then left.
func (c *conn) HasGivenUp() bool {
	isFirst := c.checkReadAt.IsZero() // it may have waited to be accepted
	c.checkReadAt = time.Now()
	isBusy := !isFirst && c.checkReadAt.UnixNano()-c.lastUsed.Load() < int64(socket.MinTimeout)
	if isBusy || !socket.HasGivenUpRequest(c.Conn, isFirst) {
		c.isDeciding = true
		return false
	}
	socket.Abandoned.Add(1)
	return true
}

// HasClosed is like HasGivenUp, for a request that has been decided.
func (c *conn) HasClosed() bool { return socket.HasGivenUp(c.Conn, false) }

// Watch tells a watcher of the writes of the current response.
func (c *conn) Watch(w httpcall.Watcher, checks int, since time.Time) {
	c.watch = responseWatch{w, checks, since}
}

// Waited returns how long ago the current request has arrived, or 0 if that is not known.
func (c *conn) Waited() time.Duration { return socket.SinceLastByte(c.Conn) }

// Waits implements budget.Conn. A connection may be evicted even while it serves a request.
func (c *conn) Waits() int64 { return c.lastUsed.Load() }

// Unread implements budget.Conn. It is false because the connection reads once more after End.
func (c *conn) Unread() bool { return false }

// End makes the next response the last one, and closes the connection soon if no request is in
// flight. Any goroutine may call it.
func (c *conn) End() (closed bool) {
	c.closing.Store(true)
	if c.lingers.Load() && !c.server.draining.Load() {
		nc := c.accepted
		if t, ok := nc.(*tls.Conn); ok {
			nc = t.NetConn() // closing the TLS layer may block
		}
		return nc.Close() == nil
	}
	_ = c.Conn.SetReadDeadline(longAgo) // wakes await
	return false
}

// isWakeup reports whether err is a timeout that only served to wake the reader before its real
// deadline.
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
	// fasthttp sets a write deadline only after the handler has run. A 100 Continue and the
	// response to a malformed request need one earlier.
	c.readDeadline, c.writeDeadline = t, t.Add(c.server.config.WriteTimeout)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.writeDeadline = t
	return nil
}

// pipelinedPerYield responses take a fraction of a millisecond.
const pipelinedPerYield = 16

// sharePipeline is called before each response. A client that pipelines continuously never lets its goroutine block, so it
// would hold a processor for 10 ms at a time, and a few dozen such clients would make all others late.
func (c *conn) sharePipeline() {
	if !c.responded {
		return
	}
	c.pipelined++
	if c.pipelined == pipelinedPerYield {
		c.pipelined = 0
		c.server.scheduler.Wait()
	}
}

func (c *conn) Write(b []byte) (int, error) {
	n, err := c.write(b)
	if w := &c.watch; w.watcher != nil && w.watcher.Wrote(c, w.checks, w.since) {
		c.watch = responseWatch{}
	}
	return n, err
}

func (c *conn) write(b []byte) (int, error) {
	c.sharePipeline()
	if err := c.Conn.SetWriteDeadline(c.writeDeadline); err != nil {
		return 0, err
	}
	c.responded = true
	if c.isDeciding {
		c.isDeciding = false
		socket.NoteIfTooLate(c.Conn, c.checkReadAt)
	}
	return c.Conn.Write(b)
}

// Close closes the connection. It lingers if the last operation was a response.
func (c *conn) Close() error {
	c.body.arrived() // an eviction would interrupt the lingering close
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
