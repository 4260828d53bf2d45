package server

import (
	"cmp"
	"net"
	"path"
	"strconv"

	"github.com/stint-limiter/stint/node/internal/sys/acceptqueue"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/grpcserver"
	"github.com/stint-limiter/stint/transport/gubernator"
)

// openGRPC serves the port for gRPC. It waits as the port for checks does until the node can decide.
func (s *Server) openGRPC(l net.Listener) {
	c := grpcserver.Config{
		Services: []grpcserver.Service{s.doors.envoy, s.doors.rls, s.doors.guber}, Ready: s.node.Ready, IdleTimeout: s.c.IdleTimeout, Log: s.logger("doors"),
		Connections: s.budgets.Of(resources.GRPC, resources.Connections), Requests: s.budgets.Of(resources.GRPC, resources.Requests), Messages: s.budgets.Of(resources.GRPC, resources.Messages),
		TLS: s.cert.Settings(resources.GRPC),
	}
	// without tokens there is nothing to refuse, because no page can make a browser speak gRPC
	if s.access.tokens != nil {
		c.Guard = func(method string, header func(string) string) *transport.Problem {
			// the route of a method is that of its service
			_, refusal := s.access.guards[resources.GRPC].Allow(path.Dir(method), "POST", "", header)
			return refusal
		}
	}
	s.grpc = grpcserver.New(c)
	s.serve("gRPC", func() error {
		s.awaitStartup()
		return s.grpc.Serve(acceptqueue.Listen(l))
	})
}

// healthForGubernator is what the node says of itself to gubernator's clients.
func (s *Server) healthForGubernator() gubernator.Health {
	own := hostPort(s.c.ChecksBind, s.c.Port+GRPCOffset)
	h := gubernator.Health{Address: own}
	if obstacles := s.node.Obstacles(); len(obstacles) > 0 {
		h.Problem = obstacles[0].Text
	}
	view := s.node.Gossip().View()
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

// grpcAddress returns where a member answers callers that speak gRPC, by its address for checks.
// "": the address cannot be read.
func grpcAddress(checks string) string {
	host, text, err := net.SplitHostPort(checks)
	port, bad := strconv.Atoi(text)
	if err != nil || bad != nil {
		return ""
	}
	return hostPort(host, port+GRPCOffset)
}
