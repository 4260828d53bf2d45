package peer

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/peer/internal/dedupe"
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
	"github.com/stint-limiter/stint/transport/peer/internal/httpmsg"
	"github.com/stint-limiter/stint/transport/peer/internal/seal"
)

// A ServerConfig is what a server is made from. Self, Decider and Cluster must be set.
type ServerConfig struct {
	Self    Member
	Decider Decider
	// Cluster is this member's ClusterID. The server refuses members with another one. Its
	// Partitions bound the partitions of checks.
	Cluster ClusterID
	// Auth is nil where the cluster has no secret.
	Auth *Auth
	// HandlePacket takes a packet of mail. The bytes are good until it returns. The goroutine of the
	// packet's connection calls it, so several calls run at once. Packets of one lane of one sender
	// begin in their order. They overlap only if Mail takes longer than the sender waits. An error
	// means that the packet is lost. The sender gets its text. nil refuses all mail.
	HandlePacket func(from Member, packet []byte) error
	// Disconnected is called when a member has closed its last connection for mail. A process that
	// ends does so. finished says that the connection was not broken off, as a firewall would do
	// it. It must not block. It may be nil.
	Disconnected func(from Member, finished bool)
	// Connections bounds the connections, and Messages the memory of large requests that are
	// arriving. Default: 1024, and 64 MiB.
	Connections, Messages *budget.Share
	Log                   *slog.Logger // nil logs nothing
}

// A Server answers the pipes of other members. The goroutine of a connection decides the batches
// that come over it, with the entries in their order.
//
//	NewServer ──Serve──▶ serving ──Shutdown──▶ stopping: takes no connection and no batch, ──▶ stopped
//	                                           answers what it has begun
type Server struct {
	cfg          ServerConfig
	stats        *ServerStats
	clusterHash  atomic.Uint64 // of this member's ClusterID
	dedupe       *dedupe.Cache
	scratch      sync.Pool     // of *scratch
	relaying     atomic.Int64  // bytes that relayed batches take (relay.go)
	largeQueries chan struct{} // has an element for each one that is being answered
	stopping     atomic.Bool   // Shutdown was called
	conns        *budget.Conns[*serverConn]
	queries      [256]queryHandler // by kind; never changes once Serve was called

	mu           sync.Mutex     // protects mailConns, and fields of serverConn
	controlConns map[Member]int // how many connections for mail each member has; never 0
}

// A scratch is the memory for deciding one batch.
type scratch struct {
	entry  Entry  // the entry at hand
	result Result // and its answer
	limits [bucket.MaxWants]table.LimitRequest
	states [2][bucket.MaxWants]bucket.State
	out    []byte // the response, with its HTTP head

	locations [table.MaxPrefetch]table.Location
}

// NewServer returns a server. Call Serve to make it listen.
func NewServer(cfg ServerConfig) (*Server, error) {
	if !frame.ValidName(cfg.Self.Name) || cfg.Self.StartID == 0 {
		return nil, fmt.Errorf("create peer server %q (start ID %d): the name must be 1 to %d bytes and the start ID must not be 0",
			cfg.Self.Name, cfg.Self.StartID, MaxName)
	}
	if err := cfg.Cluster.valid(); err != nil {
		return nil, fmt.Errorf("create peer server: %w", err)
	}
	cfg.Connections = cmp.Or(cfg.Connections, budget.NewShare("peers", "connections", 1024, cfg.Log))
	cfg.Messages = cmp.Or(cfg.Messages, budget.NewShare("peers", "messages", 64<<20, cfg.Log))
	s := &Server{cfg: cfg, stats: new(ServerStats), conns: budget.NewConns[*serverConn](cfg.Connections),
		controlConns: map[Member]int{}}
	s.largeQueries = make(chan struct{}, maxLargeQueries)
	s.SetCluster(cfg.Cluster)
	s.dedupe = dedupe.NewCache(&s.stats.CachedBytes)
	s.scratch.New = func() any { return new(scratch) }
	s.HandleQuery(QueryPolicies, s.servePolicies)
	return s, nil
}

// SetCluster replaces the ClusterID, because this member has taken over another hash key. The
// partitions must be the same.
func (s *Server) SetCluster(c ClusterID) { s.clusterHash.Store(c.hash()) }

// Stats returns the server's counters.
func (s *Server) Stats() *ServerStats { return s.stats }

// handle answers a request, and leaves the response in x.out. If the status is not 200, it has done
// nothing, and the request is to be refused.
func (s *Server) handle(x *scratch, c *serverConn, r *httpRequest, now time.Time) (status int) {
	if s.cfg.Auth != nil && !r.sealed {
		return http.StatusForbidden
	}
	payload, nonce, ok := s.cfg.Auth.Open(r.domain, nil, r.body)
	if !ok {
		return http.StatusForbidden
	}
	x.out = httpmsg.BeginMessage(x.out[:0], httpmsg.StatusLineOK, s.cfg.Auth)
	at := len(x.out)
	switch r.domain {
	case seal.BatchRequest:
		status = s.serveBatch(x, payload, r.stale, now)
	case seal.ControlRequest:
		status = s.serveControl(x, c, payload, r.stale, now)
	case seal.QueryRequest:
		status = s.serveQuery(x, payload)
	}
	if status == http.StatusOK {
		x.out, _ = httpmsg.EndMessage(x.out, at, s.cfg.Auth, r.domain.Response(), nonce)
	}
	return status
}

// checkHeader says whether a batch or a packet of mail is for this start of this member, and came in time.
func (s *Server) checkHeader(h *frame.Header, stale bool) frame.Status {
	switch {
	case h.Cluster != s.clusterHash.Load():
		return frame.StatusDiffers
	case h.ReceiverStart != s.cfg.Self.StartID:
		return frame.StatusRestarted
	case stale:
		return frame.StatusAgain
	}
	return frame.StatusOK
}

// appendHeader appends the header of the answer to a batch or a packet of mail.
func (s *Server) appendHeader(b []byte, h *frame.Header, st frame.Status, count int) []byte {
	return frame.AppendResponseHeader(b, &frame.ResponseHeader{Status: st, Stream: h.Stream, Count: count, ReceiverStart: s.cfg.Self.StartID, SenderStart: h.SenderStart, Sequence: h.Sequence})
}
