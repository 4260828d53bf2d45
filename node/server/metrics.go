package server

import (
	"net/http"

	"github.com/stint-limiter/stint/node/internal/metrics"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
)

func (s *Server) metricsHandler() http.Handler {
	return metrics.Handler(metrics.Sources{
		Node:            s.node,
		Faults:          s.faults,
		Policies:        s.policies.All,
		Running:         s.manager.Running,
		RuleTotals:      s.usage.Totals,
		Regions:         s.regionStatus,
		Webhooks:        s.notifier.Counts,
		Certificate:     s.certificateStats,
		Tokens:          s.access.tokens,
		Guards:          s.access.guards,
		HistoryOverflow: s.history.Overflow,
		Doors:           s.clients.doorStats,
		Proxy:           s.clients.proxyStats,
		TokenCacheBytes: s.tokens.Cache.Bytes,
		HistoryStats:    s.history.Stats,
		ReloadFailed:    s.policies.Failed,
		Peers:           s.peerStats,
		LogDropped:      s.c.LogDropped,
		Telemetry:       s.telemetry.stats,
		Version:         s.c.Version,
		Shares:          s.budgetStats,
		RefusedChecks:   func() []metrics.RefusedChecks { return s.doors.refusedChecks(s.c.TLSClientCA != "") },
	}, s.access.guards[resources.Admin].IsRestricted)
}
