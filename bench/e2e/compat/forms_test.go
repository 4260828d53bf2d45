//go:build e2e

package compat

import (
	"bytes"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/stint-limiter/stint/bench/apps"
	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// loginPrograms post a login form twice through policy middleware, and print the remaining hits. Their argument is a node.
var loginPrograms = [][]string{
	{"python3", "-c", `import io, sys, stint, stint.wsgi
def app(environ, respond):
    respond("200 OK", [])
    return []
limited = stint.wsgi.RateLimitMiddleware(app, stint.Client(sys.argv[1], timeout=10))
for _ in range(2):
    environ = {"REQUEST_METHOD": "POST", "PATH_INFO": "/login", "REMOTE_ADDR": "127.0.0.1", "HTTP_X_USER_ID": "python",
        "CONTENT_TYPE": "application/x-www-form-urlencoded", "CONTENT_LENGTH": "15", "wsgi.input": io.BytesIO(b"password=MARKER")}
    list(limited(environ, lambda status, headers, *_: print(dict(headers).get("X-RateLimit-Remaining"))))`},
	{"node", "--input-type=module", "-e", `import http from "node:http"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"
const limit = rateLimit(new Client(process.argv[1], { timeout: 10000 }))
const server = http.createServer((req, res) => {
  Object.assign(req, { ip: "127.0.0.1", originalUrl: req.url }) // as Express does
  res.locals = {}
  limit(req, res, (error) => res.end(error && console.log(error)))
})
server.listen(0, "127.0.0.1", async () => {
  for (let i = 0; i < 2; i++) {
    const login = { method: "POST", headers: { "x-user-id": "node" }, body: new URLSearchParams("password=MARKER") }
    console.log((await fetch("http://127.0.0.1:" + server.address().port + "/login", login)).headers.get("x-ratelimit-remaining"))
  }
  process.exit()
})`},
}

const formsPolicy = `name: api
attributes: { user: { header: X-User-Id } }
rules:
  reads: { match: GET /, key: [user], limits: 5/1h }
  login: { match: POST /login, key: [user], limits: 50/1h }
`

func TestReleasedPackagesSendNoForm(t *testing.T) {
	t.Parallel()
	released := fstest.MapFS{}
	for path, text := range kit.ReleasedFiles(t, "package.json", "transport/python/stint", "transport/javascript") {
		released[path] = &fstest.MapFile{Data: []byte(text)}
	}
	node := kit.StartCluster(t, 1, "--policy", kit.TempFile(t, "api.yaml", formsPolicy)).Nodes[0]
	if wire := logInTwice(t, released, node); strings.Contains(wire, "MARKER") {
		t.Errorf("the packages have sent the password:\n%s", wire)
	}
}

// The release names nothing that it reads, so it must get every header, also that of the first request.
func TestReleasedNodesGetEveryHeader(t *testing.T) {
	t.Parallel()
	node := startReleased(t, 1, "--policy", kit.TempFile(t, "api.yaml", formsPolicy)).Nodes[0]
	logInTwice(t, os.DirFS(manual.Root(t)), node)
}

// logInTwice runs loginPrograms with the packages of a checkout, and returns their calls.
func logInTwice(t *testing.T, checkout fs.FS, node *proc.Node) string {
	t.Helper()
	dir := t.TempDir()
	if err := apps.CopyPackages(dir, checkout); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var wire []byte
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node.Checks()})
	tap := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		wire = append(wire, body...)
		mu.Unlock()
		r.Body = io.NopCloser(bytes.NewReader(body))
		proxy.ServeHTTP(w, r)
	}))
	for _, program := range loginPrograms {
		if _, err := exec.LookPath(program[0]); err != nil {
			prereq.Missing(t, "%v", err)
		}
		cmd := exec.CommandContext(t.Context(), program[0], slices.Concat(program[1:], []string{tap.Listener.Addr().String()})...)
		cmd.Dir, cmd.Stderr = dir, t.Output()
		if out, err := cmd.Output(); err != nil || string(out) != "49\n48\n" {
			t.Errorf("%s printed %q, %v; want 49 and 48 remaining logins", program[0], out, err)
		}
	}
	tap.Close() // it waits for its handlers
	return string(wire)
}
