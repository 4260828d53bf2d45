//go:build e2e

package compat

import (
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// The nodes have no --data, so each starts with a random hash key, and must adopt the cluster's.
func TestAClusterWithoutASecretUpgradesAndRollsBack(t *testing.T) {
	t.Parallel()
	const keys = 30
	old := binaryOf(t, proc.Released)
	c, err := kit.NewGroup(t).StartCluster(t.Context(), proc.ClusterConfig{
		Binary: old, Nodes: 2, Hosts: kit.NewNet(t, 2).ClusterHosts(),
		Args: []string{"--patience", "5", "--drain", "0"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if allowed := kit.CheckManyKeys(t, c, c.Nodes[0], "key", keys, "1/1h"); allowed != keys {
		t.Fatalf("%d new keys are allowed, want %d", allowed, keys)
	}
	for _, binary := range []string{kit.Binary, old} {
		for _, n := range c.Nodes {
			if err := n.Stop(proc.StartTimeout); err != nil {
				t.Fatal(err)
			}
			n.Binary = binary
			if err := c.Restart(n); err != nil {
				t.Fatal(err)
			}
			if err := c.Agree(t.Context()); err != nil {
				t.Fatal(err)
			}
			if allowed := kit.CheckManyKeys(t, c, n, "key", keys, "1/1h"); allowed != 0 {
				t.Errorf("after %s has restarted with %s, %d exhausted keys are allowed", n.Name, binary, allowed)
			}
		}
	}
}
