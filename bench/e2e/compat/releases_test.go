//go:build e2e

package compat

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// binaryOf returns the binary of a release.
func binaryOf(t *testing.T, commit string) string {
	t.Helper()
	path, err := proc.BuildSharedRelease(t.Context(), commit)
	if errors.Is(err, proc.ErrNoRelease) {
		prereq.Missing(t, "%v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// startReleased starts a cluster of the last release.
func startReleased(t *testing.T, nodes int, args ...string) *proc.Cluster {
	t.Helper()
	config := proc.ClusterConfig{Binary: binaryOf(t, proc.Released), Nodes: nodes, Args: append([]string{"--patience", "5"}, args...)}
	c, err := kit.NewGroup(t).StartCluster(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.Tails(20))
		}
	})
	return c
}

// restartAs replaces the binary of a node, and waits until all nodes agree on the members.
func restartAs(t *testing.T, c *proc.Cluster, n *proc.Node, binary string) {
	t.Helper()
	n.Binary = binary
	if err := errors.Join(n.Stop(proc.StartTimeout), c.Restart(n)); err != nil {
		t.Fatal(err)
	}
	kit.BecomesReady(t, n)
	if err := c.Agree(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// keyAt returns a key with a prefix whose partition a node holds and will keep.
func keyAt(t *testing.T, holder *proc.Node, prefix string) (key string) {
	t.Helper()
	tried := 0
	kit.WaitFor(t, "a key at "+holder.Name, func() bool {
		tried++
		key = fmt.Sprint(prefix, tried)
		e := kit.Explain(t, holder, "key="+key)
		return e.Holder == holder.Name && e.Home == holder.Name
	})
	return key
}
