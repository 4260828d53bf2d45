//go:build e2e

package operator

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

const misspelledPolicy = `name: shop
client_ip: { trusted_proxies: [] }
attributes: { user: { header: X-User }, plan: { header: X-Plan } }
key: [user, ip]
rules:
  free: { when: { plan: { not: por } }, limits: 6/1h }
  paid: { when: { plan: por }, limits: 600/1h }
  login: { match: POST /login, limits: 5/1h }
  export: { match: POST /exports, limits: 5/1h }
`

// Neither node alone has the evidence for a finding.
func TestRulesOfTheWholeCluster(t *testing.T) {
	t.Parallel()
	show := chromium(t)
	c := kit.StartCluster(t, 2, "--policy", kit.TempFile(t, "shop.yaml", misspelledPolicy))
	at := "--admin=" + c.Nodes[1].Admin()
	kit.Expect(t, kit.ExitOK, "shop, on 2 nodes: 0 requests", "rules", "--strict", at)
	kit.Expect(t, kit.ExitOK, "No evidence yet", "rules", "--strict", at)
	kit.Expect(t, kit.ExitFailed, "policy shop has had 0 requests", "rules", "--min-requests=1", at)
	const markup = `<img src=x>`
	for i := range 20 {
		kit.CheckPolicy(t, c.Nodes[i%2], 1, fmt.Sprint("user=", i%2), "plan=pro", "method=POST", "path=/api/login")
		kit.CheckPolicy(t, c.Nodes[i%2], 1, fmt.Sprint("ip=192.0.2.", i), "plan="+markup, "method=GET", "path=/exports")
	}
	findings := []string{"pro (50%), and never por.", "no request matched POST /login, but POST /api/login had 20 requests."}
	kit.Expect(t, kit.ExitOK, "40 requests", "rules", "--min-requests=40", at)

	// A reload that changes nothing keeps the counts.
	if err := syscall.Kill(c.Nodes[0].PID(), syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	kit.Within(t, 10*time.Second, func() error {
		return kit.Unless(strings.Contains(c.Nodes[0].Tail(20), "local policies are active"), "the node has not reloaded")
	})
	text, code := kit.Stint(t, "rules", "--strict", at)
	for _, want := range append(findings, "free plan is not por 6/1h 40 8 ip 50%, user 50%", "export POST /exports 5/1h 0 0") {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), want) || code != kit.ExitFailed || strings.Count(text, "finding:") != 2 {
			t.Errorf("stint rules --strict exits with %d, want 1, two findings and %q:\n%s", code, want, text)
		}
	}
	kit.Expect(t, kit.ExitOK, `"kind":"pattern","subject":"login"`, "rules", "--json", at)

	page := show("http://" + c.Nodes[0].Admin() + "/")
	for _, want := range append(findings, "shop/export", "ip 50%, user 50%", "on 2 nodes: 40 requests", "&lt;img src=x&gt;", "2 findings about rules. 2 nodes") {
		if !strings.Contains(page, want) || strings.Contains(page, markup) {
			t.Errorf("the dashboard does not say %q, or has a caller's markup", want)
		}
	}

	kit.Expect(t, kit.ExitOK, "push 1", "policy", "push", kit.TempFile(t, "shop.yaml", strings.ReplaceAll(misspelledPolicy, " por ", " pro ")), at)
	kit.Expect(t, kit.ExitOK, "shop, from push 1, on 2 nodes: 0 requests", "rules", "--strict", at)
}

func TestRulesShowTheShareUnderNoRule(t *testing.T) {
	t.Parallel()
	policy := strings.Replace(misspelledPolicy, "{ not: por }", "free", 1)
	n := kit.StartCluster(t, 1, "--policy", kit.TempFile(t, "shop.yaml", policy)).Nodes[0]
	for _, plan := range []string{"free", "por", "team"} {
		kit.CheckPolicy(t, n, 1, "user=7", "plan="+plan, "method=GET", "path=/items")
	}
	kit.Expect(t, kit.ExitOK, "UTC, 33% under no rule", "rules", "--admin", n.Admin())
}

func TestRulesListLimitsInCode(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2)
	at := "--admin=" + c.Nodes[0].Admin()
	kit.PostToNode(t, c.Nodes[0], "/v1/check", `{"checks":[{"key":"ann","limits":["7/1h"]}]}`) // a direct check has no rule
	kit.Expect(t, kit.ExitOK, "no program has sent a limit in code", "rules", at)

	for i := range 5 {
		kit.PostToNode(t, c.Nodes[i%2], "/v1/check", `{"checks":[{"key":"\u0001code\u001fexport\u001fkey=ann","limits":["3/1h"]}]}`)
	}
	kit.Within(t, 10*time.Second, func() error {
		text, code := kit.Stint(t, "rules", "--strict", at)
		const want = "Limits in code, since each node started RULE LIMITS REQUESTS DENIED code/export 3/1h 5 2"
		return kit.Unless(code == kit.ExitOK && strings.Join(strings.Fields(text), " ") == want, "stint rules exits with %d, want 0 and %q:\n%s", code, want, text)
	})
	kit.Expect(t, kit.ExitOK, `"code":[{"policy":"code","rule":"export","limits":["3/1h"],"requests":5,"denied":2}]`, "rules", "--json", at)
}

func TestReplayHasTheFindingsOfALog(t *testing.T) {
	t.Parallel()
	line := `192.0.2.1 - - [22/Nov/2026:09:14:00 +0000] "POST /api/login HTTP/1.1" 200 2 "-" "curl"` + "\n"
	kit.Expect(t, kit.ExitOK, "finding: login has never applied: no request matched POST /login, but POST /api/login had 20 requests.",
		"policy", "replay", kit.TempFile(t, "shop.yaml", misspelledPolicy), kit.TempFile(t, "access.log", strings.Repeat(line, 20)))
}

func TestRulesNameADeadNode(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2, "--policy", kit.TempFile(t, "shop.yaml", misspelledPolicy))
	c.Nodes[1].Kill()
	kit.Within(t, time.Minute, func() error {
		view, err := c.Nodes[0].View(t.Context())
		isDead := slices.Contains(view.Members, struct{ Name, State string }{"n1", "dead"})
		return kit.Unless(isDead, "the members are %v (%v), want n1 dead", view.Members, err)
	})
	const want = "nodes not included (no response): n1\n"
	if text, _ := kit.Stint(t, "rules", "--admin", c.Nodes[0].Admin()); !strings.Contains(text, want) {
		t.Errorf("stint rules lacks %q:\n%s", want, text)
	}
}
