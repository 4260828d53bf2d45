package peer

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/internal/socket"
)

// Serve takes connections until Shutdown, and then returns nil.
func (s *Server) Serve(ln net.Listener) error {
	if !s.conns.Serves(ln) {
		return ln.Close()
	}
	defer s.conns.Served(ln)
	for {
		c, err := s.conns.Accept(ln, func(nc net.Conn) *serverConn {
			return &serverConn{Conn: socket.Direct(nc), server: s, since: time.Now().UnixNano()}
		}, nil)
		switch {
		case err == nil:
			go s.serveConn(c)
		case s.stopping.Load():
			return nil
		default:
			return fmt.Errorf("accept peer connections: %w", err)
		}
	}
}

// A serverConn is a connection that is being served.
type serverConn struct {
	net.Conn
	server     *Server
	since      int64       // Unix nanoseconds when it was accepted
	busy       atomic.Bool // a request has begun to arrive, and has no answer yet
	trusted    atomic.Bool // a good request has come over it; else the connection is a stranger's (room.go)
	mayBeStale atomic.Bool // the next request may be from before a pause; see WasPaused

	// The following belong to the goroutine.

	retryRequested bool // the latest request was old, and the server has asked for it again
	cleanClose     bool // the other side has ended the connection between two requests, and did not break it off
	// the member that sends mail over it; zero before its first packet, and for other connections
	from Member

	// Server.mu protects the following fields.

	memory      int       // its part of ServerConfig.Messages
	memorySince time.Time // when memory was last 0
}

// Waits implements budget.Conn. A member's connection does not end for others.
func (c *serverConn) Waits() int64 {
	if c.trusted.Load() {
		return 0
	}
	return c.since
}

// Unread implements budget.Conn.
func (c *serverConn) Unread() bool { return budget.Unread(c.Conn) }

// End implements budget.Conn. In a shutdown, a request that has begun is answered first.
func (c *serverConn) End() (closed bool) {
	if !c.server.stopping.Load() {
		return c.Close() == nil
	}
	if !c.busy.Load() {
		c.wake()
	}
	return false
}

// markIdle notes that the connection waits for its next request. In a shutdown there is none. End may
// have come while the connection was busy.
func (c *serverConn) markIdle() {
	c.busy.Store(false)
	if c.server.stopping.Load() {
		c.wake()
	}
}

// wake ends the read that waits for a request. A request that has begun sets another deadline.
func (c *serverConn) wake() { _ = c.SetReadDeadline(time.Unix(1, 0)) }

// NodeStalled tells the server that this node did not run for a while. A request that has waited in a
// connection is old. A member sends one request at a time, and the next one after it has the
// answer. So only the next request of each connection may be old, and the server asks for it again
// (statusAgain). A member that still waits for its answer sends it again.
//
// Once WasPaused has returned, no request from before is handled, except those whose handling has
// begun. WasPaused does not wait for these. It does not see connections that the server has not
// accepted yet: the handlers must still look at the time.
func (s *Server) NodeStalled() {
	for _, conn := range s.conns.All() {
		conn.mayBeStale.Store(true)
	}
}

// Shutdown stops taking connections and batches, answers the batches that it has begun, and returns
// when all connections are closed. If ctx ends first, Shutdown closes them at once, and returns
// ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stopping.Store(true)
	err := s.conns.Shutdown(ctx)
	if err != nil {
		for _, conn := range s.conns.All() {
			conn.Close()
		}
		err = fmt.Errorf("stop serving peers: %w", err)
	}
	return err
}
