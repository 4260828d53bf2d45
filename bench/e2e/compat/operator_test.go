//go:build e2e

package compat

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

const plansPolicy = `name: shop
tables: { customers: customers.csv }
attributes:
  api_key: { header: X-Api-Key, secret: true }
  plan: { table: customers, by: api_key, column: plan }
key: [api_key]
rules:
  pro: { when: { plan: pro }, limits: 1000/1h }
  free: { when: { plan: { not: pro } }, limits: 10/1h }
`

// Pushes, blocks and customer links work while one node still runs a release.
func TestOperatorsBesideARelease(t *testing.T) {
	t.Parallel()
	released := binaryOf(t, proc.Released)
	c := startReleased(t, 2, "--secret-file", kit.TempFile(t, "secret", "a secret of the whole cluster"),
		"--hash-key-file", kit.TempFile(t, "key", "a hash key of the whole cluster"), "--customer-pages", "https://limits.example.com")
	current, other := c.Nodes[0], c.Nodes[1]
	policyWith := func(rows string) string {
		path := kit.TempFile(t, "shop.yaml", plansPolicy)
		kit.WriteFile(t, filepath.Join(filepath.Dir(path), "customers.csv"), "api_key,plan\n"+rows)
		return path
	}
	isPro := func(key string) {
		t.Helper()
		for _, n := range c.Nodes {
			kit.WaitFor(t, key+" to have the plan pro at "+n.Name, func() bool { return kit.CheckPolicy(t, n, 0, "api_key="+key).Limit == 1000 })
		}
	}
	at := "--admin=" + current.Admin()
	restartAs(t, c, current, kit.Binary)

	hexKey := strings.Repeat("ab", 32)
	kit.Expect(t, kit.ExitOK, "push 1 is active", "policy", "push", policyWith("k1,pro\n"+hexKey+",pro\n"), "--admin", other.Admin())
	isPro("k1")
	isPro(hexKey)

	out, _ := kit.Stint(t, "customer", "link", "api_key=k1", at)
	url, _, _ := strings.Cut(out, "\n")
	linkHas := func(want int) {
		t.Helper()
		for _, n := range c.Nodes {
			if got, _ := kit.Fetch(t, http.DefaultClient, strings.Replace(url, "https://limits.example.com", "http://"+n.Checks(), 1)); got != want {
				t.Errorf("GET the link at %s: status %d, want %d", n.Name, got, want)
			}
		}
	}
	linkHas(http.StatusOK)
	kit.Expect(t, kit.ExitOK, "revoked", "customer", "revoke", "api_key=k1", "--admin", other.Admin())
	linkHas(http.StatusNotFound)

	kit.Expect(t, kit.ExitOK, "is blocked", "block", "ip=192.0.2.1", at)
	kit.Expect(t, kit.ExitOK, "ip=192.0.2.1", "override", "list", "--admin", other.Admin())
	if list := kit.Output(t, released, "override", "list", at); !strings.Contains(list, "ip=192.0.2.1") {
		t.Errorf("the released stint override list printed %q, want the block", list)
	}

	var digests strings.Builder // as a customer database stores them
	for i := range 20_000 {
		fmt.Fprintf(&digests, "%x,pro\n", sha256.Sum256(fmt.Append(nil, "key-", i)))
	}
	large := policyWith(digests.String())
	kit.Expect(t, kit.ExitOK, "push 2 is active", "policy", "push", large, "--admin", other.Admin())
	isPro("key-19999")
}
