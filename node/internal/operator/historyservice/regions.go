package historyservice

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/operator/usagehistory"
	"github.com/stint-limiter/stint/transport/peer"
)

// Usage is not replicated between regions. A report queries the nodes of all regions as if they were
// one cluster, in which each is named REGION/NODE.

// A Region is another region, as a source of reports.
type Region struct {
	Name string
	// Members has no live ones if the region does not respond.
	Members Members
	// Query sends an encoded request to one of its nodes.
	Query func(ctx context.Context, node string, request []byte) ([]byte, error)
}

// Members are the nodes of a cluster.
type Members struct {
	Live []string `json:"live"`
	// Absent has those that cannot be queried, each as "NAME (STATE)".
	Absent []string `json:"absent,omitempty"`
}

// Members returns the nodes of this cluster.
func (h *Service) Members() Members {
	m := Members{Live: append(h.config.LivePeers(), h.config.Name)}
	for _, member := range h.config.Node.Gossip().View().Members {
		if !slices.Contains(m.Live, member.Name) {
			m.Absent = append(m.Absent, fmt.Sprintf("%s (%s)", member.Name, member.State))
		}
	}
	return m
}

// Relay passes another region's request to a node of this cluster.
func (h *Service) Relay(ctx context.Context, node string, request []byte) ([]byte, error) {
	if node == h.config.Name {
		return h.handleRequest(peer.Member{}, request)
	}
	return h.config.Node.Query(ctx, node, peer.QueryHistory, request)
}

// withRegions returns a cluster that has the nodes of this region and of all others unless isLocal.
func (h *Service) withRegions(ctx context.Context, here usagehistory.Cluster, isLocal bool) usagehistory.Cluster {
	all := usagehistory.Cluster{Nodes: map[string]usagehistory.Source{}, JoinedAt: h.config.JoinedAt()}
	all.AddRegion(h.config.Region, here.Nodes, here.Absent)
	names := []string{h.config.Region}
	var others []Region
	if !isLocal {
		others = h.config.OtherRegions(ctx)
	}
	for _, r := range others {
		nodes := map[string]usagehistory.Source{}
		for _, node := range r.Members.Live {
			nodes[node] = usagehistory.RemoteSource(func(ctx context.Context, request []byte) ([]byte, error) {
				return r.Query(ctx, node, request)
			})
		}
		all.AddRegion(r.Name, nodes, r.Members.Absent)
		names = append(names, r.Name)
	}
	all.AcceptedGaps = func() []string { return withRegionNames(here.AcceptedGaps(), names) }
	return all
}

// withRegionNames keeps the gaps accepted that were accepted before the regions were joined.
func withRegionNames(ids, regions []string) []string {
	for _, id := range ids {
		if strings.Contains(id, "/") {
			continue
		}
		for _, region := range regions {
			ids = append(ids, region+"/"+id)
		}
	}
	return ids
}
