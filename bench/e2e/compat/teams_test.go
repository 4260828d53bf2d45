//go:build e2e

package compat

import (
	"fmt"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

func teamFile(t *testing.T, name string, limit int) string {
	return kit.TempFile(t, name+".yaml", fmt.Sprintf("name: %s\nkey: [ip]\nrules: { all: { limits: %d/1h } }\n", name, limit))
}

// wantLimits compares the limit of each policy at all nodes. The name "" stands for the default policy.
func wantLimits(t *testing.T, c *proc.Cluster, limits map[string]int) {
	t.Helper()
	for _, n := range c.Nodes {
		for name, want := range limits {
			peek := wire.Check{Policy: name, Attributes: map[string]string{"ip": "203.0.113.9"}, Hits: new(int64)}
			if d := kit.Decide(t, n, peek); int(d.Limit) != want {
				t.Errorf("at %s, the policy %q gives %+v, want a limit of %d", n.Name, name, d, want)
			}
		}
	}
}

// The release takes the pushes. After the upgrade, each team can undo its own, and push again.
func TestTeamsContinueAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	c := startReleased(t, 2, "--data", t.TempDir(), "--policy", teamFile(t, "shop", 10))
	policy := func(says string, args ...string) {
		t.Helper()
		kit.Expect(t, kit.ExitOK, says, append([]string{"policy", "--admin=" + c.Nodes[0].Admin()}, args...)...)
	}
	policy("push 1 is active", "push", teamFile(t, "shop", 11))
	policy("push 2 is active", "push", teamFile(t, "cms", 20), "--reason=launch")
	policy("push 3 is active", "push", teamFile(t, "cms", 21))
	policy("push 4 is active", "push", teamFile(t, "blog", 30))
	policy("push 5 is active", "push", teamFile(t, "news", 31), "--remove=blog")
	for _, n := range c.Nodes {
		restartAs(t, c, n, kit.Binary)
		wantLimits(t, c, map[string]int{"": 11, "cms": 21, "news": 31})
	}

	policy("launch", "history", "cms")
	policy("push 2 is restored", "rollback", "cms")
	policy("push 4 is restored", "rollback", "news")
	policy("own policy files", "rollback", "shop")
	wantLimits(t, c, map[string]int{"": 10, "cms": 20, "blog": 30})
	policy("is active", "push", teamFile(t, "cms", 22))
	kit.RestartAll(t, c)
	wantLimits(t, c, map[string]int{"": 10, "cms": 22, "blog": 30})
}

// An upgrade can take long, and an operator may have to change a limit meanwhile.
func TestAPushThroughTheReleaseAppliesOnUpgradedNodes(t *testing.T) {
	t.Parallel()
	c := startReleased(t, 2, "--data", t.TempDir(), "--policy", teamFile(t, "shop", 10))
	atRelease := "--admin=" + c.Nodes[1].Admin()
	kit.Expect(t, kit.ExitOK, "is active", "policy", "push", teamFile(t, "cms", 20), atRelease)
	restartAs(t, c, c.Nodes[0], kit.Binary)

	kit.Expect(t, kit.ExitOK, "is active", "policy", "push", teamFile(t, "shop", 11), teamFile(t, "cms", 21), atRelease)
	wantLimits(t, c, map[string]int{"shop": 11, "cms": 21})
	kit.Expect(t, kit.ExitOK, "push 1 is restored", "policy", "rollback", "cms", atRelease)
	wantLimits(t, c, map[string]int{"shop": 11, "cms": 20})

	restartAs(t, c, c.Nodes[1], kit.Binary)
	kit.RestartAll(t, c)
	wantLimits(t, c, map[string]int{"shop": 11, "cms": 20})
}
