package historyservice

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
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
		} else if member.IsNamesake {
			m.Absent = append(m.Absent, fmt.Sprintf("%s (%s)", member.Name, usagehistory.DuplicateName))
		}
	}
	for _, name := range h.config.Overlapping() {
		m.Absent = append(m.Absent, fmt.Sprintf("%s (%s)", name, usagehistory.Overlapping))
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
	all, known := usagehistory.Cluster{Nodes: map[string]usagehistory.Source{}, JoinedAt: map[string]time.Time{}}, h.config.Memberships()
	for name, m := range known {
		all.JoinedAt[name] = m.Joined
	}
	all.AddRegion(h.config.Region, here.Nodes, here.Absent)
	names := []string{h.config.Region}
	var others []Region
	if !isLocal {
		others = h.config.OtherRegions(ctx)
	}
	for _, r := range others {
		if len(r.Members.Live) == 0 && !known[r.Name].Retired.IsZero() {
			continue
		}
		nodes := map[string]usagehistory.Source{}
		for _, node := range r.Members.Live {
			nodes[node] = usagehistory.RemoteSource(func(ctx context.Context, request []byte) ([]byte, error) {
				return r.Query(ctx, node, request)
			})
		}
		all.AddRegion(r.Name, nodes, r.Members.Absent)
		names = append(names, r.Name)
	}
	if !isLocal {
		all.Lacking = lackingRegions(known, names)
	}
	all.AcceptedGaps = func() []string { return withRegionNames(here.AcceptedGaps(), names) }
	return all
}

// lackingRegions returns the regions that have served, and that a report does not ask.
func lackingRegions(known map[string]facts.Membership, asked []string) (lacking []usagehistory.LackingRegion) {
	for name, m := range known {
		if !slices.Contains(asked, name) {
			lacking = append(lacking, usagehistory.LackingRegion{Name: name, Joined: m.Joined, Retired: m.Retired})
		}
	}
	return lacking
}

// ownRegion returns the name of this cluster. One that has dropped --region is the last that is not retired.
func (h *Service) ownRegion() string {
	var serving []string
	for name, m := range h.config.Memberships() {
		if m.Retired.IsZero() {
			serving = append(serving, name)
		}
	}
	if h.config.Region == "" && len(serving) == 1 {
		return serving[0]
	}
	return h.config.Region
}

// Since returns when the cluster's history begins, in Unix seconds. A new node does not know, so it asks all.
func (h *Service) Since(ctx context.Context) (since int64, isKnown bool) {
	return h.cluster().Since(ctx, time.Now())
}

// SeeRegion is usagehistory.History.SeeRegion.
func (h *Service) SeeRegion(region string, since int64) { h.history.SeeRegion(region, since) }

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
