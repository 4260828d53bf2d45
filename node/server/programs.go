package server

import (
	"context"
	"log/slog"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/command/manage"
	"github.com/stint-limiter/stint/node/internal/state/knownrules"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/diagnosis/sentrules"
)

// A program's middleware may apply rules that no policy of the node has. Operators' commands know such
// a rule only from its checks.

// sentRules shares the rules that this node has seen with the cluster.
type sentRules struct {
	sent    *knownrules.Catalog
	manager *manage.Manager
	log     *slog.Logger
}

// noteChecks notes the rules of middleware in the program that embeds the node.
func (s *sentRules) noteChecks(checks []transport.Check) {
	for i := range checks {
		if policy, rule, at := caller.CutRule(checks[i].Key); at > 0 && checks[i].Op.Asks() {
			s.sent.Rules.Label(policy, rule, checks[i].Limits, sentrules.UnknownSender)
		}
	}
}

func (s *sentRules) recordIfSynchronized() {
	if s.manager.Synchronized() { // until then, it would replace the cluster's records
		s.record()
	}
}

func (s *sentRules) record() {
	if err := s.sent.Record(time.Now()); err != nil {
		s.log.Warn("cannot record the limits that checks have sent", "error", err)
	}
}

// handOver runs after the last check of a node that stops.
func (s *sentRules) handOver(ctx context.Context, timeout time.Duration) {
	s.record()
	if s.sent.HasNews(time.Now()) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		s.manager.HandOver(ctx)
	}
}

// programs returns the rules of programs that this node or the cluster knows.
func (s *Server) programs() []adminapi.Program { return s.sent.Programs(time.Now()) }
