//go:build e2e

package clients

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

// The Go middleware has a key for each of these rules, so most callers have two holders.
const policyWithTwoRules = `name: api
attributes: { user: { query: caller } }
key: [user]
rules:
  all:  { limits: 100/1h }
  root: { match: GET /, limits: 5/1h }
`

func (p *limiterProject) startGoPolicy(addrs []string) limiter {
	c, err := client.New(client.Config{Addrs: addrs, Timeout: time.Minute, Attempt: time.Minute})
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { c.Close() })
	limit := middleware.New(c, doortest.Policy(p.t, policyWithTwoRules))
	server := httptest.NewServer(limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	p.t.Cleanup(server.Close)
	return limiter{"Go", "policy", server.Listener.Addr().String()}
}

func TestPoliciesInPythonAndGoReachTheirHolders(t *testing.T) {
	t.Parallel()
	const users, allowedRounds = 120, 5
	p := newLimiterProject(t)
	policy := "name: nodes\nattributes: { user: { application: true } }\nrules: { all: { key: [user], limits: 5/1h } }\n"
	cluster := startPatientCluster(t, "--policy", kit.TempFile(t, "nodes.yaml", policy))
	url := fmt.Sprintf("stint://%s?timeout=30", strings.Join(cluster.Checks(), ","))
	forwards := func() (sum float64) {
		metrics := cluster.Sum(t.Context())
		for _, n := range cluster.Nodes {
			sum += metrics[`stint_peer_asks_total{peer="`+n.Name+`"}`]
		}
		return sum
	}
	limiters := slices.Concat(
		p.startGo("attributes"),
		[]limiter{p.startGoPolicy(cluster.Checks())},
		p.start("Python", "venv/bin/python3 limited.py", "attributes", "policy", "ASGI"),
	)
	for _, l := range limiters {
		round := func(group string, want int) {
			for user := range users {
				caller := fmt.Sprint(l.runtime, l.kind, group, user)
				if got := l.status(t, url, caller, ""); got != want {
					t.Fatalf("%s: the user %s got %d, want %d", l, caller, got, want)
				}
			}
		}
		// New callers make a client identify the nodes. It does so in the background, and must finish first.
		group := 0
		kit.Within(t, time.Minute, func() error {
			group++
			name := fmt.Sprint("-", group, "-")
			round(name, http.StatusOK)
			before := forwards()
			round(name, http.StatusOK)
			if forwarded := forwards() - before; forwarded >= users/10 {
				return fmt.Errorf("%s: %v of %d requests of known callers were forwarded, want under a tenth", l, forwarded, users)
			}
			for range allowedRounds - 2 {
				round(name, http.StatusOK)
			}
			round(name, http.StatusTooManyRequests)
			return nil
		})
	}
}
