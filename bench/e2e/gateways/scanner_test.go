//go:build e2e

package gateways

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/docs/manual"
)

// Each starter passes both strict commands under a scanner's requests. With a prefix that the shop lacks, it gets its finding,
// although the scanner asks for that very path.
func TestStartersUnderAScanner(t *testing.T) {
	t.Parallel()
	shop := serveLocally(t, http.HandlerFunc(lenientShop))
	var policies []string
	for _, s := range kit.Sample(mainStarters[:5], 3) {
		policies = append(policies, s.policy(t))
	}
	quota := regexp.MustCompile("(?s)(name: quota\n.*?)```").FindStringSubmatch(manual.Page(t, "docs/guides/plans.md"))[1]
	for name, front := range map[string]hop{"stint proxy": nil, "nginx": via("nginx"), envoyGRPC: via(envoyGRPC), "Express": express.with(withPolicy)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startProxy(t, quota, shop)
			if front != nil {
				g.address = front(t, backplane{nodes: g.nodes}, shop)
			}
			at := "--admin=" + g.nodes[0].Admin()
			verify := []string{"verify", "--strict", at, "-H", "Host: " + host, "http://" + g.address + "/items", "POST http://" + g.address + "/login"}
			kit.Expect(t, kit.ExitOK, "Did not try 2 rules.", verify...) // those of the quota, which need an API key
			serve := func(policy string) {
				kit.Expect(t, kit.ExitOK, "", "policy", "push", kit.TempFile(t, "api.yaml", inPlaceOf(quota, policy)), at)
				scanner := g.newClient(t)
				for range 22 {
					scanner.send(request{target: "/api/login"}, request{target: "/.env", headers: []string{"X-Api-Key: guess"}})
					g.newClient(t).send(request{method: http.MethodGet, target: "/items"}, login())
				}
			}
			for _, policy := range policies {
				serve(policy)
				kit.Expect(t, kit.ExitOK, "", "rules", "--strict", "--min-requests=88", at)
				if strings.Contains(policy, "json:") && (name == "nginx" || name == envoyGRPC) {
					kit.Expect(t, kit.ExitFailed, "the body does not arrive", verify...)
				} else {
					kit.Expect(t, kit.ExitOK, "Found 0 mistakes.", verify...)
				}
				serve(replace(t, policy, " /login", " /api/login"))
				kit.Expect(t, kit.ExitFailed, "but POST /login had 22 requests", "rules", "--strict", at)
			}
		})
	}
}
