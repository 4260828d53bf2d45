//go:build e2e

package docs

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/node/server"
)

// findInReadme returns the first group of a pattern.
func findInReadme(t *testing.T, what, pattern string) string {
	t.Helper()
	m := regexp.MustCompile(pattern).FindStringSubmatch(manual.Page(t, "README.md"))
	if m == nil {
		t.Fatalf("the README has no %s", what)
	}
	return m[1]
}

// A checkout is where a reader follows the README. A proxy finds the state of the one before it.
type checkout struct {
	group *proc.Group
	ports []int
}

func newCheckout(t *testing.T) checkout { return checkout{kit.NewGroup(t), kit.FreePorts(t, 2)} }

// startProxy runs the README's first command on free ports, with limitFlags in place of its --limit.
func (c checkout) startProxy(t *testing.T, limitFlags string) (node *proc.Process, checks, clients string) {
	t.Helper()
	api := httptest.NewServer(http.FileServer(http.Dir(t.TempDir())))
	t.Cleanup(api.Close)
	ports := c.ports
	clients = kit.Loopback(ports[1])
	command := findInReadme(t, "command", `bin/stint (proxy .*)`)
	for old, with := range map[string]string{"--limit 100/1m": limitFlags, "http://127.0.0.1:3000": api.URL, " :8080": " " + clients} {
		if strings.Count(command, old) != 1 {
			t.Fatalf("the command has %q %d times, want once", old, strings.Count(command, old))
		}
		command = strings.Replace(command, old, with, 1)
	}
	args := append(strings.Fields(command), "--port", strconv.Itoa(ports[0]))
	node, err := c.group.Start(proc.Spec{Name: "readme", Path: kit.Binary, Args: args, Env: proc.StateIn(c.group.Dir)})
	if err != nil {
		t.Fatal(err)
	}
	kit.BecomesHealthy(t, kit.Loopback(ports[0]+server.AdminOffset), node)
	if err := node.Listening(t.Context(), clients); err != nil {
		t.Fatal(err, node.Tail(20))
	}
	return node, kit.Loopback(ports[0]), clients
}

// The README's first command limits each address without a file, whatever address a client claims. Its
// log names the command that prints the same policy.
func TestReadmeFirstScreen(t *testing.T) {
	t.Parallel()
	node, _, clients := newCheckout(t).startProxy(t, "--limit 100/1m")
	send := func(claimed int) *http.Response {
		t.Helper()
		request, _ := http.NewRequest(http.MethodHead, "http://"+clients, nil)
		request.Header.Set("X-Forwarded-For", "203.0.113."+strconv.Itoa(claimed))
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		return response
	}
	for i := 1; i <= 100; i++ {
		if got := send(i).StatusCode; got != http.StatusOK {
			t.Fatalf("request %d has the status %d, want 200", i, got)
		}
	}
	if got := send(101); got.StatusCode != http.StatusTooManyRequests || got.Header.Get("Retry-After") == "" {
		t.Errorf("the 101st response is %v, want 429 with Retry-After", got)
	}

	const hint = "stint policy init --limit 100/1m"
	kit.WaitFor(t, "the hint "+hint, func() bool { return strings.Contains(node.Tail(50), hint) })
	text, _ := kit.Stint(t, strings.Fields(hint)[1:]...)
	out, code := kit.Stint(t, "policy", "check", "--strict", kit.TempFile(t, "api.yaml", text))
	if code != kit.ExitOK || !strings.Contains(out, "100/1m") {
		t.Errorf("the check of what %s prints exited with %d: %s", hint, code, out)
	}
}

func stopProxy(t *testing.T, node *proc.Process) {
	t.Helper()
	if err := node.Stop(proc.StopTimeout); err != nil {
		t.Fatal(err)
	}
}

// The response is as shown and the verification passes, also for a reader who starts over.
func TestReadmeProxyPassesVerify(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	for run := range 2 {
		node, _, clients := c.startProxy(t, "--limit 100/1m")
		response, err := http.Head("http://" + clients)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		for line := range strings.SplitSeq(findInReadme(t, "headers", `(?s)curl -I localhost:8080\nHTTP/1.1 200 OK\n(.*?)\n`+"```"), "\n") {
			name, want, _ := strings.Cut(line, ": ")
			if got := response.Header.Get(name); response.StatusCode != http.StatusOK || got == "" || !shows(want, got) {
				t.Errorf("run %d: the response is %v, want %s", run, response, line)
			}
		}
		url := replaceOnce(t, findInReadme(t, "verification", `bin/stint verify (.*)`), "localhost:8080", clients)
		kit.Expect(t, kit.ExitOK, "checked once", "verify", url, "--admin", kit.Loopback(c.ports[0]+server.AdminOffset))
		stopProxy(t, node)
	}
}

// readmePolicies returns the README's policy for logins, and the one with plans.
func readmePolicies(t *testing.T) (logins, plans string) {
	t.Helper()
	policies := manual.CodeBlocks(manual.Page(t, "README.md"), "yaml")
	if len(policies) != 2 {
		t.Fatalf("the README has %d policies, want 2", len(policies))
	}
	return policies[0], policies[1]
}

// The node responds to the README's check as shown, before and after a restart. A login under the README's
// first policy has the same limit, and so gets the same responses.
func TestReadmePolicy(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	logins, _ := readmePolicies(t)
	policy := "--policy " + kit.TempFile(t, "api.yaml", logins)
	node, checks, _ := c.startProxy(t, policy)
	requests := []string{
		findInReadme(t, "request", `/v1/check -d '(.*)'`),
		`{"checks":[{"attributes":{"method":"POST","path":"/login","ip":"203.0.113.9"}}]}`,
	}
	want := findInReadme(t, "response", `(?m)^(\{"decisions":.*)$`)
	ask := func(request string) string {
		t.Helper()
		answer, err := http.Post("http://"+checks+"/v1/check", "", strings.NewReader(request))
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(body))
	}
	for i := 1; i <= 5; i++ {
		if i == 2 {
			stopProxy(t, node)
			c.startProxy(t, policy)
		}
		for _, request := range requests {
			if got := ask(request); !shows(want, got) || !strings.Contains(got, `"remaining":`+strconv.Itoa(5-i)) {
				t.Errorf("%s, time %d: the node responds\n%s\nwant %d remaining, and what the README says:\n%s", request, i, got, 5-i, want)
			}
		}
	}
	for _, request := range requests {
		if got := ask(request); !strings.Contains(got, `"allowed":false`) {
			t.Errorf("%s, time 6: %s, want a denial", request, got)
		}
	}
}

// savePlans saves the README's policy with plans beside its table, and returns the policy's path.
func savePlans(t *testing.T) string {
	t.Helper()
	_, plans := readmePolicies(t)
	policy := kit.TempFile(t, "api.yaml", plans)
	kit.WriteFile(t, filepath.Join(filepath.Dir(policy), "customers.csv"), findInReadme(t, "table", "(?s)```csv\n(.*?)```"))
	return policy
}

// plansTests are for stint policy test, whose clock starts on February 1.
const plansTests = `
tests:
  the rate of the free plan:
    - { request: GET /, headers: { X-Api-Key: key-1 }, times: 61, expect: { allowed: 60, rule: free, status: 429 } }
  the rate of the pro plan:
    - { request: GET /, headers: { X-Api-Key: key-2 }, times: 601, expect: { allowed: 600, rule: pro, status: 429 } }
  the quota of the free plan renews with the month:
    - { request: GET /, headers: { X-Api-Key: key-1 }, times: 1001, every: 2s, expect: { allowed: 1000, rule: free } }
    - { request: GET /, headers: { X-Api-Key: key-1 }, at: 2027-02-28T23:00, expect: { status: 429 } }
    - { request: GET /, headers: { X-Api-Key: key-1 }, at: 2027-03-01T00:00, expect: { status: 200 } }
  the quota of the pro plan:
    - { request: GET /, headers: { X-Api-Key: key-2 }, times: 50001, every: 1s, expect: { allowed: 50000, rule: pro } }
  an invented key counts by its address:
    - { request: GET /, times: 11, expect: { allowed: 10, rule: other } }
    - { request: GET /, headers: { X-Api-Key: invented }, expect: { status: 429, rule: other } }
    - { request: GET /, headers: { X-Api-Key: invented }, from: 192.0.2.2, expect: { status: 200 } }
    - { request: GET /, headers: { X-Api-Key: key-1 }, expect: { status: 200, rules: [free] } }
`

// The policy with plans has no warning, and gives each plan its rate and its quota.
func TestReadmePlans(t *testing.T) {
	t.Parallel()
	policy := savePlans(t)
	kit.Expect(t, kit.ExitOK, "3 rules", "policy", "check", "--strict", policy)
	kit.Expect(t, kit.ExitOK, "5 passed", "policy", "test", policy, kit.TempFile(t, "api.test.yaml", plansTests))
}

// The two commands after the policy with plans work with it.
func TestReadmePlansPassReplayAndVerify(t *testing.T) {
	t.Parallel()
	policy := savePlans(t)
	const line = `203.0.113.9 - - [01/Feb/2027:10:00:00 +0000] "GET / HTTP/1.1" 200 5 "-" "curl"` + "\n"
	files := strings.NewReplacer("api.yaml", policy, "access.log", kit.TempFile(t, "access.log", strings.Repeat(line, 11)))
	replay := files.Replace(findInReadme(t, "replay", `bin/stint (policy replay .*)`))
	kit.Expect(t, kit.ExitOK, "ip=203.0.113.9", strings.Fields(replay)...)

	c := newCheckout(t)
	_, _, clients := c.startProxy(t, "--policy "+policy)
	url := replaceOnce(t, findInReadme(t, "verification", `bin/stint verify (.*)`), "localhost:8080", clients)
	kit.Expect(t, kit.ExitOK, "checked once", "verify", url, "--admin", kit.Loopback(c.ports[0]+server.AdminOffset))
}

// The test starts the nodes of docs/guides/cluster.md and exhausts a key. After each node's restart with
// the same command, all nodes still deny the key.
func TestManualStartsACluster(t *testing.T) {
	t.Parallel()
	commands := regexp.MustCompile(`(?m)^stint (serve --name .*)$`).FindAllStringSubmatch(manual.Page(t, "docs/guides/cluster.md"), -1)
	if len(commands) != 3 {
		t.Fatalf("the page starts %d named nodes, want 3", len(commands))
	}
	// Run the same commands on free ports.
	ports, err := proc.FreePorts(len(commands))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for i, port := range ports {
		first := 7070 + 100*i
		names = append(names, strconv.Itoa(first), strconv.Itoa(port), strconv.Itoa(first+server.GossipOffset), strconv.Itoa(port+server.GossipOffset))
	}
	free := strings.NewReplacer(names...)
	g := kit.NewGroup(t)
	nodes := make([]*proc.Process, len(commands))
	start := func(i int) {
		t.Helper()
		nodes[i], err = g.Start(proc.Spec{Name: "n" + strconv.Itoa(i), Path: kit.Binary, Args: strings.Fields(free.Replace(commands[i][1]))})
		if err != nil {
			t.Fatal(err)
		}
	}
	ready := func() {
		t.Helper()
		for i, p := range ports {
			kit.BecomesHealthy(t, kit.Loopback(p+server.AdminOffset), nodes[i])
		}
	}
	for i := range nodes {
		start(i)
	}
	ready()
	check := func(i int) int {
		t.Helper()
		out, code := kit.Stint(t, "check", "--addr", kit.Loopback(ports[i]), "account:42", "5/1h")
		if code != kit.ExitOK && code != kit.ExitDenied {
			t.Fatalf("stint check exited with %d, want a decision: %s", code, out)
		}
		return code
	}
	for i := range 5 {
		if check(i%len(nodes)) != kit.ExitOK {
			t.Fatalf("check %d of 5/1h is denied, want it allowed", i+1)
		}
	}
	for i := range nodes {
		if err := nodes[i].Stop(proc.StopTimeout); err != nil {
			t.Error(err)
		}
		start(i)
		ready()
		for j := range nodes {
			if check(j) != kit.ExitDenied {
				t.Errorf("after n%d was restarted, n%d allows a sixth check, want a denial", i, j)
			}
		}
	}
}

// The program in docs/guides/go.md that embeds a node compiles, and prints what the page says.
func TestManualEmbedsANode(t *testing.T) {
	t.Parallel()
	page := manual.Section(t, "docs/guides/go.md", "Embedding a node")
	program := regexp.MustCompile("(?s)```go\n(.*?)```").FindStringSubmatch(page)
	prints := regexp.MustCompile(`It prints (.*)\.`).FindStringSubmatch(page)
	if program == nil || prints == nil {
		t.Fatal("the page has no program, or does not say what it prints")
	}
	file := filepath.Join(t.TempDir(), "main.go")
	if err := os.WriteFile(file, []byte(program[1]), 0o644); err != nil {
		t.Fatal(err)
	}
	run := exec.CommandContext(t.Context(), "go", "run", file)
	run.Dir = manual.Root(t) // the program is part of this module, whatever its directory is
	out, err := run.Output()
	if err != nil {
		t.Fatalf("run the program: %v: %s", err, out)
	}
	if got, want := "`"+strings.ReplaceAll(strings.TrimSpace(string(out)), "\n", "`, `")+"`", prints[1]; got != want {
		t.Errorf("it prints %s; the page says %s", got, want)
	}
}

// A node started without --join logs a hint once another node has joined it.
func TestHintToJoin(t *testing.T) {
	t.Parallel()
	ports, err := proc.FreePorts(2)
	if err != nil {
		t.Fatal(err)
	}
	g := kit.NewGroup(t)
	first, err := g.Start(proc.Spec{Name: "a", Path: kit.Binary, Args: []string{"serve", "--name", "a", "--port", strconv.Itoa(ports[0])}})
	if err != nil {
		t.Fatal(err)
	}
	seed := kit.Loopback(ports[0] + server.GossipOffset)
	if _, err := g.Start(proc.Spec{Name: "b", Path: kit.Binary, Args: []string{"serve", "--name", "b", "--port", strconv.Itoa(ports[1]), "--join", seed}}); err != nil {
		t.Fatal(err)
	}
	want := "--join " + kit.Loopback(ports[1]+server.GossipOffset)
	kit.WaitFor(t, "the hint "+want, func() bool { return strings.Contains(first.Tail(50), want) })
}
