package historyservice

import (
	"context"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/operator/usagehistory"
	"github.com/stint-limiter/stint/transport/peer"
)

const (
	// maxResponseBytes is the largest message that earlier releases read, minus the header.
	maxResponseBytes = 1<<20 - 4096
	// queryTimeout bounds a query of the whole cluster. The admin port times out after 30 s.
	queryTimeout = 25 * time.Second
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

// Query queries the usage history of all members. If the query is invalid, the result's Failed
// field has the error.
func (h *Service) Query(ctx context.Context, q *usagehistory.Query) usagehistory.Result {
	if err := q.Check(); err != nil {
		return usagehistory.Result{
			From:    q.From,
			To:      q.To,
			Failed:  map[string]string{h.config.Name: err.Error()},
			Periods: []usagehistory.ResultPeriod{},
		}
	}
	q.DayKeys = h.config.Keys
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	nodes := map[string]usagehistory.Source{h.config.Name: func(ctx context.Context, q usagehistory.Request) (usagehistory.Response, error) {
		return h.history.Handle(ctx, q, maxResponseBytes)
	}}
	for _, name := range h.config.LivePeers() {
		nodes[name] = h.source(name)
	}
	var absent []string
	for _, m := range h.config.Node.Gossip().View().Members {
		if nodes[m.Name] == nil {
			absent = append(absent, fmt.Sprintf("%s (%s)", m.Name, m.State))
		}
	}
	return q.Ask(ctx, time.Now(), nodes, absent)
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
			})
		}
	}
	return list
}
