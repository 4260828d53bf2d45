//go:build e2e && long

package compat

import (
	"testing"

	"github.com/stint-limiter/stint/bench/fault"
	"github.com/stint-limiter/stint/bench/proc"
)

// In a cluster of 12, a node watches only its neighbors, and those may run the other release.
func TestUpgradeOfALargeCluster(t *testing.T) {
	old := binaryOf(t, proc.Released)
	for _, name := range []string{"upgrade", "rollback"} {
		t.Run(name, func(t *testing.T) { runScenario(t, name, fault.Options{Old: old, Nodes: 12}) })
	}
}
