//go:build e2e

package clients

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

const migrationGuide = "docs/guides/redis-script.md"

// newStoreProject returns a project with the libraries, the packages and three nodes.
func newStoreProject(t *testing.T) (*project, *proc.Cluster) {
	t.Helper()
	_, dir := installApps(t)
	cluster := kit.StartCluster(t, 3, "--drain", "500ms")
	env := []string{"NODES=" + strings.Join(cluster.Checks(), ","), "STINT=" + kit.Binary, "ADMIN=" + cluster.Nodes[0].Admin()}
	return &project{t: t, dir: dir, node: cluster.Nodes[0], env: env}, cluster
}

// The stores answer as the libraries' memory stores do, and the operator's commands apply to them.
func TestStores(t *testing.T) {
	t.Parallel()
	shared, _ := newStoreProject(t)
	shared.copyFiles("bench/e2e/clients/testdata/stores")
	in := func(t *testing.T) *project {
		t.Parallel()
		p := *shared
		p.t = t
		return &p
	}
	t.Run("express-rate-limit", func(t *testing.T) { runJavaScriptTests(in(t), "memory.test.mjs store.test.mjs") })
	t.Run("limits", func(t *testing.T) {
		out := in(t).run("venv/bin/python3 -m unittest test_memory test_storage 2>&1")
		t.Log(regexp.MustCompile(`Ran \d+ tests`).FindString(out))
	})
}

// A storeExample is an application in which only the store is Stint's. Each client address gets limit requests at
// path, for at least a minute.
type storeExample struct {
	name, file, code string
	command          string // it ends with the port
	path             string
	limit            int
}

// storeExamples returns the examples of the guide, and those in the READMEs of the installed libraries.
func storeExamples(p *project, nodes []string) []storeExample {
	t := p.t
	replace := func(text, pattern, replacement string) string {
		t.Helper()
		re := regexp.MustCompile(pattern)
		if !re.MatchString(text) {
			t.Fatalf("the example has changed, and no longer has %s:\n%s", pattern, text)
		}
		return re.ReplaceAllString(text, replacement)
	}
	const (
		expressStart = "import express from \"express\"\nconst app = express()\n"
		expressEnd   = "app.use((req, res) => res.end()).listen(process.argv[2], \"127.0.0.1\")\n"
		flaskStart   = "import flask\napp = flask.Flask(__name__)\n"
		flaskRun     = "venv/bin/python3 -m flask --app %s run --port "
	)
	list := fmt.Sprintf(`["%s"], { timeout: 30_000 }`, strings.Join(nodes, `", "`))
	uri := "stint://" + strings.Join(nodes, ",") + "?timeout=30"

	express := examplesIn(t, p.run("cat node_modules/express-rate-limit/readme.md"), "ts", "## Usage")
	express = `import { Client } from "stint-limiter"
import { StintStore } from "stint-limiter/express-rate-limit"
` + replace(express, `// store: .*`, `store: new StintStore(new Client(`+list+`), { prefix: "readme" }),`)

	flask := p.run("cat venv/lib/*/site-packages/flask_limiter-*/METADATA")
	flask = replace(flask, `(?s)^.*?code-block:: python\n((?:\n|   [^\n]*\n)+).*`, "$1")
	flask = "import stint.limits\n" + replace(replace(flask, `(?m)^   `, ""), `memory://`, uri)

	// The README of slowapi has only the decorator and the signature.
	slowAPI := `import fastapi, slowapi, slowapi.errors, slowapi.util, stint.limits
app = fastapi.FastAPI()
limiter = app.state.limiter = slowapi.Limiter(slowapi.util.get_remote_address, storage_uri="` + uri + `")
app.add_exception_handler(slowapi.errors.RateLimitExceeded, slowapi._rate_limit_exceeded_handler)

@app.get("/home")
@limiter.limit("5/minute")
async def home(request: fastapi.Request):
    return "hello"
`
	expressGuide := replace(examples(t, migrationGuide, "js", "### express-rate-limit"), `\["10\.0\.0.*\]`, list)
	flaskGuide := replace(examples(t, migrationGuide, "python", "### Flask-Limiter and slowapi"), `stint://10[^"]+`, uri)
	flaskGuide = strings.Replace(flaskGuide, "app.post", "app.get", 1)

	return []storeExample{
		{"express-rate-limit", "readme.mjs", expressStart + express + expressEnd, "node readme.mjs ", "/", 100},
		{"Flask-Limiter", "readme_flask.py", flask, fmt.Sprintf(flaskRun, "readme_flask"), "/slow", 1},
		{"slowapi", "readme_slowapi.py", slowAPI, "venv/bin/python3 -m uvicorn readme_slowapi:app --port ", "/home", 5},
		{"the guide's Express", "guide.mjs", expressStart + expressGuide + expressEnd, "node guide.mjs ", "/", 100},
		{"the guide's Flask", "guide.py", flaskStart + flaskGuide, fmt.Sprintf(flaskRun, "guide"), "/login", 5},
	}
}

func TestStoresAreExactThroughARollingRestart(t *testing.T) {
	t.Parallel()
	p, cluster := newStoreProject(t)
	var visitors []*storeVisitors
	for _, example := range storeExamples(p, cluster.Checks()) {
		p.write(example.file, example.code)
		addr := kit.Loopback(kit.FreePorts(t, 1)[0])
		p.serve(addr, example.command+kit.PortOf(addr))
		visitors = append(visitors, &storeVisitors{example: example, url: "http://" + addr + example.path})
	}

	var isDone atomic.Bool
	var running sync.WaitGroup
	defer running.Wait()
	defer isDone.Store(true)
	for _, v := range visitors {
		running.Go(func() { v.visit(t, &isDone) })
	}
	// Each application must allow and deny in each phase.
	awaitBoth := func() {
		for _, v := range visitors {
			allowed, denied := v.allowed.Load(), v.denied.Load()
			for !t.Failed() && (v.allowed.Load() == allowed || v.denied.Load() == denied) {
				time.Sleep(10 * time.Millisecond)
			}
		}
	}
	awaitBoth()
	for _, n := range cluster.Nodes {
		if err := n.Stop(30 * time.Second); err != nil {
			t.Fatal(err)
		}
		awaitBoth()
		if err := cluster.Restart(n); err != nil {
			t.Fatal(err)
		}
		kit.BecomesHealthy(t, n.Admin(), n.Process)
	}
	awaitBoth()
	for _, v := range visitors {
		t.Logf("%s: %d allowed, %d denied", v.example.name, v.allowed.Load(), v.denied.Load())
	}
}

// storeVisitors send requests to an example from ever new loopback addresses.
type storeVisitors struct {
	example         storeExample
	url             string
	allowed, denied atomic.Int64
}

// visit expects that exactly the first requests of each address pass. The newest address uses up its limit, and
// earlier ones keep returning.
func (v *storeVisitors) visit(t *testing.T, isDone *atomic.Bool) {
	type visitor struct {
		client *http.Client
		since  time.Time
		sent   int
	}
	const safelyInWindow = 30 * time.Second
	var all []*visitor
	for n, addresses := 0, 0; !isDone.Load(); n++ {
		all = slices.DeleteFunc(all, func(c *visitor) bool { return time.Since(c.since) > safelyInWindow })
		if len(all) == 0 || all[len(all)-1].sent > v.example.limit {
			addresses++
			dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(addresses>>8), byte(addresses))}}
			client := &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}
			all = append(all, &visitor{client: client, since: time.Now()})
		}
		c := all[len(all)-1]
		if n%4 == 0 {
			c = all[rand.IntN(len(all))]
		}
		c.sent++
		want, tally := http.StatusOK, &v.allowed
		if c.sent > v.example.limit {
			want, tally = http.StatusTooManyRequests, &v.denied
		}
		response, err := c.client.Get(v.url)
		if err != nil {
			t.Errorf("%s: %v", v.example.name, err)
			return
		}
		body, _ := io.ReadAll(response.Body)
		_ = response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("%s: request %d of an address got %s, want %d: %s", v.example.name, c.sent, response.Status, want, body)
			return
		}
		tally.Add(1)
		time.Sleep(max(100*time.Millisecond/time.Duration(v.example.limit), 5*time.Millisecond))
	}
}
