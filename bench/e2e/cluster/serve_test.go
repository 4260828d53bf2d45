//go:build e2e

package cluster

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// A new user's first steps: a cluster of one, a check from the shell, a second node, and the same
// counter on both.
func TestFirstSteps(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 1)
	n0 := c.Nodes[0]
	for i, want := range []int{kit.ExitOK, kit.ExitOK, kit.ExitDenied} {
		out, code := kit.Stint(t, "check", "--addr", n0.Checks(), "account:42", "2/1h")
		if code != want {
			t.Errorf("check %d: status %d, want %d: %s", i, code, want, out)
		}
	}
	if out, code := kit.Stint(t, "check", "--addr", n0.Checks(), "account:42", "2/1h", "--hits", "3"); code != kit.ExitDenied || !strings.Contains(out, "never") {
		t.Errorf("three hits under 2/1h: exit %d: %s; want a denial with never", code, out)
	}
	if out, code := kit.Stint(t, "check", "--addr", n0.Checks(), "account:42", "2/fortnight"); code != kit.ExitUse || !strings.Contains(out, "2/fortnight") {
		t.Errorf("an invalid limit: exit %d: %s; want a usage error that quotes it", code, out)
	}
	for _, x := range []struct {
		flags string
		code  int
		says  string
	}{
		{"--id=j --reserve --hits=30", kit.ExitOK, "70 of 100 remaining"},
		{"--id=j --reserve --hits=30", kit.ExitOK, "this ID was already counted"},
		{"--id=j --settle --hits=81", kit.ExitOK, "19 of 100 remaining"},
		{"--id=other --settle", kit.ExitOK, "no reservation exists for this ID"},
		{"--id=other --reserve", kit.ExitOK, "this ID was already counted"},
		{"--charge --hits=200", kit.ExitOK, "0 of 100 remaining"},
		{"--reserve", kit.ExitUse, "reserve needs an id"},
	} {
		if out, code := kit.Stint(t, append([]string{"check", "--addr", n0.Checks(), "team:7", "100/1h"}, strings.Fields(x.flags)...)...); code != x.code || !strings.Contains(out, x.says) {
			t.Errorf("%s: status %d, want %d and %q: %s", x.flags, code, x.code, x.says, out)
		}
	}
	if out, code := kit.Stint(t, "members", "--admin", n0.Admin()); code != kit.ExitOK || !strings.Contains(out, "n0    alive  4093") {
		t.Errorf("stint members: exit %d: %s; want n0 alive with 4093 partitions", code, out)
	}
}

// A node whose name is taken refuses to start, and says what to do.
func TestNameIsTaken(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 1)
	ports, err := proc.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	out, code := kit.Stint(t, "serve", "--name", "n0", "--port", strconv.Itoa(ports[0]), "--join", c.Nodes[0].Gossip())
	if code == kit.ExitOK || (!strings.Contains(out, `"n0"`) && !strings.Contains(out, `\"n0\"`)) || !strings.Contains(out, "--name") {
		t.Errorf("stint serve: exit %d: %s; want a failure that mentions n0 and --name", code, out)
	}
}

// A node with an invalid policy refuses to start, before it opens a port.
func TestPolicyRefusesTheStart(t *testing.T) {
	path := kit.TempFile(t, "p.yaml", "name: p\nkey: [ip]\nrules:\n  all: { limits: 10/1x }\n")
	out, code := kit.Stint(t, "serve", "--policy", path, "--port", "9999")
	if code != 1 || !strings.Contains(out, `p.yaml:4:`) || !strings.Contains(out, `unknown unit "x"`) {
		t.Errorf("stint serve: exit %d: %s; want 1, with the line and the unknown unit", code, out)
	}
}

func TestPortIsTaken(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 1)
	out, code := kit.Stint(t, "serve", "--name", "other", "--port", kit.PortOf(c.Nodes[0].Checks()))
	if code != 1 || !strings.Contains(out, "listen for checks") || !strings.Contains(out, "--port") {
		t.Errorf("stint serve: exit %d: %s; want 1, with the port's name and --port", code, out)
	}
}

// After SIGTERM under load, every request gets a response, the node leaves the cluster and exits
// with 0, and the other nodes continue.
func TestLeaveUnderLoad(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 3)
	leaver := c.Nodes[1]
	stop := make(chan struct{})
	done := make(chan error, 2)
	for i, addr := range []string{c.Nodes[0].Checks(), c.Nodes[2].Checks()} {
		a := kit.NewChecker(t, addr, i == 1)
		go func() {
			for n := 0; ; n++ {
				select {
				case <-stop:
					done <- nil
					return
				default:
				}
				if _, err := a.Check([]string{"k" + strconv.Itoa(n%500)}, "1000000/1h"); err != nil {
					done <- err
					return
				}
			}
		}()
	}
	if err := leaver.Stop(15 * time.Second); err != nil {
		t.Errorf("stop the leaving node: %v\n%s", err, leaver.Tail(20))
	}
	if err := c.Agree(context.Background()); err != nil {
		t.Error(err)
	}
	close(stop)
	for range 2 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	for _, n := range c.Running() {
		v, err := n.View(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range v.Members {
			if m.Name == leaver.Name && m.State != "left" {
				t.Errorf("%s sees the leaver as %s, want left", n.Name, m.State)
			}
		}
	}
}

// SIGHUP activates a changed policy. An invalid one is rejected, is reported and changes nothing.
func TestReload(t *testing.T) {
	t.Parallel()
	policy := func(limit string) string {
		return "name: p\nclient_ip: { trusted_proxies: [private] }\nkey: [ip]\nrules:\n  all: { limits: " + limit + " }\n"
	}
	path := kit.TempFile(t, "p.yaml", policy("1/1h"))
	c := kit.StartCluster(t, 1, "--policy", path)
	n := c.Nodes[0]
	auth := func() int {
		t.Helper()
		req, err := http.NewRequest("GET", "http://"+n.Checks()+"/v1/auth", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("X-Forwarded-Method", "GET")
		req.Header.Set("X-Forwarded-Uri", "/")
		req.Header.Set("X-Forwarded-For", "203.0.113.9")
		return kit.Status(t, req)
	}
	metric := func(want string) func() bool {
		return func() bool {
			_, page := kit.Fetch(t, http.DefaultClient, "http://"+n.Admin()+"/metrics")
			return strings.Contains(page, want)
		}
	}
	if a, b := auth(), auth(); a != 200 || b != 429 {
		t.Fatalf("under 1/1h: status %d, then %d; want 200, then 429", a, b)
	}
	kit.WriteFile(t, path, policy("1/1x"))
	kit.SendSIGHUP(t, n)
	kit.WaitFor(t, "the refusal", metric("stint_policy_reload_failed 1"))
	kit.Expect(t, kit.ExitOK, "failed to reload its policy files", "members", "--admin", n.Admin())
	if s := auth(); s != 429 {
		t.Errorf("after an invalid file: status %d, want 429 from the previous policy", s)
	}
	kit.WriteFile(t, path, policy("3/1h"))
	kit.SendSIGHUP(t, n)
	kit.WaitFor(t, "the reload", metric("stint_policy_reload_failed 0"))
	// A raised limit applies to the live counter: one of three hits is spent.
	if a, b, c := auth(), auth(), auth(); a != 200 || b != 200 || c != 429 {
		t.Errorf("under 3/1h with one spent: %d, %d, %d; want 200, 200, 429", a, b, c)
	}
}
