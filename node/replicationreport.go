package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/stint-limiter/stint/node/internal/sys/textlist"
)

// This file reports whether the cluster can lose another node. A crash loses only the last moments
// of hits as long as each counter is on two nodes. After a crash or a loss of contact, some
// counters are on one node only until they are replicated again. A node knows that only for itself,
// so all nodes are queried.

// A ReplicationReport is a node's replication status.
type ReplicationReport struct {
	// Pending is the number of under-replicated partitions.
	Pending int `json:"pending"`
	// Unheld is how many partitions have no holder that this node knows of.
	Unheld int `json:"unheld,omitempty"`
	// Ring identifies the members that this node sees.
	Ring string `json:"ring"`
	// ForeignSeed describes an address in the node's --join that belongs to another cluster.
	ForeignSeed string `json:"foreign_seed,omitempty"`
}

// ReplicationReport returns this node's report.
func (n *Node) ReplicationReport() *ReplicationReport {
	stats := n.Stats()
	counts := stats.Counts
	r := &ReplicationReport{Pending: counts.UnderReplicated, Unheld: stats.Unheld}
	if n.cfg.NoReplication {
		r.Pending = counts.Held
	}
	if ring := n.Ring(); ring != nil {
		r.Ring = ring.ID().String()
	}
	v := n.cfg.Gossip.View()
	r.ForeignSeed = cmp.Or(v.ForeignSeed, v.Awaited.Rejection)
	n.callInLoop(loopTimeout, (*loop).updateWarnings) // otherwise no-holder would outlast a report that says settled
	return r
}

// Unsettled returns the reasons why another crash might lose more than the last moments of hits. It
// is empty if each counter is on two nodes. reports has the reports of this node and of those that
// responded, by name.
func (n *Node) Unsettled(reports map[string]*ReplicationReport) []string {
	why := []string{}
	for _, o := range n.Obstacles() { // this node may not know the others yet
		why = append(why, fmt.Sprintf("%s is not ready: %s", n.cfg.Name, o.Text))
	}
	if len(reports) == 1 {
		why = append(why, n.cfg.Name+" is the only responding node")
	}
	if s := n.split.Load(); s.IsMinority() && len(reports) > 1 {
		why = append(why, fmt.Sprintf("%s reaches only %d of %d members, and the others may be deciding behind a network partition "+
			"(if they are gone for good, remove them from --join, and with `stint forget` if they are listed)", n.cfg.Name, s.Visible, s.Whole))
	}
	if newcomers := n.published.Load().Newcomers; len(newcomers) > 0 && !n.split.Load().IsMinority() {
		why = append(why, "the majority does not count "+textlist.Names(newcomers)+" yet")
	}
	for _, m := range n.cfg.Gossip.View().Members {
		if _, responded := reports[m.Name]; m.Live() && !responded {
			why = append(why, m.Name+" is not responding")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(reports)) {
		switch r := reports[name]; {
		case r.ForeignSeed != "":
			why = append(why, fmt.Sprintf("%s lists a node in --join that is no member: %s", name, r.ForeignSeed))
		case r.Unheld > 0:
			why = append(why, fmt.Sprintf("%s sees %d partitions without a holder", name, r.Unheld))
		case r.Pending > 0:
			why = append(why, fmt.Sprintf("%s has %d under-replicated partitions", name, r.Pending))
		case r.Ring != reports[n.cfg.Name].Ring:
			why = append(why, fmt.Sprintf("%s and %s see different members", name, n.cfg.Name))
		}
	}
	return why
}
