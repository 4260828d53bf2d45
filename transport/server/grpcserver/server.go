package grpcserver

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/door"
)

// Per-connection limits. A call that exceeds one gets a gRPC error, and the connection stays open.
const (
	// MaxHeader is the maximum size of a call's metadata.
	MaxHeader = 16 << 10
	// maxStreams bounds the concurrent calls per connection. A proxy multiplexes all calls of a
	// worker thread over one connection.
	maxStreams = 1024
	// bufferSize is the size of a connection's read and write buffers. Idle connections share write
	// buffers.
	bufferSize = 16 << 10
	// connWindow and streamWindow are the HTTP/2 flow control windows. Static windows avoid the
	// pings with which gRPC would tune them.
	connWindow, streamWindow = 4 << 20, 64 << 10
	// workers is the size of the goroutine pool for calls. A reused goroutine's stack is already
	// large enough, whereas a new one grows several times per call. If all workers are busy, a call
	// gets a new goroutine.
	workers = 128
	// keepaliveTime is how long a connection may be silent before it is pinged. The concurrency slots of a
	// proxy whose machine is lost are free once that has failed.
	keepaliveTime = 30 * time.Second
)

// A Service is a gRPC integration.
type Service interface {
	// Register registers the integration's gRPC services.
	Register(grpc.ServiceRegistrar)
}

// A TokenService is a [Service] whose messages can carry the token, for callers that cannot set metadata.
type TokenService interface {
	Service
	// TokenOf returns the token in the message of a unary call, or "".
	TokenOf(message any) string
}

// A Config configures a [Server]. Only Services is required.
type Config struct {
	// Services lists the integrations to serve.
	Services []Service
	// Guard authorizes calls. It returns nil to accept one, or the error. method is the full name,
	// such as /grpc.health.v1.Health/Check. header returns a value from the call's metadata, or "".
	// If Guard is nil, all calls are accepted.
	Guard func(method string, header func(name string) string) *transport.Problem
	// Outsiders gets the name of a service, with its leading slash, as the route. It may be nil.
	Outsiders door.Outsiders
	// Unauthorized is told of each call that Guard or Outsiders rejects. It may be nil.
	Unauthorized func(method string, from netip.Addr, problem *transport.Problem)
	// Shed is told of each call that a flood has left no time for. It must be quick, and may be nil.
	Shed func(method string)
	// Ready provides the status of the health service. If nil, the server is always ready.
	Ready func() bool
	// TLS configures TLS. If nil, connections are plaintext.
	TLS *tls.Config
	// IdleTimeout is how long a connection may go without a call. The default is 75 minutes. The
	// server then sends GOAWAY, so no call is lost.
	IdleTimeout time.Duration
	// Concurrency is the maximum number of open connections. The default is 8192. At the limit, the
	// server closes the connection that has been idle longest.
	Concurrency int
	// Connections, Requests and Messages are the resource budgets for open connections, calls in
	// flight, and the memory for their messages. A call that exceeds a budget gets
	// RESOURCE_EXHAUSTED. The defaults are Concurrency, 8192 calls and 64 MiB.
	Connections, Requests, Messages *budget.Share
	// Log receives panics. If nil, nothing is logged.
	Log *slog.Logger
}

// A Server serves gRPC integrations. Create one with [New]. It is safe for concurrent use.
type Server struct {
	Config
	grpc *grpc.Server

	intake       intake
	integrations map[string]bool // has the full names of the methods of Services

	calls, clientStreams atomic.Int64  // in flight; calls counts unary calls and the streams of a StreamService
	panics               atomic.Uint64 // see Stats

	listener atomic.Pointer[budget.Listener] // nil until Serve is called
	served   chan struct{}                   // closed when Serve returns
	stopping chan struct{}                   // closed by Shutdown
	stopOnce sync.Once                       // closes stopping
}

// New returns a server. Call [Server.Serve] to start it.
func New(c Config) *Server {
	if c.Ready == nil {
		c.Ready = func() bool { return true }
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	c.IdleTimeout = cmp.Or(max(c.IdleTimeout, 0), 75*time.Minute)
	c.Connections = cmp.Or(c.Connections, budget.NewShare("grpc", "connections", int64(cmp.Or(max(c.Concurrency, 0), 8192)), c.Log))
	c.Requests = cmp.Or(c.Requests, budget.NewShare("grpc", "requests", 8192, c.Log))
	c.Messages = cmp.Or(c.Messages, budget.NewShare("grpc", "messages", 64<<20, c.Log))
	s := &Server{Config: c, served: make(chan struct{}), stopping: make(chan struct{})}
	options := []grpc.ServerOption{
		grpc.UnaryInterceptor(s.interceptUnary), grpc.StreamInterceptor(s.interceptStream),
		grpc.MaxRecvMsgSize(transport.MaxRequest), grpc.MaxHeaderListSize(MaxHeader), grpc.MaxConcurrentStreams(maxStreams),
		grpc.ConnectionTimeout(10 * time.Second),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: c.IdleTimeout, Time: keepaliveTime}),
		// Operators configure how often Envoy and other clients ping idle connections. By default
		// gRPC would close a connection that pings often. The guide for ext_proc has an interval of 1 s.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 500 * time.Millisecond, PermitWithoutStream: true}),
		grpc.ReadBufferSize(bufferSize), grpc.WriteBufferSize(bufferSize),
		grpc.StaticStreamWindowSize(streamWindow), grpc.StaticConnWindowSize(connWindow),
		grpc.NumStreamWorkers(workers), grpc.InTapHandle(s.admit),
	}
	if c.TLS != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(c.TLS)))
	}
	s.grpc = grpc.NewServer(options...)
	for _, service := range c.Services {
		service.Register(registrar{s})
	}
	s.integrations = map[string]bool{}
	for _, method := range s.Methods() {
		s.integrations[method] = true
	}
	grpc_health_v1.RegisterHealthServer(registrar{s}, &health{server: s})
	reflection.Register(s.grpc)
	return s
}

// Methods returns the full names of all methods that the server serves.
func (s *Server) Methods() (names []string) {
	for service, info := range s.grpc.GetServiceInfo() {
		for _, m := range info.Methods {
			names = append(names, "/"+service+"/"+m.Name)
		}
	}
	return names
}

// Serve accepts connections on l until [Server.Shutdown], and then returns nil. Call it only once.
func (s *Server) Serve(l net.Listener) error {
	defer close(s.served)
	from := budget.Listen(l, s.Connections)
	s.listener.Store(from)
	err := s.grpc.Serve(watchedListener{from})
	select {
	case <-s.stopping:
		return nil
	default:
		return fmt.Errorf("serve gRPC on %s: %w", l.Addr(), err)
	}
}

// Stats holds the server's counters.
type Stats struct {
	Connections int64  // currently open
	TurnedAway  uint64 // connections refused at the connection limit
	Panics      uint64 // calls that panicked; each is logged with its stack
}

// Stats returns the server's counters. All but Connections only increase.
func (s *Server) Stats() Stats {
	stats := Stats{TurnedAway: s.Connections.Stats().Refused, Panics: s.panics.Load()}
	if l := s.listener.Load(); l != nil {
		stats.Connections = int64(l.Len())
	}
	return stats
}
