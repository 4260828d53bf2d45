//go:build e2e

package cluster

import (
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// A new node advertises an address at which nothing listens.
func TestWrongAddress(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2)
	keys := spentKeys(t, c.Nodes[0].Checks())
	b := startAlone(t, kit.NewGroup(t), "b", "127.0.0.1", kit.FreePorts(t, 1)[0], "--join", c.Nodes[0].Gossip(), "--advertise", "127.0.0.99")
	checkStaysUnready(t, b, keys, "127.0.0.99")
	checkMembersReady(t, c)
}

// A new node advertises the address of a member, as happens when two hosts have the same unit file.
func TestAddressOfAMember(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2)
	a, other := c.Nodes[0], c.Nodes[1]
	keys := spentKeys(t, a.Checks())
	for name, seed := range map[string]string{"joins another": other.Gossip(), "joins that member": a.Gossip()} {
		t.Run(name, func(t *testing.T) {
			b := startAlone(t, kit.NewGroup(t), "b", "127.0.0.2", a.Port, "--join", seed, "--advertise", "127.0.0.1")
			checkStaysUnready(t, b, keys, a.Host)
			checkMembersReady(t, c)
		})
	}
}

// checkMembersReady checks that the members of a cluster are ready and see no other node.
func checkMembersReady(t *testing.T, c *proc.Cluster) {
	t.Helper()
	if err := c.Agree(t.Context()); err != nil {
		t.Error(err)
	}
}
