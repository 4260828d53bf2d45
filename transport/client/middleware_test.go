package client

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/testing/doortest"
	"github.com/stint-limiter/stint/transport/testing/testnode"
)

// A policy can express more than the nodes' API. For any two kinds of rules, a middleware over a
// client responds like one over a node.
func TestMiddlewareOverAClient(t *testing.T) {
	rules := []string{
		"limits: 4/1m",
		"limits: [3/10s, 6/1m], key: [user]",
		"limits: 3/10s token_bucket burst=4",
		"limits: 9/day fixed_window",
		"limits: 4/1m, shared: true",
		"limits: 2/1m, shadow: true",
		"limits: 2/10s, lockout: [1m, 1h]",
		"limits: blocked, match: /b",
		"limits: blocked, match: /b, shadow: true",
		"limits: { from: quota, at_most: 9/1m, else: 5/1m }",
		"limits: 2/1m distinct user",
		"limits: 2/1m distinct user, outcomes: 401",
		"limits: 3/1m, outcomes: 401",
		"limits: 3/1m, outcomes: { count: 401, clear: 200 }",
		"limits: [20/1m, 4/1m requests], cost: 3",
		// Over a client, undoing a job refunds its request from the oldest slot rather than its
		// own. So this window is longer than the test.
		"limits: [20/1m, 9/1h requests], cost: { default: 4, answer: { header: X-Cost } }, outcomes: { not: 5xx }",
		"limits: 1 concurrent max=1m",
	}
	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Cost", "2")
		status, _ := strconv.Atoi(r.Header.Get("X-Status"))
		w.WriteHeader(status)
	})
	for i, first := range rules {
		for j, second := range rules[:i] {
			p := doortest.Policy(t, fmt.Sprintf(`
name: shop
time_zone: Asia/Tokyo
attributes: { user: { header: X-User }, quota: { header: X-Quota } }
key: [ip]
rules: { a: { %s }, b: { %s } }
headers: { X-Left: "${remaining}" }
`, first, second))
			inNetwork(t, Config{DeniedCache: -1}, func(t *testing.T, _ *network, c *Client) {
				over, direct := middleware.New(c, p)(api), middleware.New(testnode.New(), p)(api)
				random := rand.New(rand.NewPCG(uint64(i), uint64(j)))
				pick := func(of ...string) string { return of[random.IntN(len(of))] }
				var events []string
				for range 30 {
					time.Sleep(time.Duration(random.IntN(3)) * 3 * time.Second)
					r := httptest.NewRequest("GET", pick("/a", "/a", "/b"), nil)
					r.RemoteAddr = "10.0.0.1:4711" // a gateway, whose X-User is the key
					r.Header = http.Header{"X-User": {pick("ann", "bob", "cid")}, "X-Quota": {pick("0", "7", "7")}, "X-Status": {pick("200", "401", "401", "500")}}
					send := func(h http.Handler) string {
						w := httptest.NewRecorder()
						h.ServeHTTP(w, r)
						return fmt.Sprint(w.Code, " with ", w.Header().Get("X-Left"), " left")
					}
					got, want := send(over), send(direct)
					events = append(events, fmt.Sprint(r.URL, r.Header, " ", got))
					if got != want {
						t.Errorf("{ %s } and { %s }:\n%s\nwant %s", first, second, strings.Join(events, "\n"), want)
						return
					}
				}
			})
		}
	}
}

func TestPolicyMiddlewareWarnsOfAKeyPrefix(t *testing.T) {
	for url, want := range map[string]bool{"memory://?key_prefix=shop": true, "memory://": false} {
		c, err := New(Config{URL: url})
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		policies := doortest.Policies(t, "name: api\nrules: { all: { key: [ip], limits: 5/1m } }")
		middleware.With(middleware.Config{Checker: c, Policies: policies, Log: slog.New(slog.NewTextHandler(&log, nil))})
		if got := strings.Contains(log.String(), "key_prefix does not apply"); got != want {
			t.Errorf("with %s, the log is %q, want a warning: %v", url, &log, want)
		}
		c.Close()
	}
}
