//go:build e2e

package compat

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// The nodes have neither --data nor a secret. All stop at once, so each build must find the directories of the other.
func TestBothReleasesUseTheSameDefaultDataDirectory(t *testing.T) {
	t.Parallel()
	released := binaryOf(t, proc.Released)
	c, err := kit.NewGroup(t).StartCluster(t.Context(), proc.ClusterConfig{
		Binary: released, Nodes: 3, Args: []string{"--patience", "5"}, Env: proc.StateIn(t.TempDir()),
	})
	if err != nil {
		t.Fatal(err)
	}
	first, last := c.Nodes[0], c.Nodes[2]
	const keys = 60
	if got := kit.CheckManyKeys(t, c, first, "quota", keys, "1/24h"); got != keys {
		t.Fatalf("%d new keys are allowed, want %d", got, keys)
	}
	kit.Expect(t, kit.ExitOK, "is blocked", "block", "mallory", "--admin", first.Admin())

	for _, binary := range []string{kit.Binary, released} {
		for _, n := range c.Nodes {
			n.Binary = binary
		}
		kit.RestartAll(t, c)
		if err := c.Agree(t.Context()); err != nil {
			t.Fatal(err, c.Tails(20))
		}
		if got := kit.CheckManyKeys(t, c, first, "quota", keys, "1/24h"); got != 0 {
			t.Errorf("after a restart with %s, %d exhausted keys are allowed", binary, got)
		}
		kit.Expect(t, kit.ExitDenied, "denied", "check", "mallory", "5/1h", "--addr", last.Checks())
		report, _ := kit.Stint(t, "usage", "--csv", "--admin", last.Admin())
		if got := strings.Count(report, ",inline,1,"); got != keys {
			t.Errorf("after a restart with %s, the report has %d keys with one allowed request, want %d:\n%s", binary, got, keys, report)
		}
	}
}
