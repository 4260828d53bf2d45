//go:build e2e

package cluster

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/node/server"
)

// `stint health` reports a ready node and a stopped one.
func TestHealth(t *testing.T) {
	t.Parallel()
	n := kit.StartCluster(t, 1).Nodes[0]
	if out, code := kit.Stint(t, "health", "--admin", n.Admin()); code != kit.ExitOK || out != "ready\n" {
		t.Errorf("health of a ready node: exit %d: %s; want ready", code, out)
	}
	if out, code := kit.Stint(t, "health", "--live", "--admin", n.Admin()); code != kit.ExitOK || out != "live\n" {
		t.Errorf("health --live: exit %d: %s; want live", code, out)
	}
	n.Kill()
	for _, flag := range []string{"--live=false", "--live"} {
		if out, code := kit.Stint(t, "health", flag, "--admin", n.Admin()); code != kit.ExitFailed || !strings.Contains(out, "connection refused") {
			t.Errorf("health %s of a stopped node: exit %d: %s; want connection refused", flag, code, out)
		}
	}
	if out, code := kit.Stint(t, "health", "--wait", "-1s"); code != kit.ExitUse || !strings.Contains(out, "--wait -1s") {
		t.Errorf("health with a negative --wait: exit %d: %s; want a usage error", code, out)
	}
}

// A node that started alone is ready, and warns that it is alone until its seed is up. The response
// to load balancers does not change.
func TestHealthOfANodeThatBeganAlone(t *testing.T) {
	t.Parallel()
	g, p := kit.NewGroup(t), kit.FreePorts(t, 2)
	seed := kit.Loopback(p[1] + server.GossipOffset)
	n := startAlone(t, g, "n0", "127.0.0.1", p[0], "--join", seed, "--join-wait", "100ms")
	kit.Expect(t, kit.ExitOK, "ready\n", "health", "--wait", "25s", "--admin", n.Admin()) // it may print its progress first
	out, code := kit.Stint(t, "health", "--admin", n.Admin())
	if _, warning, _ := strings.Cut(out, "\nwarning: alone: "); code != kit.ExitOK || !strings.HasPrefix(out, "ready\n") || !strings.Contains(warning, seed) {
		t.Errorf("health: exit %d: %s; want ready, with a warning that names the seed", code, out)
	}
	if page, err := proc.Get(t.Context(), n.AdminURL()+"/readyz"); string(page) != "ok\n" {
		t.Errorf("GET /readyz = %q, %v; want ok", page, err)
	}
	kit.Expect(t, kit.ExitOK, "n0, now: This node has not reached any member", "members", "--admin", n.Admin())
	startAlone(t, g, "n1", "127.0.0.1", p[1], "--join", n.Gossip())
	kit.WaitFor(t, "ready without a warning", func() bool {
		out, _ := kit.Stint(t, "health", "--admin", n.Admin())
		return out == "ready\n"
	})
}

func TestHealthWithAnExpiredCertificate(t *testing.T) {
	t.Parallel()
	cert, key, err := kit.NewCA(t, "ca").Sign("node", time.Now().Add(2*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	n := startAlone(t, kit.NewGroup(t), "n0", "127.0.0.1", kit.FreePorts(t, 1)[0], "--tls-cert", cert, "--tls-key", key)
	kit.WaitFor(t, "a warning of the certificate", func() bool {
		out, code := kit.Stint(t, "health", "--admin", n.Admin())
		return code == kit.ExitOK && strings.HasPrefix(out, "ready\nwarning: certificate: This node's TLS certificate expired on ")
	})
}

// `stint health` prints the reasons of an unready node on one line, and --wait waits until there
// are none.
func TestHealthSaysWhy(t *testing.T) {
	t.Parallel()
	var asked, readyAt atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/livez":
		case asked.Add(1) <= readyAt.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, "serving\nunreachable: nobody reaches 10.0.0.9:7071\npolicies: n1 has api\n")
		}
	}))
	defer s.Close()
	health := func(args ...string) (string, int) {
		return kit.Stint(t, append([]string{"health", "--admin", strings.TrimPrefix(s.URL, "http://")}, args...)...)
	}
	const reasons = "unreachable: nobody reaches 10.0.0.9:7071; policies: n1 has api\n"
	readyAt.Store(1)
	if out, code := health(); code != kit.ExitFailed || out != "stint: not ready: "+reasons {
		t.Errorf("health: exit %d: %s; want a failure with the reasons", code, out)
	}
	readyAt.Store(15) // the first two seconds are quiet
	if out, code := health("--wait", "30s"); code != kit.ExitOK || out != "waiting: "+reasons+"ready\n" {
		t.Errorf("health --wait: exit %d: %s; want the reasons, then ready", code, out)
	}
	readyAt.Store(1 << 20)
	if out, code := health("--live"); code != kit.ExitOK {
		t.Errorf("health --live of an unready node: exit %d: %s; want 0", code, out)
	}
}
