//go:build e2e

package commands

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// A replay of a proxy's log denies the same requests as the node did, by the same rules.
func TestReplayDeniesAsANode(t *testing.T) {
	t.Parallel()
	api := kit.TempFile(t, "api.yaml", `
name: p
client_ip: { trusted_proxies: 1 }
attributes: { user: { header: X-User-Id } }
exempt: [GET /health]
key: [user, ip]
rules:
  all: { limits: 20/1h }
  login: { match: POST /login, key: [ip], limits: 3/1h }
  search: { match: /search, cost: 4, limits: 30/1h token_bucket }
`)
	n := kit.StartCluster(t, 1, "--policy", api).Nodes[0]
	random := rand.New(rand.NewPCG(5, 6))
	denied, log := 0, ""
	for range 400 {
		ip, user := fmt.Sprint("203.0.113.", random.IntN(12)), ""
		if random.IntN(3) == 0 {
			user = fmt.Sprint(random.IntN(3))
		}
		method, path := "GET", []string{"/", "/health", "/search"}[random.IntN(3)]
		if random.IntN(4) == 0 {
			method, path = "POST", "/login"
		}
		forged := "198.51.100." + fmt.Sprint(random.IntN(200))
		r, err := http.NewRequest(http.MethodGet, "http://"+n.Checks()+"/v1/auth", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range map[string]string{"X-Forwarded-Method": method, "X-Forwarded-Uri": path, "X-Forwarded-For": forged + ", " + ip, "X-User-Id": user} {
			r.Header.Set(name, value)
		}
		at := time.Now()
		if kit.Status(t, r) == http.StatusTooManyRequests {
			denied++
		}
		line, err := json.Marshal(map[string]any{"time": at, "method": method, "path": path, "remote_addr": ip, "headers": map[string]string{"X-User-Id": user, "X-Forwarded-For": forged}})
		if err != nil {
			t.Fatal(err)
		}
		log += string(line) + "\n"
	}
	out, code := kit.Stint(t, "policy", "replay", api, kit.TempFile(t, "access.log", log), "--json")
	var r struct {
		Denied int
		Rules  []struct {
			Rule   string
			Denied uint64
		}
	}
	if err := json.Unmarshal([]byte(out), &r); err != nil || code != kit.ExitOK {
		t.Fatalf("stint policy replay: %v, exit %d: %s; want JSON and 0", err, code, out)
	}
	if r.Denied != denied || denied < 50 {
		t.Errorf("the replay denies %d requests and the node %d, want the same number and at least 50:\n%s", r.Denied, denied, out)
	}
	// The node's metrics show which rules denied.
	_, metrics := kit.AdminPage(t, n, "/metrics")
	for _, rule := range r.Rules {
		want := fmt.Sprintf("stint_rule_requests_total{policy=\"p\",result=\"denied\",rule=%q} %d\n", rule.Rule, rule.Denied)
		if !strings.Contains(metrics, want) {
			t.Errorf("the node's metrics do not have %s", want)
		}
	}
}
