//go:build e2e

package compat

import (
	"slices"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/fault"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// Clusters of the released build are upgraded to this one node by node, under load, and lose no
// counter.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	old := binaryOf(t, proc.Released)
	for _, name := range []string{"upgrade", "upgrade-data"} {
		t.Run(name, func(t *testing.T) { runScenario(t, name, fault.Options{Old: old}) })
	}
}

// The cluster of the released build has pushes, overrides and a block. It keeps them through an upgrade and a rollback
// under load. Without disks, each node gets them from nodes of the other build.
func TestUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	old := binaryOf(t, proc.Released)
	for name, flags := range map[string][]string{"with disks": {"--data", "DIR"}, "without disks": nil} {
		t.Run(name, func(t *testing.T) { runScenario(t, "upgrade-rollback", fault.Options{Old: old, Flags: flags}) })
	}
}

// runScenario runs the short form of a scenario of bench/fault. The load is light, because other
// tests run in parallel.
func runScenario(t *testing.T, name string, o fault.Options) {
	t.Helper()
	all := fault.Scenarios()
	i := slices.IndexFunc(all, func(s fault.Scenario) bool { return s.Name == name })
	if i < 0 {
		t.Fatalf("there is no scenario %s", name)
	}
	o.Binary = kit.Binary
	o.Quick = true
	o.Keys = 60
	o.Callers = 8
	o.Rate = 200
	o.Flags = append(o.Flags, "--patience", "5")
	row, err := fault.Run(t.Context(), all[i], o)
	if err != nil {
		t.Fatal(err)
	}
	if row.Skipped != "" {
		prereq.Missing(t, "%v", row.Skipped)
	}
	t.Logf("%d checks, %d hits admitted of %d due, %d over, %d under, %d failed; %q", row.Checks, row.Admitted, row.Due, row.Over, row.Under, row.Failed, row.Also)
	if row.Wrong() {
		t.Errorf("got %s, want no violation; examples: %q", row.Verdict(), row.Examples)
	}
}
