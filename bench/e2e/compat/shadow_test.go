//go:build e2e

package compat

import (
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// Shadow mode and unlimited overrides hold through a rollback and the next upgrade.
func TestSuspendedLimitsBesideARelease(t *testing.T) {
	t.Parallel()
	released := binaryOf(t, proc.Released)
	c := kit.StartCluster(t, 2, "--data", t.TempDir(), "--policy", kit.TempFile(t, "shop.yaml", `name: shop
attributes: { user: { header: X-User }, team: { header: X-Team } }
rules:
  users: { key: [user], limits: [1/1h, 5 concurrent max=1m] }
  teams: { key: [team], limits: 1/1h }
`))
	current, other := c.Nodes[0], c.Nodes[1]
	at := "--admin=" + current.Admin()
	kit.Expect(t, kit.ExitOK, "for 1h", "shadow", "start", "--rule=teams", "--for=1h", at)
	kit.Expect(t, kit.ExitOK, "for 1h", "override", "set", "user=ann", "unlimited", "--for=1h", at)
	for _, binary := range []string{released, kit.Binary} {
		restartAs(t, c, other, binary)
		for caller, want := range map[string]bool{"user=ann": true, "team=red": true, "user=bob": false} {
			kit.CheckPolicy(t, other, 1, caller)
			if got := kit.CheckPolicy(t, other, 1, caller).Allowed; got != want {
				t.Errorf("%s allows a second request of %s: %v, want %v", binary, caller, got, want)
			}
		}
		kit.Expect(t, kit.ExitOK, `Shadow mode is on for rule "teams"`, "health", "--admin", other.Admin())
	}
}
