package node

import (
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
)

// Other regions send their charges with the hashes of the keys (package regions).

// HashKey returns the hash by which the cluster knows a key.
func (n *Node) HashKey(key []byte) table.KeyHash { return n.hasher.Load().Key(key) }

// HashKeyFingerprint returns a number that is equal in clusters with the same hash key.
func (n *Node) HashKeyFingerprint() uint64 { return n.hasher.Load().Fingerprint() }

// CheckHashed is like Check, but takes the hash of each check's key instead of the key, and job
// IDs from table.JobInSeries. The checks are no requests of this node, so its statistics omit them,
// and it retries none in the background.
func (n *Node) CheckHashed(r *transport.Request, keys []table.KeyHash) {
	w := n.workspaces.Get().(*workspace)
	n.decide(r, w, keys)
	n.workspaces.Put(w)
}
