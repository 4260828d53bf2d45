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

// `stint health` of a real node, ready and gone.
func TestHealth(t *testing.T) {
	t.Parallel()
	n := kit.StartCluster(t, 1).Nodes[0]
	if out, code := kit.Stint(t, "health", "--admin", n.Admin()); code != kit.ExitOK || out != "ready\n" {
		t.Errorf("of a node that is ready: %d: %s", code, out)
	}
	if out, code := kit.Stint(t, "health", "--live", "--admin", n.Admin()); code != kit.ExitOK || out != "live\n" {
		t.Errorf("--live: %d: %s", code, out)
	}
	n.Kill()
	for _, flag := range []string{"--live=false", "--live"} {
		if out, code := kit.Stint(t, "health", flag, "--admin", n.Admin()); code != kit.ExitFailed || !strings.Contains(out, "connection refused") {
			t.Errorf("%s, of a node that is gone: %d: %s", flag, code, out)
		}
	}
	if out, code := kit.Stint(t, "health", "--wait", "-1s"); code != kit.ExitUse || !strings.Contains(out, "--wait -1s") {
		t.Errorf("a negative wait: %d: %s", code, out)
	}
}

// A node that began alone is ready, and says that it is alone until its seed is there. Load
// balancers get the same answer all the time.
func TestHealthOfANodeThatBeganAlone(t *testing.T) {
	t.Parallel()
	g, p := kit.NewGroup(t), kit.FreePorts(t, 2)
	seed := kit.Loopback(p[1] + server.GossipOffset)
	n := lone(t, g, "n0", "127.0.0.1", p[0], "--join", seed, "--join-wait", "100ms")
	out, code := kit.Stint(t, "health", "--wait", "25s", "--admin", n.Admin())
	if _, warning, _ := strings.Cut(out, "ready\nwarning: alone: "); code != kit.ExitOK || !strings.Contains(warning, seed) {
		t.Errorf("%d: %s", code, out)
	}
	if page, err := proc.Get(t.Context(), n.AdminURL()+"/readyz"); string(page) != "ok\n" {
		t.Errorf("/readyz: %q, %v", page, err)
	}
	kit.Expect(t, kit.ExitOK, "n0, now: This node has not reached any member", "members", "--admin", n.Admin())
	lone(t, g, "n1", "127.0.0.1", p[1], "--join", n.Gossip())
	kit.WaitFor(t, "ready without a warning", func() bool {
		out, _ := kit.Stint(t, "health", "--admin", n.Admin())
		return out == "ready\n"
	})
}

func TestHealthOfANodeWhoseCertificateHasEnded(t *testing.T) {
	t.Parallel()
	cert, key, err := kit.NewCA(t, "ca").Sign("node", time.Now().Add(2*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	n := lone(t, kit.NewGroup(t), "n0", "127.0.0.1", kit.FreePorts(t, 1)[0], "--tls-cert", cert, "--tls-key", key)
	kit.WaitFor(t, "a warning of the certificate", func() bool {
		out, code := kit.Stint(t, "health", "--admin", n.Admin())
		return code == kit.ExitOK && strings.HasPrefix(out, "ready\nwarning: certificate: This node's TLS certificate expired on ")
	})
}

// The reasons of a node that is not ready are on one line, and --wait waits until there are none.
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
		t.Errorf("%d: %s", code, out)
	}
	readyAt.Store(4)
	if out, code := health("--wait", "30s"); code != kit.ExitOK || out != "waiting: "+reasons+"ready\n" {
		t.Errorf("--wait: %d: %s", code, out)
	}
	readyAt.Store(1 << 20)
	if out, code := health("--live"); code != kit.ExitOK {
		t.Errorf("--live of a node that is not ready: %d: %s", code, out)
	}
}
