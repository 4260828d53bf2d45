//go:build e2e

package compat

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// A machine is lost and replaced while the two releases share a roster. Then the cluster rolls back.
func TestAnUpgradeOutlastsALostMachine(t *testing.T) {
	t.Parallel()
	old := binaryOf(t, proc.Released)
	c, err := kit.NewGroup(t).StartCluster(t.Context(), proc.ClusterConfig{
		Binary: old, Nodes: 3, Args: []string{"--patience", "3", "--drain", "0s", "--on-split", "deny", "--data", t.TempDir()},
	})
	if err != nil {
		t.Fatal(err)
	}
	awaitThreeMembers := func() {
		t.Helper()
		for _, n := range c.Running() {
			kit.Within(t, time.Minute, func() error {
				visible, whole := kit.Metric(t, n, `stint_split_members{which="visible"}`), kit.Metric(t, n, `stint_split_members{which="whole"}`)
				return kit.Unless(visible == 3 && whole == 3, "%s reaches %v of %v members, want 3 of 3", n.Name, visible, whole)
			})
		}
		kit.Expect(t, kit.ExitOK, "", "health", "--settled", "--wait", "1m", "--admin", c.Nodes[0].Admin())
	}
	awaitThreeMembers()
	spendAll(t, c.Nodes[0], 9)
	restartAs(t, c, c.Nodes[0], kit.Binary)
	awaitThreeMembers()

	c.Nodes[2].Kill()
	replacement, err := c.Add()
	if err != nil {
		t.Fatal(err)
	}
	kit.BecomesReady(t, replacement)
	awaitThreeMembers()
	restartAs(t, c, c.Nodes[1], kit.Binary)
	restartAs(t, c, replacement, kit.Binary)
	awaitThreeMembers()
	spendAll(t, replacement, 8)

	for _, n := range c.Running() {
		restartAs(t, c, n, old)
	}
	awaitThreeMembers()
	spendAll(t, c.Nodes[1], 7)
}
