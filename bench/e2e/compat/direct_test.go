//go:build e2e

package compat

import (
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// Overrides and shadow mode for direct checks apply on both releases, whichever gets the command.
func TestControlsOfDirectChecksBesideARelease(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2, "--data", t.TempDir())
	current, other := c.Nodes[0], c.Nodes[1]
	kit.Expect(t, kit.ExitOK, "in direct checks", "override", "set", "user=ann", "50/1h", "--direct", "--admin="+current.Admin())

	restartAs(t, c, other, binaryOf(t, proc.Released))
	kit.Expect(t, kit.ExitOK, "49 of 50 remaining", "check", "user=ann", "1/1h", "--addr="+other.Checks())
	kit.Expect(t, kit.ExitOK, "has 70/1h", "override", "set", "user=bob", "70/1h", "--direct", "--admin="+other.Admin())
	kit.Expect(t, kit.ExitOK, "69 of 70 remaining", "check", "user=bob", "1/1h", "--addr="+current.Checks())
	kit.Expect(t, kit.ExitOK, "for 1h", "shadow", "start", "--direct", "--for=1h", "--admin="+current.Admin())
	for _, key := range []string{keyAt(t, current, "a"), keyAt(t, other, "b")} {
		for _, n := range []*proc.Node{current, other} {
			kit.Expect(t, kit.ExitOK, "allowed", "check", key, "1/1h", "--addr="+n.Checks())
		}
	}

	restartAs(t, c, other, kit.Binary)
	kit.Expect(t, kit.ExitOK, "", "shadow", "stop", "--direct", "--admin="+other.Admin())
	kit.Expect(t, kit.ExitOK, "48 of 50 remaining", "check", "user=ann", "1/1h", "--addr="+other.Checks())
}
