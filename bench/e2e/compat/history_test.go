//go:build e2e

package compat

import (
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// An upgrade is abandoned after one node, and later completed. The temporary changes and the pushes of both attempts stay.
func TestLayersAndPushesSurviveARollbackToTheRelease(t *testing.T) {
	t.Parallel()
	c := startReleased(t, 2, "--data", t.TempDir())
	a, b := c.Nodes[0], c.Nodes[1]
	run := func(status int, says string, args ...string) {
		t.Helper()
		kit.Expect(t, status, says, append(args, "--admin="+a.Admin())...)
	}
	push := func(limit int) {
		run(kit.ExitOK, "is active", "policy", "push", kit.TempFile(t, "shop.yaml", kit.ShopPolicyWithSearchLimit(limit)), "--reason=new prices")
	}
	has := func(n *proc.Node, user string, limit int) {
		t.Helper()
		if d := kit.CheckAsUser(t, n, user, "/search"); int(d.Limit) != limit {
			t.Errorf("%s gets %+v, want a limit of %d", user, d, limit)
		}
	}
	push(11)
	push(12)
	run(kit.ExitOK, "push 1 is restored", "policy", "rollback")
	restartAs(t, c, a, kit.Binary)
	has(a, "ann", 11)
	run(kit.ExitOK, "has 20/1h", "override", "set", "user=acme", "20/1h")
	run(kit.ExitOK, "has 50/1h", "override", "set", "user=acme", "50/1h", "--for=1d")
	run(kit.ExitOK, "key=eve", "block", "eve")
	run(kit.ExitOK, "applies again", "block", "eve", "--for=1ms")
	has(a, "acme", 50)

	restartAs(t, c, a, binaryOf(t, proc.Released))
	has(a, "acme", 50)
	if d := kit.Decide(t, a, wire.Check{Key: "\x01code\x1flogin\x1fkey=eve", Limits: []string{"9/1h"}}); d.Allowed {
		t.Errorf("eve gets %+v under a limit in code, want a denial", d)
	}
	push(13)
	kit.RestartAll(t, c)

	restartAs(t, c, a, kit.Binary)
	restartAs(t, c, b, kit.Binary)
	has(a, "acme", 50)
	has(b, "ann", 13)
	run(kit.ExitOK, "new prices", "policy", "history")
	run(kit.ExitOK, "is restored", "policy", "rollback")
	has(b, "ann", 11)
	run(kit.ExitOK, "push 2 is restored", "policy", "rollback", "2")
	has(b, "ann", 12)
	run(kit.ExitOK, "push 4 is restored", "policy", "rollback", "4")
	has(b, "ann", 13)
}

// Both releases read the extent of an override alike: it leaves a quota, and a narrow rule.
func TestAnOverrideKeepsOtherLimitsDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2, "--data", t.TempDir(), "--policy", kit.TempFile(t, "shop.yaml", `name: shop
attributes: { user: { header: X-User-Id } }
key: [user]
rules:
  all: { limits: [2/1h, 9/1w] }
  login: { match: /login, limits: 3/15m }
`))
	current, older := c.Nodes[0], c.Nodes[1]
	restartAs(t, c, older, binaryOf(t, proc.Released))
	kit.Expect(t, kit.ExitOK, "has 500/1h", "override", "set", "user=acme", "500/1h", "--admin="+current.Admin())
	// A temporary block goes on top also through the older node.
	kit.Expect(t, kit.ExitOK, "is blocked", "block", "user=eve", "--admin="+current.Admin())
	kit.Expect(t, kit.ExitOK, "applies again", "block", "user=eve", "--for=1ms", "--admin="+older.Admin())
	for _, n := range c.Nodes {
		for path, want := range map[string]int{"/": 9, "/login": 3} {
			if d := kit.CheckAsUser(t, n, "acme", path); !d.Allowed || int(d.Limit) != want {
				t.Errorf("%s at %s gets %+v, want it allowed under a limit of %d", path, n.Name, d, want)
			}
		}
		if d := kit.CheckAsUser(t, n, "eve", "/"); d.Allowed {
			t.Errorf("eve at %s gets %+v, want a denial", n.Name, d)
		}
	}
}
