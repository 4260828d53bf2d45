package server

import (
	"net"
	"net/netip"

	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/internal/sys/acceptqueue"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door/refusal"
	"github.com/stint-limiter/stint/transport/protocol/resp"
)

// openRESP serves Redis clients.
func (s *Server) openRESP(l net.Listener) {
	guard, report := s.access.guards[resources.RESP], s.doors.refusals.Door("resp")
	c := resp.Config{
		Checker:     s.checker,
		IdleTimeout: s.c.IdleTimeout,
		Connections: s.budgets.Of(resources.RESP, resources.Connections),
		Log:         s.logger("resp"),
		Latency:     s.telemetry.latencyOf("resp"),
		Outsiders:   guard,
		Unauthorized: func(from netip.Addr, problem *transport.Problem) {
			report(refusal.Check{Cause: refusal.Token, From: from, Reason: problem.Detail})
		},
	}
	if s.access.tokens != nil {
		c.Guard = func(token string) *transport.Problem {
			problem := guard.AllowToken(token, access.Check)
			if problem != nil {
				report(refusal.Check{Cause: refusal.Token, Reason: problem.Detail})
			}
			return problem
		}
	}
	s.clients.resp = resp.New(c)
	s.log.Info("redis port listening", "resp", l.Addr().String())
	s.serve("Redis clients", func() error {
		s.awaitStartup()
		return s.clients.resp.Serve(s.cert.Listen(acceptqueue.Listen(l, s.cert != nil), resources.RESP))
	})
}
