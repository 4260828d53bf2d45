//go:build e2e

package clients

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// The README's line limits an application that has nothing else of Stint, with a node that has no policy.
func TestReadmeLineInAnApplication(t *testing.T) {
	t.Parallel()
	_, dir := installApps(t)
	line := func(language, timeout string) string {
		return withTestTimeout(examples(t, "README.md", language, "## In your application"), timeout)
	}
	for _, app := range []struct{ name, file, code, command string }{
		{
			name: "Express", file: "readme.mjs", command: "node readme.mjs",
			code: "import express from 'express'\nconst app = express()\n" + line("js", "{ timeout: 30_000 }") +
				"app.get('/', (req, res) => res.send('hello'))\napp.listen(PORT, '127.0.0.1')\n",
		},
		{
			name: "Flask", file: "readme.py", command: "venv/bin/python3 -m gunicorn readme:app --bind 127.0.0.1:PORT",
			code: "from flask import Flask\napp = Flask(__name__)\n" + line("python", "timeout=30") +
				"app.add_url_rule('/', 'hello', lambda: 'hello')\n",
		},
	} {
		t.Run(app.name, func(t *testing.T) {
			t.Parallel()
			p := &project{t: t, dir: dir, node: kit.StartCluster(t, 1).Nodes[0]}
			addr := kit.Loopback(kit.FreePorts(t, 1)[0])
			// A busy machine does not outlast a window of an hour.
			fill := strings.NewReplacer("127.0.0.1:7070", p.node.Checks(), "PORT", kit.PortOf(addr), "100/1m", "100/1h").Replace
			p.write(app.file, fill(app.code))
			p.serve(addr, fill(app.command))

			c := &caller{t: t, url: "http://" + addr}
			for i := 1; i <= 100; i++ {
				response := c.open(c.get("/"))
				c.finish(response)
				got := fmt.Sprint(response.StatusCode, " ", response.Header.Get("X-RateLimit-Remaining"))
				if want := fmt.Sprint("200 ", 100-i); got != want {
					t.Fatalf("request %d: the status and the remaining hits are %s, want %s", i, got, want)
				}
			}
			denied := c.open(c.get("/"))
			c.finish(denied)
			if denied.StatusCode != http.StatusTooManyRequests || denied.Header.Get("Retry-After") == "" {
				t.Errorf("the 101st response is %s %v, want 429 with Retry-After", denied.Status, denied.Header)
			}
			// A client that cannot reach the node would enforce the same limit by itself.
			kit.Expect(t, kit.ExitOK, "code/api", "explain", "127.0.0.1", "--admin", p.node.Admin())
		})
	}
}
