package grpcserver

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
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
)

// The limits of a connection. A caller that goes beyond one gets an error of gRPC, and the connection lives on.
const (
	// MaxHeader limits the metadata of a call.
	MaxHeader = 16 << 10
	// maxStreams is how many calls one connection may have under way. A proxy sends those of a whole worker thread over one connection.
	maxStreams = 1024
	// buffer is the size of a connection's buffers for reading and for writing. The one for writing is shared by idle connections.
	buffer = 16 << 10
	// window is how much a connection may send before the server has taken note of it, and streamWindow what a call may send before its message is read. Fixed windows
	// save the pings by which gRPC would measure better ones.
	window, streamWindow = 4 << 20, 64 << 10
	// workers is how many goroutines wait for calls. The stack of a goroutine that has handled a call is large enough for the next one. A new
	// goroutine's stack has to grow several times in each call. If all workers are busy, a call gets a new goroutine.
	workers = 128
)

// A Service is a door that speaks gRPC.
type Service interface {
	// Register registers what the door serves.
	Register(grpc.ServiceRegistrar)
}

// A Config has the settings of a server. Only Services is required.
type Config struct {
	Services []Service
	// Guard returns the answer to a call that may not come in, or nil. method is the full name, such as /grpc.health.v1.Health/Check. header
	// returns a value of the call's metadata, or "". Default: all calls may come in.
	Guard func(method string, header func(name string) string) *transport.Problem
	// Ready is what the health service says. Default: always ready.
	Ready func() bool
	// TLS has the settings of connections. Default: no TLS.
	TLS *tls.Config
	// IdleTimeout is how long a connection may have no call. Default 75 min. Then the server tells the caller to open another one, and no call
	// is lost.
	IdleTimeout time.Duration
	// Concurrency limits the open connections. Default 8192. For a new one, the one ends that was silent for longest.
	Concurrency int
	// Connections is the same as a share of a budget. Requests bounds the calls under way, and Messages the memory for what they send. Beyond them a call gets
	// RESOURCE_EXHAUSTED. Default: Concurrency, 8192 calls, and 64 MiB.
	Connections, Requests, Messages *budget.Share
	// Log gets panics. Default: none.
	Log *slog.Logger
}

// A Server serves the doors on a listener. New makes it. Its methods may be called from any goroutine.
type Server struct {
	Config
	grpc *grpc.Server

	calls, talks atomic.Int64  // under way: with one request, and with several
	panics       atomic.Uint64 // see Stats

	listener atomic.Pointer[budget.Listener] // nil until Serve is called
	served   chan struct{}                   // closed when Serve accepts no more
	ending   chan struct{}                   // closed by Shutdown
	end      sync.Once                       // closes ending
}

// New returns a server that serves nothing yet.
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
	s := &Server{Config: c, served: make(chan struct{}), ending: make(chan struct{})}
	options := []grpc.ServerOption{
		grpc.UnaryInterceptor(s.call), grpc.StreamInterceptor(s.stream),
		grpc.MaxRecvMsgSize(transport.MaxRequest), grpc.MaxHeaderListSize(MaxHeader), grpc.MaxConcurrentStreams(maxStreams),
		grpc.ConnectionTimeout(10 * time.Second),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: c.IdleTimeout, Time: 5 * time.Minute}),
		// Envoy and others ask an idle connection for a sign of life as often as their operators like. By default gRPC ends such a connection.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		grpc.ReadBufferSize(buffer), grpc.WriteBufferSize(buffer),
		grpc.StaticStreamWindowSize(streamWindow), grpc.StaticConnWindowSize(window),
		grpc.NumStreamWorkers(workers),
	}
	if c.TLS != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(c.TLS)))
	}
	s.grpc = grpc.NewServer(options...)
	for _, service := range c.Services {
		service.Register(register{s})
	}
	grpc_health_v1.RegisterHealthServer(register{s}, &health{server: s})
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

// Serve accepts connections from the listener until Shutdown, and then returns nil. It is called once.
func (s *Server) Serve(l net.Listener) error {
	defer close(s.served)
	from := budget.Listen(l, s.Connections)
	s.listener.Store(from)
	err := s.grpc.Serve(from)
	select {
	case <-s.ending:
		return nil
	default:
		return fmt.Errorf("serve gRPC on %s: %w", l.Addr(), err)
	}
}

// Stats are the server's counters.
type Stats struct {
	Connections int64  // open now
	TurnedAway  uint64 // connections that were closed because too many were open
	Panics      uint64 // calls that hit a bug in Stint; each is logged with its stack
}

// Stats returns the server's counters. Only Connections can get lower.
func (s *Server) Stats() Stats {
	stats := Stats{TurnedAway: s.Connections.Stats().Refused, Panics: s.panics.Load()}
	if l := s.listener.Load(); l != nil {
		stats.Connections = int64(l.Len())
	}
	return stats
}
