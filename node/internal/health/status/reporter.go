// Package status builds what the dashboard and the command line show about a cluster: the traffic
// of the last minute, what each rule has done, and each node's faults and rebalancing progress.
package status

import (
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/state/knownrules"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/senders"
	"github.com/stint-limiter/stint/node/internal/usage/targets"
)

// A Reporter reports on one node, and collects the reports of its peers.
type Reporter struct {
	Name     string
	Node     *node.Node
	Recorder *usage.Recorder
	Senders  *senders.Sampler
	Targets  *targets.Sampler
	Policies *policyset.Set
	// Faults returns the node's account of its health.
	Faults func() []health.Fault

	// LivePeers returns the names of the other live members.
	LivePeers func() []string
	// Sent has the rules and limits that checks have carried.
	Sent *knownrules.Catalog
	// IsHistoryReplicated says whether the other members have their replicas of the usage history.
	IsHistoryReplicated func() bool
}

// HandleQueries makes the node respond to its peers' usage queries.
func (s *Reporter) HandleQueries(server *peer.Server) {
	server.HandleQuery(peer.QueryUsage, peerjson.Handler(peerjson.MaxValues, s.handleRequest))
	server.HandleQuery(peer.QueryLive, peerjson.Handler(peerjson.MaxValues, s.handleLiveRequest))
	server.HandleQuery(peer.QueryRules, peerjson.Handler(peerjson.MaxValues, s.handleRulesRequest))
}
