package historyservice

import (
	"context"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

const (
	// maxResponseBytes keeps a response with its header within a mebibyte.
	maxResponseBytes = 1<<20 - 4096
	// localTimeout bounds a request to this node, whose disk may hang.
	localTimeout = 5 * time.Second
	// handleTimeout bounds the response to a peer, which waits for two seconds.
	handleTimeout = 1900 * time.Millisecond
)

// HandleQueries makes the node respond to its peers' history queries.
func (h *Service) HandleQueries(server *peer.Server) {
	server.HandleQuery(peer.QueryHistory, h.handleRequest)
}

// handleRequest responds to a peer.
func (h *Service) handleRequest(_ peer.Member, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), handleTimeout)
	defer cancel()
	return h.history.HandleEncoded(ctx, request, maxResponseBytes)
}

// Query queries the usage history of all members. If the query is invalid, the
// result's Failed field has the error.
func (h *Service) Query(ctx context.Context, q *usagehistory.Query) usagehistory.Result {
	return usagehistory.Collect(q, h.config.Name, func(sink usagehistory.Sink) (usagehistory.Result, error) {
		return h.Export(ctx, &usagehistory.Export{Query: *q, Sink: sink})
	})
}

// Export streams a report of all members. Each of its requests has a timeout, and the whole has none.
func (h *Service) Export(ctx context.Context, e *usagehistory.Export) (usagehistory.Result, error) {
	e.DayKeys, e.LimitsLogins = h.config.Keys, h.config.LimitsLogins
	cluster := h.cluster()
	if h.config.OtherRegions != nil {
		cluster = h.withRegions(ctx, cluster, e.ThisRegionOnly)
	} else if !e.ThisRegionOnly {
		cluster.Lacking = lackingRegions(h.config.Memberships(), []string{h.ownRegion()})
	}
	return cluster.Report(ctx, e, time.Now())
}

// cluster returns the members as the sources of a report.
func (h *Service) cluster() usagehistory.Cluster {
	nodes := map[string]usagehistory.Source{h.config.Name: func(ctx context.Context, q usagehistory.Request) (usagehistory.Response, error) {
		ctx, cancel := context.WithTimeout(ctx, localTimeout)
		defer cancel()
		return h.history.Handle(ctx, q, maxResponseBytes)
	}}
	all := h.Members()
	for _, name := range all.Live {
		if name != h.config.Name {
			nodes[name] = h.source(name)
		}
	}
	return usagehistory.Cluster{Nodes: nodes, Absent: all.Absent, AcceptedGaps: h.config.AcceptedGaps}
}

func (h *Service) source(member string) usagehistory.Source {
	return usagehistory.RemoteSource(func(ctx context.Context, request []byte) ([]byte, error) {
		return h.config.Node.Query(ctx, member, peer.QueryHistory, request)
	})
}

// members returns the members that have neither left nor been removed.
func (h *Service) members() []usagehistory.Member {
	var list []usagehistory.Member
	for _, m := range h.config.Node.Gossip().View().Members {
		if m.Live() || m.State == members.Dead {
			list = append(list, usagehistory.Member{
				RunID: usagehistory.RunID{Node: m.Name, Start: m.StartID},
				Zone:  m.Zone, IsLive: m.Live(), IsLeaving: m.Leaving, Source: h.source(m.Name),
				IsSilent: h.config.Node.IsSilent(m.Name),
			})
		}
	}
	return list
}
