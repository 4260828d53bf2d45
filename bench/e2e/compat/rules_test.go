//go:build e2e

package compat

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

// The Go middleware names its shared rules and its blocks in a field that both releases must read alike.
func TestTheGoMiddlewaresRulesHoldBesideARelease(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2)
	restartAs(t, c, c.Nodes[1], binaryOf(t, proc.Released))
	passed := map[string]int{}
	for _, n := range c.Nodes {
		remote, err := client.New(client.Config{Addrs: []string{n.Checks()}, Timeout: 10 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		api := middleware.New(remote, doortest.Policy(t, `name: shop
key: [ip]
rules:
  exports: { match: /exports, limits: 5/1h, shared: true }
  closed: { match: /closed, limits: blocked }
`))(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { passed[r.URL.Path]++ }))
		for _, path := range []string{"/exports", "/exports", "/closed", "/exports"} {
			api.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil))
		}
		remote.Close()
	}
	if passed["/exports"] != 5 || passed["/closed"] != 0 {
		t.Errorf("the requests %v have passed, want five exports", passed)
	}
	kit.Within(t, proc.StartTimeout, func() error {
		out, _ := kit.Stint(t, "usage", "--since=1h", "--json", "--admin", c.Nodes[0].Admin())
		var report struct {
			Periods []struct{ Entries []struct{ Hits int } }
		}
		err := json.Unmarshal([]byte(out), &report)
		hits := 0
		for _, period := range report.Periods {
			for _, e := range period.Entries {
				hits += e.Hits
			}
		}
		return kit.Unless(err == nil && hits == 5, "the usage is %s, want 5 hits", out)
	})
}
