package httpserver

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/sys/yield"
)

// MaxHeader is the maximum size of the request line and headers. Each active connection has a
// buffer of this size. Forward-auth proxies pass on all client headers, including cookies, and by
// default accept about as much themselves (nginx: four lines of 8 KiB).
const MaxHeader = 16 << 10

// A Config configures a [Server]. Only Routes is required.
type Config struct {
	// Routes maps exact paths, such as native.Path and forwardauth.Path, to handlers.
	Routes map[string]fasthttp.RequestHandler
	// Below maps path prefixes to handlers. The handler for "/v1/auth" receives /v1/auth/items and
	// /v1/auth;policy=shop/items. The remainder is the path that a proxy's client requested, so it
	// is not normalized: ".." cannot reach another route.
	Below map[string]fasthttp.RequestHandler
	// MaxBody is the maximum body size for routes in Below, which receive the bodies of a proxy's
	// clients. The default, and the limit for all other routes, is transport.MaxRequest.
	MaxBody int
	// Guard authorizes requests. It returns nil to accept one, or the error response. It sees only
	// the path and headers, so a large body is rejected before it is read. If nil, all requests are
	// accepted. Call Server.Forget when its rules change.
	Guard func(path []byte, h *fasthttp.RequestHeader) *transport.Problem
	// Outsiders is asked once for each connection. It may be nil.
	Outsiders door.Outsiders
	// Unauthorized is told of each request that Guard or Outsiders rejects. route is its key in Routes. It may be nil.
	Unauthorized func(route string, from netip.Addr, problem *transport.Problem)
	// Screen sees the head of a request for a route in Below whose body exceeds
	// transport.MaxRequest or would leave less than half of the memory for bodies. If it writes a
	// response and returns true, the body is not read and the connection closes. It may be nil.
	Screen func(ctx *fasthttp.RequestCtx) (responded bool)
	// ReadTimeout is the maximum time from the first byte of a request to its last, which defends
	// against slowloris attacks. The default is 10s, enough for a 1 MiB batch on a slow link.
	ReadTimeout time.Duration
	// WriteTimeout is the maximum time to write one response. The default is 10s.
	WriteTimeout time.Duration
	// IdleTimeout is how long a connection may wait for its next request. The default is 75
	// minutes, so that clients close first: a request is lost if the server closes the connection
	// while it is being sent. Envoy closes idle connections after an hour, and most other clients
	// after a minute or two. A client that sends Connection: keep-alive is told the timeout
	// (Keep-Alive: timeout=4500).
	//
	// Idle connections do not block new ones; see Concurrency.
	IdleTimeout time.Duration
	// Concurrency is the maximum number of open connections. The default is 8192. At the limit, the
	// server closes the connection that has been idle longest. A new connection gets a 503 if the
	// connections being closed still have requests in flight.
	Concurrency int
	// BodyMemory is the total memory, in bytes, for request bodies over 16 KiB. The default is 64
	// MiB. When it is exhausted, slow bodies are evicted (see budget.Transfer), or else such
	// requests get a 503.
	BodyMemory int
	// Connections and Bodies, if set, replace Concurrency and BodyMemory with resource budgets.
	Connections, Bodies *budget.Share
	// Log receives panics, and connection errors at debug level. If nil, nothing is logged.
	Log *slog.Logger
}

// A Server serves HTTP integrations. Create one with [New]. It is safe for concurrent use.
type Server struct {
	config    Config // with its defaults
	fast      *fasthttp.Server
	routeList string // all route paths, for the 404 response
	scheduler yield.Queue
	conns     *budget.Conns[*conn]
	refusals  budget.Refusals

	keepAlive    string // the header lines that announce the idle timeout; "" if it is under a second
	keepAliveFor []byte // the value of Keep-Alive in these lines

	guardVersion                atomic.Uint64 // incremented by Forget
	draining                    atomic.Bool
	malformed, notFound, panics atomic.Uint64
}

// New returns a server. Call [Server.Serve] to start it.
func New(c Config) *Server {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	c.Connections = cmp.Or(c.Connections, budget.NewShare("checks", "connections", int64(cmp.Or(max(c.Concurrency, 0), 8192)), c.Log))
	c.Bodies = cmp.Or(c.Bodies, budget.NewShare("checks", "bodies", int64(cmp.Or(max(c.BodyMemory, 0), 64<<20)), c.Log))
	c.ReadTimeout = cmp.Or(max(c.ReadTimeout, 0), 10*time.Second)
	c.WriteTimeout = cmp.Or(max(c.WriteTimeout, 0), 10*time.Second)
	c.IdleTimeout = cmp.Or(max(c.IdleTimeout, 0), 75*time.Minute)
	c.Routes, c.Below = maps.Clone(c.Routes), maps.Clone(c.Below)
	s := &Server{
		config:    c,
		routeList: strings.Join(slices.Sorted(maps.Keys(c.Routes)), ", "),
		scheduler: make(yield.Queue, runtime.GOMAXPROCS(0)),
		conns:     budget.NewConns[*conn](c.Connections),
		refusals:  budget.NewRefusals(),
	}
	if seconds := int(c.IdleTimeout / time.Second); seconds > 0 {
		s.keepAliveFor = fmt.Appendf(nil, "timeout=%d", seconds)
		s.keepAlive = fmt.Sprintf("Connection: keep-alive\r\nKeep-Alive: %s\r\n", s.keepAliveFor)
	}
	s.fast = &fasthttp.Server{
		Handler:        s.handle,
		HeaderReceived: s.headerReceived,
		ErrorHandler:   s.malformedRequest,
		ConnState:      s.connStateChanged,
		Logger:         logger{c.Log},

		ReadTimeout:  c.ReadTimeout,
		WriteTimeout: c.WriteTimeout,
		IdleTimeout:  c.IdleTimeout,

		MaxRequestBodySize: transport.MaxRequest,
		ReadBufferSize:     MaxHeader,
		Concurrency:        math.MaxInt32, // conns has the real limit

		// No door takes forms, and fasthttp would write multipart forms into temporary files.
		DisablePreParseMultipartForm: true,
		NoDefaultServerHeader:        true,
		NoDefaultContentType:         true,
		SecureErrorLogMessage:        true,
	}
	return s
}

// Forget invalidates the request headers that connections have cached, so that Config.Guard sees
// the next request on each.
func (s *Server) Forget() { s.guardVersion.Add(1) }

// Serve accepts connections on l until [Server.Shutdown], and then returns nil. It may be called
// for several listeners.
func (s *Server) Serve(l net.Listener) error {
	from := &listener{l, s}
	if !s.conns.Serves(from) {
		return l.Close()
	}
	defer s.conns.Served(from)
	if err := s.fast.Serve(from); err != nil {
		return fmt.Errorf("serve checks on %s: %w", l.Addr(), err)
	}
	return nil
}

// Drain starts a graceful shutdown and blocks until ctx is done. Call [Server.Shutdown] next.
//
// While draining, the server still accepts connections and serves every request, but each response
// has Connection: close. A load balancer needs seconds to remove a node, and refusing connections
// earlier would lose requests, so ctx should last as long as the load balancer may need.
//
// Drain does not close idle connections, because a client may be sending a request on one. That
// leaves only connections that stayed idle throughout for Shutdown to close.
func (s *Server) Drain(ctx context.Context) {
	s.draining.Store(true)
	<-ctx.Done()
}

// Shutdown stops accepting connections, finishes the requests in flight, and closes idle
// connections. It returns nil when all connections are closed, or ctx's error if ctx is done first.
func (s *Server) Shutdown(ctx context.Context) error {
	s.draining.Store(true)
	return s.conns.Shutdown(ctx)
}

// Stats holds the server's counters.
type Stats struct {
	Connections int64  // currently open
	Refused     uint64 // connections refused at the connection limit
	Malformed   uint64 // requests that could not be read: malformed, too large or too slow
	NotFound    uint64 // requests for an unknown path
	Panics      uint64 // requests that panicked; each is logged with its stack
}

// Stats returns the server's counters. All but Connections only increase.
func (s *Server) Stats() Stats {
	return Stats{
		Connections: int64(s.conns.Len()),
		Refused:     s.config.Connections.Stats().Refused,
		Malformed:   s.malformed.Load(),
		NotFound:    s.notFound.Load(),
		Panics:      s.panics.Load(),
	}
}
