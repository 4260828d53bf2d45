//go:build e2e

package operator

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// The commands of docs/guides/policy-commands.md that push policies print what the page says. Then
// policies are pushed while nodes crash, join and restart, and two operators push at once.
func TestPolicyPush(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 3, "--policy", kit.TempFile(t, "own.yaml", kit.ShopPolicy), "--data", t.TempDir(), "--patience=1", "--drain=0s")
	at := func(n *proc.Node) string { return "--admin=" + n.Admin() }
	runPage(t, manual.Section(t, "docs/guides/policy-commands.md", "Pushing a policy"), c.Nodes[1], map[string]string{"shop.yaml": kit.ShopPolicyWithSearchLimit(3), "web.yaml": policyFile("web", "5/1m")}, func(command string) {
		want := 3
		if strings.Contains(command, "--own-files") {
			want = 2
		}
		awaitLimit(t, "after "+command, c.Nodes, "1", want)
	})

	// A push that one node rejects changes nothing on any node.
	wrong := kit.TempFile(t, "wrong.yaml", strings.Replace(kit.ShopPolicy, "limits: 2/1h", "limits: 2/1n", 1))
	checked, _ := kit.Stint(t, "policy", "check", wrong)
	kit.Expect(t, kit.ExitFailed, checked, "policy", "push", wrong, at(c.Nodes[0]))
	if status, said := push(t, c.Nodes[0], "wrong.yaml", "name: shop\nrulez: 5\n"); status != http.StatusConflict || !strings.Contains(said, "wrong.yaml:2:1:") {
		t.Errorf("push of an invalid policy: %d %s; want 409 with the position", status, said)
	}
	kit.Expect(t, kit.ExitUse, "already use their local policy files", "policy", "push", "--own-files", at(c.Nodes[0]))
	awaitLimit(t, "after pushes that were refused", c.Nodes, "1", 2)

	// One node is dead and another one joins.
	dead := c.Nodes[2]
	dead.Kill()
	late, err := c.Add()
	if err != nil {
		t.Fatal(err)
	}
	kit.Expect(t, kit.ExitOK, "push 2 is active: shop", "policy", "push", kit.TempFile(t, "shop.yaml", kit.ShopPolicyWithSearchLimit(4)), "--reason=4 a.m.", at(c.Nodes[0]))
	awaitLimit(t, "while one node is dead", c.Nodes[:2], "1", 4)
	if err := c.Restart(dead); err != nil {
		t.Fatal(err)
	}
	for _, n := range []*proc.Node{late, dead} {
		kit.BecomesReady(t, n)
		if got := kit.CheckAsUser(t, n, "1", "/search").Limit; got != 4 {
			t.Errorf("%s is ready with a limit of %d, want 4", n.Name, got)
		}
	}
	kit.WaitFor(t, "all members use push 2", func() bool {
		out, _ := kit.Stint(t, "members", at(late))
		return strings.Count(out, "  push 2\n") == 4
	})

	// Concurrent pushes converge on one version.
	var both sync.WaitGroup
	for i, n := range c.Nodes[:2] {
		both.Go(func() { push(t, n, "shop.yaml", kit.ShopPolicyWithSearchLimit(10+i)) })
	}
	both.Wait()
	one := int(kit.CheckAsUser(t, late, "1", "/search").Limit)
	if one != 10 && one != 11 {
		t.Errorf("after two concurrent pushes the limit is %d, want 10 or 11", one)
	}
	awaitLimit(t, "after two pushes at once", c.Nodes, "1", one)

	// The node's local files are loaded, but stay inactive.
	if err := syscall.Kill(late.PID(), syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	kit.WaitFor(t, "the log of a reload", func() bool {
		return strings.Contains(late.Tail(20), "pushed policies are active")
	})
	kit.RestartAll(t, c)
	awaitLimit(t, "after a restart of everything", c.Nodes, "1", one)
}

func TestTwoApplicationsShareACluster(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer api.Close()
	address, n := kit.StartProxy(t, api.URL, "--name=n0", "--data", t.TempDir(), "--policy", kit.TempFile(t, "shop.yaml", policyFile("shop", "100/1h")))
	kit.BecomesReady(t, n)
	at := "--admin=" + n.Admin()
	wantLimits := func(when, shop string) {
		t.Helper()
		for url, want := range map[string]string{
			"http://" + address:                            shop,
			"http://" + n.Checks() + "/v1/auth":            shop,
			"http://" + n.Checks() + "/v1/auth?policy=cms": "60",
		} {
			request, _ := http.NewRequest(http.MethodGet, url, nil)
			request.Header.Set("X-Forwarded-For", "203.0.113.9")
			request.Header.Set("X-Forwarded-Method", "GET")
			request.Header.Set("X-Forwarded-Uri", "/")
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if got := response.Header.Get("X-RateLimit-Limit"); got != want {
				t.Errorf("%s, %s has the headers %v, want a limit of %s", when, url, response.Header, want)
			}
		}
		for name, want := range map[string]string{"": shop, "cms": "60"} {
			var verdict json.RawMessage
			begin := map[string]any{"policy": name, "method": "GET", "path": "/", "peer": "203.0.113.9"}
			if err := proc.Call(t.Context(), http.MethodPost, "http://"+n.Checks()+"/v1/begin", map[string]any{"requests": []any{begin}}, &verdict); err != nil {
				t.Fatal(err)
			}
			if text := string(verdict); !strings.Contains(text, `"limit":`+want+",") {
				t.Errorf("%s, middleware with the policy %q gets %s, want a limit of %s", when, name, text, want)
			}
		}
	}
	section := manual.Section(t, "docs/guides/policy-commands.md", "Several applications on one cluster")
	runPage(t, section, n, map[string]string{"cms.yaml": policyFile("cms", "60/1m")}, func(command string) { wantLimits("after "+command, "100") })

	kit.Expect(t, kit.ExitOK, "this changes the proxy on n0", "policy", "push", kit.TempFile(t, "cms.yaml", policyFile("shop", "200/1h")), at)
	wantLimits("after the shop's push", "200")
	dir := t.TempDir()
	kit.Expect(t, kit.ExitOK, "written: "+filepath.Join(dir, "cms.yaml"), "policy", "pushed", "shop", "--out", dir, at)
	kit.Expect(t, kit.ExitFailed, "would have no limits", "policy", "remove", "shop", at)
	kit.Expect(t, kit.ExitOK, "own policy files again for shop", "policy", "rollback", "shop", at)
	wantLimits("after its rollback", "100")
	kit.Expect(t, kit.ExitOK, "removed: cms", "policy", "remove", "cms", at)
	kit.Expect(t, kit.ExitOK, "removed", "policy", "history", "cms", at)
}

func TestAProxyWithoutItsPolicyWarns(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(http.NotFoundHandler())
	defer api.Close()
	_, n := kit.StartProxy(t, api.URL, "--default-policy=cms", "--policy", kit.TempFile(t, "shop.yaml", policyFile("shop", "100/1h")))
	kit.BecomesReady(t, n)
	at := "--admin=" + n.Admin()
	waitForWarning := func(want bool) {
		t.Helper()
		kit.WaitFor(t, fmt.Sprint("health warns of the proxy: ", want), func() bool {
			out, _ := kit.Stint(t, "health", at)
			return strings.Contains(out, "proxy has no policy") == want
		})
	}
	waitForWarning(true)
	kit.Expect(t, kit.ExitOK, "which applies cms", "policy", "push", kit.TempFile(t, "cms.yaml", policyFile("cms", "60/1m")), at)
	waitForWarning(false)
	kit.Expect(t, kit.ExitFailed, "would have no limits", "policy", "rollback", "cms", at)
	kit.Expect(t, kit.ExitFailed, "would have no limits", "policy", "push", "--own-files", "cms", at)
	kit.Expect(t, kit.ExitFailed, "that name in --default-policy", "policy", "push", kit.TempFile(t, "blog.yaml", policyFile("blog", "1/1m")), "--remove=cms", at)
}

func TestARollbackOfARenameGivesTheProxyItsPolicyBack(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(http.NotFoundHandler())
	defer api.Close()
	address, n := kit.StartProxy(t, api.URL, "--limit=900/1h")
	kit.BecomesReady(t, n)
	at, shop := "--admin="+n.Admin(), kit.TempFile(t, "shop.yaml", policyFile("shop", "100/1h"))
	run := func(limit, says string, args ...string) {
		t.Helper()
		kit.Expect(t, kit.ExitOK, says, append([]string{"policy", args[0], at}, args[1:]...)...)
		response, err := http.Get("http://" + address)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if got := response.Header.Get("X-RateLimit-Limit"); got != limit {
			t.Errorf("after %q, the proxy has the limit %q, want %s", args, got, limit)
		}
	}
	run("100", "which applies shop", "push", shop, "--remove=api")
	run("900", "own policy files again for api\nended: shop", "rollback", "shop")
	run("900", "push again with --remove api", "push", shop)
	run("100", "which applies shop", "push", shop, "--remove=api")
	run("900", "now get api", "rollback")
}

// push pushes a file as the command does, but without validating it first.
func push(t *testing.T, n *proc.Node, name, text string) (status int, answer string) {
	t.Helper()
	body, err := json.Marshal(map[string]any{"files": []any{map[string]string{"name": name, "text": text}}})
	if err != nil {
		t.Error(err)
		return 0, ""
	}
	req, err := http.NewRequest(http.MethodPut, "http://"+n.Admin()+"/v1/policies", strings.NewReader(string(body)))
	if err != nil {
		t.Error(err)
		return 0, ""
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Error(err)
		return 0, ""
	}
	defer resp.Body.Close()
	var said struct{ Detail string }
	if err := json.NewDecoder(resp.Body).Decode(&said); err != nil {
		t.Error(err)
	}
	return resp.StatusCode, said.Detail
}

// runPage runs the commands of a page of the manual that begin with `$ stint`, and compares their
// output. They run in a directory with the files, against one node. after is called after each.
func runPage(t *testing.T, page string, n *proc.Node, files map[string]string, after func(command string)) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	date := regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d UTC`)
	ran := 0
	for _, block := range regexp.MustCompile("(?ms)^```\n(.*?)^```").FindAllStringSubmatch(page, -1) {
		for _, example := range strings.Split(block[1], "$ stint ")[1:] {
			command, want, _ := strings.Cut(example, "\n")
			args := regexp.MustCompile(`"[^"]*"|\S+`).FindAllString(command, -1)
			for i := range args {
				args[i] = strings.Trim(args[i], `"`)
			}
			run := exec.CommandContext(t.Context(), kit.Binary, append(args, "--admin="+n.Admin())...)
			run.Dir, run.Env = dir, append(os.Environ(), "SUDO_USER=ann")
			out, err := run.CombinedOutput()
			if got := date.ReplaceAllString(string(out), "DATE"); err != nil || got != date.ReplaceAllString(want, "DATE") {
				t.Errorf("stint %s: %v\nit prints\n%sthe page says\n%s", command, err, got, want)
			}
			after(command)
			ran++
		}
	}
	if ran == 0 {
		t.Error("the page has no commands")
	}
}

// --out writes the files even if --json prints the response.
func TestPushedFilesAreWrittenBesideJSON(t *testing.T) {
	t.Parallel()
	at, dir := "--admin="+kit.StartCluster(t, 1).Nodes[0].Admin(), t.TempDir()
	kit.Expect(t, kit.ExitOK, "push 1 is active", "policy", "push", kit.TempFile(t, "shop.yaml", kit.ShopPolicy), at)
	if out, err := exec.Command(kit.Binary, "policy", "pushed", "--json", "--out", dir, at).Output(); err != nil || !json.Valid(out) {
		t.Errorf("stint policy pushed --json --out: %v: %s; want JSON", err, out)
	}
	if text, err := os.ReadFile(filepath.Join(dir, "shop.yaml")); string(text) != kit.ShopPolicy {
		t.Errorf("shop.yaml = %q, %v; want the pushed policy", text, err)
	}
}
