//go:build e2e

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// An operator removes a crashed member through any node. A live or unknown member is not removed.
func TestRemoveMember(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 3)
	forget := func(name string) (string, int) { return kit.Stint(t, "forget", name, "--admin", c.Nodes[0].Admin()) }
	for name, why := range map[string]string{"n2": "alive", "n0": "alive", "n9": "unknown member"} {
		if out, code := forget(name); code != kit.ExitUse || !strings.Contains(out, why) {
			t.Errorf("forget %s: exit %d: %s; want a usage error", name, code, out)
		}
	}
	kit.Expect(t, kit.ExitUse, "not tried: n2", "forget", "n9", "n2", "--admin", c.Nodes[0].Admin())
	c.Nodes[2].Kill()
	state := func(i int) string {
		out, code := kit.Stint(t, "members", "--admin", c.Nodes[i].Admin())
		if code != kit.ExitOK {
			t.Fatalf("stint members exited with %d, want 0: %s", code, out)
		}
		for line := range strings.Lines(out) {
			if f := strings.Fields(line); f[0] == "n2" {
				return f[1]
			}
		}
		return "unknown"
	}
	becomes := func(limit time.Duration, i int, want string) {
		t.Helper()
		kit.Within(t, limit, func() error {
			got := state(i)
			return kit.Unless(got == want, "n%d has n2 as %s, want %s", i, got, want)
		})
	}
	becomes(time.Minute, 0, "dead")
	becomes(time.Minute, 1, "dead")
	if out, _ := kit.Stint(t, "members", "--admin", c.Nodes[0].Admin()); !strings.Contains(out, "n2 will be removed in ") {
		t.Errorf("stint members does not say when n2 will be removed:\n%s", out)
	}
	if out, code := forget("n2"); code != kit.ExitOK || strings.TrimSpace(out) != "n2 was removed from the cluster" {
		t.Fatalf("forget n2: exit %d: %s; want it removed", code, out)
	}
	becomes(10*time.Second, 0, "forgotten")
	becomes(10*time.Second, 1, "forgotten")
	if out, code := forget("n2"); code != kit.ExitOK {
		t.Errorf("second forget n2: exit %d: %s; want 0", code, out)
	}
	c.Nodes[1].Kill()
	kit.Within(t, time.Minute, func() error {
		out, code := forget("n1")
		return kit.Unless(code == kit.ExitOK && strings.Contains(out, "warning: this node reached only 1 of 2 members"),
			"forget n1 in a minority: exit %d: %s; want a warning", code, out)
	})
}
