package resp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission/gate"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/sys/socket"
	"github.com/stint-limiter/stint/transport/sys/yield"
)

// A Config configures a [Server]. Only Checker is required.
type Config struct {
	// Checker decides the checks. It is a node or a client of a cluster.
	Checker transport.Checker
	// Guard authorizes tokens. If nil, no token is required. Call Server.Forget when its rules
	// change.
	Guard Guard
	// Outsiders is asked once for each connection. It may be nil. Unauthorized is told of what it rejects, and must be set with it.
	Outsiders    door.Outsiders
	Unauthorized func(from netip.Addr, problem *transport.Problem)
	// IdleTimeout is how long a connection may wait for its next command. The default is 75
	// minutes.
	IdleTimeout time.Duration
	// Connections is the budget for open connections. At the limit, the server closes the
	// connection that has been idle longest. The default is 8192.
	Connections *budget.Share
	// Log receives messages for operators. If nil, nothing is logged.
	Log *slog.Logger
	// Latency receives the time that the Checker takes for each batch of pipelined commands. It may
	// be nil.
	Latency *door.Histogram
}

// A Server serves Redis clients. Create one with [New]. It is safe for concurrent use.
type Server struct {
	door  Door
	idle  time.Duration
	share *budget.Share
	conns *budget.Conns[*conn]
	ids   atomic.Int64 // of connections
	// pipelines keeps thousands of pipelining clients out of the run queue.
	pipelines yield.Queue
}

// New returns a server. Call [Server.Serve] to start it. New panics if c.Checker is nil.
func New(c Config) *Server {
	share := cmp.Or(c.Connections, budget.NewShare("resp", "connections", 8192, c.Log))
	return &Server{
		door: Door{
			gate:         gate.New(door.Config{Checker: c.Checker, Log: c.Log, Latency: c.Latency}),
			limits:       transport.NewLimitCache(),
			guard:        c.Guard,
			outsiders:    c.Outsiders,
			unauthorized: c.Unauthorized,

			warnForeign: rate.Sometimes{Interval: time.Minute},
		},
		idle:  cmp.Or(c.IdleTimeout, 75*time.Minute),
		share: share,
		conns: budget.NewConns[*conn](share),

		pipelines: make(yield.Queue, 2*runtime.GOMAXPROCS(0)),
	}
}

// Forget makes every connection authorize its token again before its next command.
func (s *Server) Forget() { s.door.guardVersion.Add(1) }

// Stats returns the server's counters.
func (s *Server) Stats() Stats {
	return Stats{s.door.gate.Count.Stats(), s.share.Stats().Refused, int64(s.conns.Len())}
}

// Serve accepts connections on l until [Server.Shutdown], and then returns nil.
func (s *Server) Serve(l net.Listener) error {
	if !s.conns.Serves(l) {
		return l.Close()
	}
	defer s.conns.Served(l)
	for {
		c, err := s.conns.Accept(l, s.conn, refuse)
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil:
			return fmt.Errorf("serve Redis clients on %s: %w", l.Addr(), err)
		}
		go func() {
			defer s.conns.Remove(c)
			defer c.Close()
			c.serve()
		}()
	}
}

func (s *Server) conn(nc net.Conn) *conn {
	c := &conn{Conn: socket.Direct(nc), server: s, session: session{door: &s.door, id: s.ids.Add(1)}}
	if outsiders := s.door.outsiders; outsiders != nil {
		c.session.from = door.RemoteAddress(nc)
		c.session.isOutsider = outsiders.IsOutsider(c.session.from)
	}
	c.lastUsed.Store(time.Now().UnixNano())
	return c
}

// refuse rejects a connection at the connection limit.
func refuse(nc net.Conn) {
	_ = nc.SetDeadline(time.Now().Add(closeGrace))
	go func() {
		_, _ = nc.Write([]byte("-ERR max number of clients reached\r\n"))
		_ = nc.Close()
	}()
}

// Shutdown stops accepting connections, replies to the commands already received, and closes all
// connections. If ctx is done first, it closes the rest immediately and returns an error. The Redis
// protocol has no equivalent of GOAWAY: clients reconnect when their connection closes.
func (s *Server) Shutdown(ctx context.Context) error {
	err := s.conns.Shutdown(ctx)
	if err != nil {
		for _, c := range s.conns.All() {
			_ = c.Close()
		}
	}
	return err
}
