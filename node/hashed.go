package node

import (
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
)

// Other regions send their charges and totals with the hashes of the keys (package regions).

// HashKey returns the hash by which the cluster knows the counters of a key.
func (n *Node) HashKey(key []byte) table.KeyHash { return n.counterHash(n.hasher.Load(), key) }

// HashKeyFingerprint returns a number that is equal in clusters with the same hash key.
func (n *Node) HashKeyFingerprint() uint64 { return n.hasher.Load().Fingerprint() }

// CheckHashed is like Check, but takes the hash of each check's key instead of the key, and job
// IDs from table.JobInSeries. A charge may have an Op from table.LateInSeries. The checks are no requests
// of this node, so its statistics omit them, and it retries none in the background.
func (n *Node) CheckHashed(r *transport.Request, keys []table.KeyHash) {
	w := n.workspaces.Get().(*workspace)
	n.decide(r, w, keys)
	n.workspaces.Put(w)
}

// SetRegions tells the node that other regions count its limits too.
func (n *Node) SetRegions(r table.Regions) { n.table.SetRegions(r) }

// HolderOf returns the member that holds a partition, as far as this node knows, or "".
func (n *Node) HolderOf(partition int) string { return n.routes[partition].Load().holderName }

// AppendTotals is [table.Table.AppendTotals].
func (n *Node) AppendTotals(to []table.Total, partition int) (_ []table.Total, ok bool) {
	return n.table.AppendTotals(to, n.clock.Now(), partition)
}

// CompareTotal is [table.Table.CompareTotal].
func (n *Node) CompareTotal(total *table.Total, raises bool) table.Standing {
	now := n.Now()
	if !n.watchdog.IsFresh(now) { // another member may have taken over, and have changed the counter too
		return table.Standing{Comparison: table.Unsettled}
	}
	return n.table.CompareTotal(now, total, raises)
}

// TakeBack is [table.Table.TakeBack].
func (n *Node) TakeBack(total *table.Total, other table.Ends) bool {
	now := n.Now()
	return n.watchdog.IsFresh(now) && n.table.TakeBack(now, total, other)
}
