// Package testnode decides with real buckets in one process, for the tests of doors.
package testnode

import (
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/local"
)

// A Node is a transport.Checker that holds all keys. New makes it.
type Node struct {
	mu   sync.Mutex // protects all of it
	node *local.Node
	down bool
}

// New returns a node in which nothing is spent.
func New() *Node { return &Node{node: local.New(0, 1, 1<<12)} }

// SetDown makes the node answer like a cluster in which no node can decide.
func (n *Node) SetDown(down bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = down
}

// SetMaxLines says how many buckets the node has room for. Beyond them it answers as a node with
// on_full allow.
func (n *Node) SetMaxLines(most int) { n.node.Table.SetMaxEntries(most) }

// Check decides a request. It panics if a door sends a check that is not valid.
func (n *Node) Check(r *transport.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	r.Decisions = nil // a test may keep the last ones
	n.node.Now = bucket.Instant(time.Now().UnixMicro())
	for i := range r.Checks {
		if err := r.Checks[i].Valid(); err != nil {
			panic(err)
		}
		if n.down {
			r.Decisions = append(r.Decisions, transport.Decision{Outcome: bucket.Outcome{Allowed: r.Checks[i].Unavailable != transport.Deny, By: -1}, Via: transport.ViaUnavailable})
		}
	}
	if !n.down {
		n.node.Check(r)
	}
	for i := range r.Decisions {
		if d := &r.Decisions[i]; d.Full {
			d.Allowed, d.Via = true, transport.ViaFull
		}
	}
}
