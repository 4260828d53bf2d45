package server

import (
	"cmp"
	"net"
	"path"
	"strconv"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/sys/acceptqueue"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/protocol/gubernator"
	"github.com/stint-limiter/stint/transport/server/grpcserver"
)

// openGRPC serves the gRPC port. Like the check port, it waits until the node can decide.
func (s *Server) openGRPC(l net.Listener) {
	c := grpcserver.Config{
		Services:     []grpcserver.Service{s.doors.envoy, s.doors.proc, s.doors.rls, s.doors.guber},
		Ready:        s.node.Ready,
		IdleTimeout:  s.c.IdleTimeout,
		Log:          s.logger("doors"),
		Connections:  s.budgets.Of(resources.GRPC, resources.Connections),
		Requests:     s.budgets.Of(resources.GRPC, resources.Requests),
		Messages:     s.budgets.Of(resources.GRPC, resources.Messages),
		Unauthorized: s.doors.reportUnauthorized,
		Shed:         s.givenUp.NoteShed,
		TLS:          s.cert.Settings(resources.GRPC),
	}
	// Without tokens no guard is needed, because a web page cannot make a browser send gRPC.
	if s.access.tokens != nil {
		c.Guard = func(method string, header func(string) string) *transport.Problem {
			// A method's route is that of its service.
			_, refusal := s.access.guards[resources.GRPC].Allow(path.Dir(method), "POST", "", header)
			return refusal
		}
	}
	if guard := s.access.guards[resources.GRPC]; guard.HasOutsiders() { // finding a call's address allocates
		c.Outsiders = guard
	}
	s.clients.grpc = grpcserver.New(c)
	s.serve("gRPC", func() error {
		s.awaitStartup()
		return s.clients.grpc.Serve(acceptqueue.Listen(l, s.cert != nil))
	})
}

// healthForGubernator returns the response to gubernator's health check. own is the address of the gRPC port.
func healthForGubernator(n *node.Node, own string) gubernator.Health {
	h := gubernator.Health{Address: own}
	if obstacles := n.Obstacles(); len(obstacles) > 0 {
		h.Problem = obstacles[0].Text
	}
	view := n.Gossip().View()
	for i := range view.Members {
		m := &view.Members[i]
		at := grpcAddress(m.DataAddr)
		if m.Name == view.Self {
			at = cmp.Or(at, own)
			h.Address = at
		}
		if m.Live() {
			h.Members++
			h.Peers = append(h.Peers, at)
		}
	}
	return h
}

// grpcAddress derives a member's gRPC address from the address of its check port. It returns "" if
// that is invalid.
func grpcAddress(checks string) string {
	host, text, err := net.SplitHostPort(checks)
	port, bad := strconv.Atoi(text)
	if err != nil || bad != nil {
		return ""
	}
	return hostPort(host, port+GRPCOffset)
}
