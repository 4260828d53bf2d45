//go:build e2e

package compat

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codelimit"
	"github.com/stint-limiter/stint/transport/client"
)

// spendInCode spends a hit of a long quota in code, and fails unless the counter then has so many.
func spendInCode(t *testing.T, n *proc.Node, key []byte, want uint32) {
	t.Helper()
	checkInCode(t, n, key, 1, want)
}

func checkInCode(t *testing.T, n *proc.Node, key []byte, hits int64, want uint32) {
	t.Helper()
	rule, err := codelimit.NewRule("api", []string{"100/30d"})
	if err != nil {
		t.Fatal(err)
	}
	remote, err := client.New(client.Config{Addrs: []string{n.Checks()}, Timeout: 10 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer remote.Close()
	r := transport.Request{Checks: []transport.Check{rule.Check(key)}, Deadline: time.Now().Add(10 * time.Second)}
	r.Checks[0].Hits = hits
	remote.Check(&r)
	if d := r.Decisions[0]; 100-d.Remaining != want {
		t.Errorf("%s at %s: %d hits count (via %s), want %d", key, n.Name, 100-d.Remaining, d.Via, want)
	}
}

// The last release names a counter by a readable value, and this one by its hash. The counts stay, also those of callers
// that are idle until the upgrade is over.
func TestLimitsInCodeKeepTheirCountsThroughAnUpgrade(t *testing.T) {
	t.Parallel()
	c := startReleased(t, 2)
	busy, idle := codelimit.ValueKey("busy"), func(i int) []byte { return codelimit.ValueKey(fmt.Sprint("idle", i)) }
	spendInCode(t, c.Nodes[0], busy, 1)
	for i := range 4 {
		spendInCode(t, c.Nodes[1], idle(i), 1)
	}

	restartAs(t, c, c.Nodes[0], kit.Binary)
	spendInCode(t, c.Nodes[0], busy, 2)
	spendInCode(t, c.Nodes[1], busy, 3)

	restartAs(t, c, c.Nodes[1], kit.Binary)
	spendInCode(t, c.Nodes[1], busy, 4)
	spendInCode(t, c.Nodes[0], busy, 5)
	spendInCode(t, c.Nodes[0], codelimit.SecretKey("busy"), 6)
	for i := range 4 {
		spendInCode(t, c.Nodes[i%2], idle(i), 2)
	}
}

func TestLimitsInCodeKeepTheirCountsInASnapshotOfARelease(t *testing.T) {
	t.Parallel()
	c := startReleased(t, 1, "--data", t.TempDir())
	n := c.Nodes[0]
	for _, user := range []string{"ann", "bob", "cy"} {
		spendInCode(t, n, codelimit.ValueKey(user), 1)
	}
	restartAs(t, c, n, kit.Binary)
	spendInCode(t, n, codelimit.ValueKey("ann"), 2)
	checkInCode(t, n, codelimit.SecretKey("cy"), -transport.MaxHits, 0)
	restartAs(t, c, n, kit.Binary)
	spendInCode(t, n, codelimit.ValueKey("ann"), 3)
	spendInCode(t, n, codelimit.ValueKey("bob"), 2)
	checkInCode(t, n, codelimit.ValueKey("cy"), 0, 0)

	// A second upgrade carries the counts of a rollback.
	restartAs(t, c, n, binaryOf(t, proc.Released))
	spendInCode(t, n, codelimit.ValueKey("cy"), 2)
	restartAs(t, c, n, kit.Binary)
	spendInCode(t, n, codelimit.ValueKey("cy"), 3)
}

// The last release counts client_token in plain text, and takes the override for a sliding window.
const changedMeanings = `name: api
client_ip: { trusted_proxies: [] }
attributes: { api_key: { query: client_token }, user: { query: user } }
rules:
  keys: { match: /keys, key: [api_key], limits: 100/30d }
  users:
    match: /users
    key: [user]
    limits: 10/30d token_bucket
    overrides: [{ key: { user: [ann, bob] }, limits: 100/30d }]
`

func TestAPolicyKeepsItsCountsThroughAnUpgrade(t *testing.T) {
	t.Parallel()
	c := startReleased(t, 2, "--policy", kit.TempFile(t, "api.yaml", changedMeanings))
	spend := func(n *proc.Node, name string, want int) {
		t.Helper()
		for _, path := range []string{"/keys?client_token=" + name, "/users?user=" + name} {
			var response struct{ Decisions []struct{ Remaining int } }
			check := map[string]any{"attributes": map[string]string{"method": "GET", "path": path, "ip": "192.0.2.1"}}
			request := map[string]any{"checks": []any{check}, "timeout_ms": 10_000}
			if err := proc.Call(t.Context(), "POST", "http://"+n.Checks()+"/v1/check", request, &response); err != nil {
				t.Fatal(err)
			}
			if got := 100 - response.Decisions[0].Remaining; got != want {
				t.Errorf("%s at %s: %d hits count, want %d", path, n.Name, got, want)
			}
		}
	}
	for _, name := range []string{"ann", "bob"} {
		spend(c.Nodes[0], name, 1)
		spend(c.Nodes[1], name, 2)
	}

	restartAs(t, c, c.Nodes[0], kit.Binary)
	upgraded := "--admin=" + c.Nodes[0].Admin()
	for _, attribute := range []string{"api_key", "user"} {
		kit.Expect(t, kit.ExitOK, `"remaining":98`, "explain", attribute+"=ann", "--json", upgraded)
		kit.Expect(t, kit.ExitOK, "reset", "reset", attribute+"=bob", upgraded)
	}
	spend(c.Nodes[0], "ann", 3)
	spend(c.Nodes[1], "bob", 1)

	restartAs(t, c, c.Nodes[1], kit.Binary)
	spend(c.Nodes[1], "ann", 4)
	spend(c.Nodes[0], "ann", 5)
}
