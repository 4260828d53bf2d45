//go:build e2e

package compat

import (
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// The last release stores changes for direct checks, applies them to nothing, and loses none.
func TestControlsOfDirectChecksBesideARelease(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2, "--data", t.TempDir(), "--policy", kit.TempFile(t, "shop.yaml", `name: shop
attributes: { user: { header: X-User } }
rules: { users: { key: [user], limits: 1/1h } }
`))
	current, other := c.Nodes[0], c.Nodes[1]
	at := "--admin=" + current.Admin()
	kit.Expect(t, kit.ExitOK, "in direct checks", "override", "set", "user=ann", "50/1h", "--direct", at)

	restartAs(t, c, other, binaryOf(t, proc.Released))
	kit.Expect(t, kit.ExitOK, "has 70/1h", "override", "set", "user=bob", "70/1h", "--admin="+other.Admin())
	kit.Expect(t, kit.ExitDenied, "that arrive at "+other.Name, "shadow", "start", "--direct", "--for=1h", at)
	kit.Expect(t, kit.ExitOK, "0 of 1 remaining", "check", "user=ann", "1/1h", "--addr="+other.Checks())
	kit.Expect(t, kit.ExitDenied, "denied", "check", "user=ann", "1/1h", "--addr="+other.Checks())
	kit.CheckPolicy(t, other, 1, "user=ann")
	if kit.CheckPolicy(t, other, 1, "user=ann").Allowed {
		t.Error("the release allows a second request under a rule, want the changes to leave rules alone")
	}
	for _, key := range []string{"user=bob", "a", "b", "c", "d", "e"} { // either node may be the holder
		for range 2 {
			kit.Expect(t, kit.ExitOK, "0 of 1 remaining", "check", key, "1/1h", "--addr="+current.Checks())
		}
	}
	// The release accepts a bare value too, which may now also be the key of a direct check.
	kit.Expect(t, kit.ExitOK, "that arrive at "+other.Name, "override", "set", "carol", "70/1h", at)
	kit.Expect(t, kit.ExitOK, "user=carol", "override", "remove", "carol", at)

	restartAs(t, c, other, kit.Binary)
	kit.Expect(t, kit.ExitOK, "48 of 50 remaining", "check", "user=ann", "1/1h", "--addr="+other.Checks())
	kit.Expect(t, kit.ExitOK, "allowed", "check", "a", "1/1h", "--addr="+other.Checks())
}
