//go:build e2e

package compat

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// The last release without shadow mode, unlimited overrides and lockouts that reset.
const releaseWithoutShadows = "add7aed7"

// A node that is rolled back opens the new records, ignores them and keeps them. Commands name it.
func TestSuspendedLimitsBesideARelease(t *testing.T) {
	t.Parallel()
	released := binaryOf(t, releaseWithoutShadows)
	c := kit.StartCluster(t, 2, "--data", t.TempDir(), "--policy", kit.TempFile(t, "shop.yaml", `name: shop
attributes: { user: { header: X-User }, team: { header: X-Team } }
rules:
  users: { key: [user], limits: [1/1h, 5 concurrent max=1m] }
  teams: { key: [team], limits: 1/1h }
`))
	current, other := c.Nodes[0], c.Nodes[1]
	runOther := func(binary string) {
		t.Helper()
		other.Binary = binary
		if err := errors.Join(other.Stop(proc.StartTimeout), c.Restart(other)); err != nil {
			t.Fatal(err)
		}
		kit.BecomesReady(t, other)
		kit.WaitFor(t, "two members", func() bool { return kit.MembersAt(current.Admin()).Alive == 2 })
	}
	wantLimited := func(n *proc.Node, want bool, callers ...string) {
		t.Helper()
		for _, caller := range callers {
			kit.CheckPolicy(t, n, 1, caller)
			if got := !kit.CheckPolicy(t, n, 1, caller).Allowed; got != want {
				t.Errorf("%s denies a second request of %s: %v, want %v", n.Name, caller, got, want)
			}
		}
	}
	at := "--admin=" + current.Admin()
	suspend := func(want string) {
		t.Helper()
		kit.Expect(t, kit.ExitOK, want, "shadow", "start", "--rule=teams", "--for=1h", at)
		kit.Expect(t, kit.ExitOK, want, "override", "set", "user=ann", "unlimited", "--for=1h", at)
	}
	suspend("for 1h")
	kit.Expect(t, kit.ExitOK, "is blocked", "block", "user=eve", at)

	runOther(released)
	tooOld := "not active on " + other.Name
	suspend(tooOld)
	kit.Expect(t, kit.ExitOK, tooOld, "override", "set", "user=bob", "9 concurrent", at)
	kit.Expect(t, kit.ExitOK, "user=eve", "override", "list", "--admin", other.Admin())
	wantLimited(current, false, "user=ann", "team=red")
	wantLimited(other, true, "user=ann", "team=red")
	for i := range 20 { // each node holds some of these keys
		key := fmt.Sprint("login:", i)
		kit.Expect(t, kit.ExitOK, "allowed", "check", key, "1/1d lockout=1h+reset", "--addr", current.Checks())
		kit.Expect(t, kit.ExitDenied, "denied", "check", key, "1/1d lockout=1h+reset", "--addr", current.Checks())
	}

	runOther("")
	wantLimited(other, false, "user=ann", "team=red")
	kit.Expect(t, kit.ExitOK, `Shadow mode is on for rule "teams"`, "health", "--admin", other.Admin())
}
