//go:build e2e

package operator

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// What operators and callers see if members have different policies.

func policyFile(name, limit string) string {
	return "name: " + name + "\nclient_ip: { trusted_proxies: [private] }\nkey: ip\nrules: { all: { limits: " + limit + " } }\n"
}

// withPolicies starts nodes that have the same policy files, and waits until they agree. The files
// are in dir, each named for its policy.
func withPolicies(t *testing.T, nodes int, dir string, names ...string) *proc.Cluster {
	t.Helper()
	c, err := kit.NewGroup(t).StartCluster(context.Background(), proc.ClusterConfig{Binary: kit.Binary, Nodes: nodes, Args: []string{"--patience", "5"},
		ArgsOf: func(node string) []string {
			if node >= "n"+fmt.Sprint(nodes) {
				return nil // the test adds this node later, with flags of its own
			}
			return loading(dir, names...)
		}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.Tails(20))
		}
	})
	return c
}

// loading returns the flags that load policy files from dir.
func loading(dir string, names ...string) (flags []string) {
	for _, name := range names {
		flags = append(flags, "--policy", filepath.Join(dir, name))
	}
	return flags
}

// policyDir writes policy files into a new directory, and returns it.
func policyDir(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// auth calls a node as a proxy does. It returns the status and the Stint-Via header, which is
// "unavailable" if no node could decide.
func auth(t *testing.T, n *proc.Node, query string) (status int, via string) {
	t.Helper()
	req, err := http.NewRequest(http.MethodGet, "http://"+n.Checks()+"/v1/auth"+query, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Forwarded-Uri", "/items")
	req.Header.Set("X-Forwarded-Method", "GET")
	req.Header.Set("X-Forwarded-For", "192.0.2.1")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, resp.Header.Get("Stint-Via")
}

// A node starts without a policy that the others have. It is not ready, reports which policy is
// missing, and applies failure_mode to its callers. The other nodes stay ready and keep deciding.
func TestANodeWithoutThePolicy(t *testing.T) {
	t.Parallel()
	dir := policyDir(t, map[string]string{"shop": policyFile("shop", "50/1m")})
	c := withPolicies(t, 2, dir, "shop")
	bare, err := c.Add("--failure-mode", "deny")
	if err != nil {
		t.Fatal(err)
	}
	kit.WaitFor(t, "serving without the policy", func() bool {
		status, b, err := proc.Page(t.Context(), "http://"+bare.Admin()+"/readyz")
		if err == nil && status == http.StatusOK {
			t.Fatal("GET /readyz = 200, want a node without the policy to be unready")
		}
		body := string(b)
		return strings.HasPrefix(body, "serving\n") && strings.Contains(body, `policies: policy "shop" is missing here but loaded on n0, n1`) &&
			strings.Count(body, "\n") == 2
	})
	for query, want := range map[string]int{"": 503, "?policy=shop": 503, "?policy=typo": 400} {
		if status, _ := auth(t, bare, query); status != want {
			t.Errorf("/v1/auth%s without the policy: %d, want %d", query, status, want)
		}
		if status, _ := auth(t, c.Nodes[0], query); status != http.StatusOK && want != 400 {
			t.Errorf("/v1/auth%s at a node with the policy: %d, want 200", query, status)
		}
	}
	if _, metrics := kit.AdminPage(t, c.Nodes[0], "/metrics"); !strings.Contains(metrics, "\nstint_members_other_policies 1\n") {
		t.Error("the metrics of n0 lack stint_members_other_policies 1")
	}
	if out, _ := kit.Stint(t, "members", "--admin", c.Nodes[0].Admin()); !strings.Contains(out, "none *") || !strings.Contains(out, `policy "shop" is missing on n2`) {
		t.Errorf("stint members printed\n%s\nwant it to say that shop is missing on n2", out)
	}
	for _, n := range c.Nodes[:2] {
		if err := n.Ready(t.Context()); err != nil {
			t.Errorf("%s is no longer ready: %v", n.Name, err)
		}
	}

	bare.Stop(proc.StopTimeout)
	bare.Args = loading(dir, "shop")
	if err := c.Restart(bare); err != nil {
		t.Fatal(err)
	}
	if err := c.Agree(t.Context()); err != nil {
		t.Errorf("the nodes do not agree after n2 got the policy: %v", err)
	}
}

// An operator adds a policy by restarting the nodes, and changes a limit by reloading the file. All
// nodes stay ready. The log names a difference between the nodes once, and only if it lasts.
func TestPoliciesAreRolledOut(t *testing.T) {
	t.Parallel()
	dir := policyDir(t, map[string]string{"shop": policyFile("shop", "50/1m"), "web": policyFile("web", "50/1m"), "next": policyFile("shop", "50/1m")})
	c := withPolicies(t, 2, dir, "shop")
	old, next := c.Nodes[0], c.Nodes[1]
	next.Stop(proc.StopTimeout)
	next.Args = loading(dir, "web")
	if err := c.Restart(next); err != nil {
		t.Fatal(err)
	}
	if err := c.Agree(t.Context()); err != nil {
		t.Fatalf("the nodes do not agree while one has an extra policy: %v", err)
	}
	kit.WaitFor(t, "n0 knows of web", func() bool { status, via := auth(t, old, "?policy=web"); return status == 200 && via == "unavailable" })
	if err := old.Ready(t.Context()); err != nil {
		t.Errorf("the old node is no longer ready: %v", err)
	}
	const differs = "members have different policies"
	// The log reports a difference only after a delay, because a rollout takes that long.
	kit.Within(t, 30*time.Second, func() error {
		return kit.Unless(strings.Contains(old.Tail(50), differs), "the log of n0 does not name web")
	})
	if log := old.Tail(200); strings.Count(log, differs) != 1 || (!strings.Contains(log, `policy=web`) && !strings.Contains(log, `"policy":"web"`)) {
		t.Errorf("want one line, about web:\n%s", log)
	}

	old.Stop(proc.StopTimeout)
	old.Args = loading(dir, "web")
	if err := c.Restart(old); err != nil {
		t.Fatal(err)
	}
	if err := c.Agree(t.Context()); err != nil {
		t.Fatal(err)
	}
	others := func() string {
		_, metrics := kit.AdminPage(t, old, "/metrics")
		_, value, _ := strings.Cut(metrics, "\nstint_members_other_policies ")
		value, _, _ = strings.Cut(value, "\n")
		return value
	}
	kit.WaitFor(t, "both have both policies", func() bool { return others() == "0" })

	// Both nodes load the same file, but only one gets the signal to read it again.
	reload := func(n *proc.Node, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, "web"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Kill(n.PID(), syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
	}
	reload(next, "# the same\n"+policyFile("web", "50/60s"))
	kit.WaitFor(t, "reloaded", func() bool { return strings.Contains(next.Tail(50), "local policies are active") })
	if others() != "0" {
		t.Error("a comment in the file counts as a difference, want it ignored")
	}
	reload(next, policyFile("web", "5/1m"))
	kit.WaitFor(t, "another limit is seen", func() bool { return others() == "1" })
	if out, _ := kit.Stint(t, "members", "--admin", old.Admin()); !strings.Contains(out, `policy "web" is different here than on n1`) {
		t.Errorf("stint members printed\n%s\nwant it to say that web differs on n1", out)
	}
	reload(old, policyFile("web", "5/1m"))
	kit.WaitFor(t, "the same again", func() bool { return others() == "0" })
	if strings.Count(old.Tail(200), differs) != 1 { // the earlier line
		t.Error("the log names a difference that only lasted until the second reload")
	}
}
