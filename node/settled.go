package node

import (
	"fmt"
	"maps"
	"slices"
)

// May the next node die? A crash costs no more than the last moments while each count is on two
// nodes. After a crash, or after two nodes have lost contact, some counts are on one node only,
// until it has sent copies to another one. A node can say that only for itself, so all of them are
// asked.

// A CopyReport is what a node says of the copies for a crash.
type CopyReport struct {
	// Pending is how many partitions have counts that fewer other nodes have than should.
	Pending int `json:"pending"`
	// Unheld is how many partitions have no holder that this node knows of. Older releases omit it.
	Unheld int `json:"unheld,omitempty"`
	// Ring names the members that this node sees.
	Ring string `json:"ring"`
}

// CopyReport returns this node's report.
func (n *Node) CopyReport() *CopyReport {
	stats := n.Stats()
	counts := stats.Counts
	r := &CopyReport{Pending: counts.UnderReplicated, Unheld: stats.Unheld}
	if n.cfg.NoBackups {
		r.Pending = counts.Held
	}
	if ring := n.Ring(); ring != nil {
		r.Ring = ring.ID().String()
	}
	return r
}

// Unsettled returns why a crash of the next node might cost more than the last moments. Nothing:
// each count is on two nodes. reports has the reports of this node and of those that have answered,
// by name. One is nil if the node's release does not report.
func (n *Node) Unsettled(reports map[string]*CopyReport) []string {
	why := []string{}
	for _, o := range n.Obstacles() { // this node may not know the others yet
		why = append(why, fmt.Sprintf("%s is not ready: %s", n.cfg.Name, o.Text))
	}
	if len(reports) == 1 {
		why = append(why, n.cfg.Name+" is the only responding node")
	}
	for _, m := range n.cfg.Gossip.View().Members {
		if _, answered := reports[m.Name]; m.Live() && !answered {
			why = append(why, m.Name+" is not responding")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(reports)) {
		switch r := reports[name]; {
		case r == nil:
			why = append(why, name+" runs a release that does not report its replication status")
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
