//go:build e2e

package clients

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

const closingPolicy = `name: api
exempt: [/healthz, /admin/help]
attributes: { user: { application: true } }
key: [user]
rules:
  repos: { match: "GET /{org}/{repo}", limits: 9000/1h }
  admin: { match: /admin/, limits: 9000/1h, failure_mode: %[1]s }
  login: { match: GET /login, limits: 9000/1h, failure_mode: %[1]s }
  files: { match: "/files/{id}", limits: 9000/1h, failure_mode: %[1]s }
  other: { match: other.test/org/repo, limits: 9000/1h, failure_mode: %[1]s }
`

// An outageVisit has a new middleware, whose node can go away.
type outageVisit struct {
	t        *testing.T
	limiter  limiter
	balancer *balancer
	url      string
	onError  string
}

func newOutageVisit(t *testing.T, l limiter, node *proc.Node, onError string) *outageVisit {
	b := newBalancer(t, node.Checks(), 1, nil)
	return &outageVisit{t, l, b, fmt.Sprintf("stint://%s@%s?timeout=60", rand.Text(), b.addrs[0]), onError}
}

func (v *outageVisit) expect(user string, want int, paths ...string) {
	v.t.Helper()
	for _, path := range paths {
		route := limiter{v.limiter.runtime, v.limiter.kind, v.limiter.address + path}
		if got := route.status(v.t, v.url, user, "on_error="+v.onError); got != want {
			v.t.Errorf("%s with on_error %s: %s/ got %d, want %d", v.limiter, v.onError, path, got, want)
		}
	}
}

func (v *outageVisit) beginOutage() {
	v.balancer.locked(func() { v.balancer.hasOutage, v.balancer.callsLeft = true, 0 })
}

func TestMiddlewareIsToldWhichRoutesFailClosed(t *testing.T) {
	t.Parallel()
	p := newLimiterProject(t)
	limiters := slices.Concat(
		p.start("Node.js", "node limited.mjs", "policy"),
		p.start("Python", "venv/bin/python3 limited.py", "policy", "ASGI"),
	)
	policyWith := func(t *testing.T, mode string) string {
		return kit.TempFile(t, "api.yaml", fmt.Sprintf(closingPolicy, mode))
	}
	node := kit.StartCluster(t, 1, "--policy", policyWith(t, "deny")).Nodes[0]
	open := []string{"", "/healthz", "/admin/help", "/org/repo", "/logins"}
	closed := []string{"/login", "//login", "/admin/users", "/files/1", "/healthz/../login"}

	t.Run("one request tells a process all routes", func(t *testing.T) {
		for _, l := range limiters {
			for onError, want := range map[string][2]int{"unset": {200, 503}, "allow": {200, 200}, "deny": {503, 503}} {
				v := newOutageVisit(t, l, node, onError)
				v.expect("ann", http.StatusOK, "")
				v.beginOutage()
				v.expect("ann", want[0], open...)
				v.expect("ann", want[1], closed...)
			}
		}
	})
	t.Run("callers teach it nothing", func(t *testing.T) {
		kit.Expect(t, 0, "", "block", "user=mallory", "--for", "1h", "--admin", node.Admin())
		for _, l := range limiters {
			v := newOutageVisit(t, l, node, "unset")
			v.expect("mallory", http.StatusTooManyRequests, "", "/healthz")
			v.expect("ann", http.StatusOK, "/login", "/admin/users")
			for id := range 20 {
				v.expect("ann", http.StatusOK, fmt.Sprint("/files/", id))
			}
			v.beginOutage()
			v.expect("ann", http.StatusOK, open...)
			v.expect("ann", http.StatusServiceUnavailable, closed...)
		}
	})
	t.Run("it follows the policy", func(t *testing.T) {
		var visits []*outageVisit
		for _, l := range limiters {
			v := newOutageVisit(t, l, node, "unset")
			v.expect("ann", http.StatusOK, closed...)
			visits = append(visits, v)
		}
		kit.Expect(t, 0, "", "policy", "push", policyWith(t, "allow"), "--admin", node.Admin())
		time.Sleep(time.Second) // then a request asks again
		for _, v := range visits {
			v.expect("ann", http.StatusOK, "")
			v.beginOutage()
			v.expect("ann", http.StatusOK, closed...)
		}
	})
	t.Run("it follows the node's default", func(t *testing.T) {
		strict := kit.StartCluster(t, 1, "--failure-mode", "deny", "--policy", policyWith(t, "allow")).Nodes[0]
		for _, l := range limiters {
			v := newOutageVisit(t, l, strict, "unset")
			v.expect("ann", http.StatusOK, "")
			v.beginOutage()
			v.expect("ann", http.StatusOK, "/healthz", "/login")
			v.expect("ann", http.StatusServiceUnavailable, "/org/repo")
		}
	})
}
