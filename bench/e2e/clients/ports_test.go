//go:build e2e

package clients

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/docs/manual"
)

func newAppsProject(t *testing.T) *project {
	t.Helper()
	_, dir := installApps(t)
	node := kit.StartCluster(t, 1).Nodes[0]
	return &project{t: t, dir: dir, node: node, env: []string{"NODE_ADDRESS=" + node.Checks()}}
}

func TestPortsFromOtherLimiters(t *testing.T) {
	t.Parallel()
	p := newAppsProject(t)
	p.copyFiles("bench/e2e/clients/testdata/ports", "transport/javascript/tests/support.mjs", "transport/python/tests/support.py")
	runJavaScriptTests(p, "ports.test.mjs")
	p.run("venv/bin/python3 -m unittest test_ports 2>&1")
}

// Each program has the three cases of its guide, and prints the status of each request in its arguments.
const (
	threeCasesInPython = `
import sys
from types import SimpleNamespace
from flask import request
has_right_password = lambda: "wrong" not in request.args
current_user = lambda: SimpleNamespace(id=request.args["user"], plan=request.args["user"])
for url in sys.argv[1:]:
    print(app.test_client().open(url, method="POST" if "session" in url else "GET", data={"email": "ann"}).status_code)
`
	threeCasesInJavaScript = `import express from "express"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"
const limiter = new Client("10.0.0.1:7070", { timeout: 30_000 })
const app = express()
const hasRightPassword = (req) => !("wrong" in req.query)
const authenticate = (req, res, next) => next(void (req.user = { id: req.query.user, plan: req.query.user }))
EXAMPLES
const server = app.listen(0, "127.0.0.1", async () => {
  for (const url of process.argv.slice(2)) {
    const login = url.includes("session") && { method: "POST", body: new URLSearchParams({ email: "ann" }) }
    console.log((await fetch("http://127.0.0.1:" + server.address().port + url, login || {})).status)
  }
  process.exit()
})
`
)

func TestTheThreeCasesOfTheGuides(t *testing.T) {
	t.Parallel()
	runThreeCases(t, manual.Page(t, pythonGuide), manual.Page(t, javaScriptGuide))
}

// runThreeCases runs the examples in the texts of two guides.
func runThreeCases(t *testing.T, pythonPage, javaScriptPage string) {
	headings := []string{"### Send your own 429", "### Count only failed logins", "### Limit by plan"}
	var urls, want string
	for _, step := range []struct {
		times       int
		url, status string
	}{
		{2, "/search", "200"}, {1, "/search", "429"},
		{4, "/session?wrong", "401"}, {7, "/session", "200"}, {5, "/session?wrong", "401"}, {1, "/session", "429"},
		{1, "/rows?user=free&count=100", "200"}, {1, "/rows?user=free", "429"},
		{2, "/rows?user=pro&count=500", "200"}, {1, "/rows?user=pro&count=-9", "429"},
	} {
		urls += strings.Repeat(" '"+step.url+"'", step.times)
		want += strings.Repeat(step.status+"\n", step.times)
	}
	inPython := examplesIn(t, pythonPage, "python", append([]string{"### A Flask route"}, headings...)...)
	for command, program := range map[string]string{
		"venv/bin/python3 cases.py": withTestTimeout(inPython, "timeout=30") + threeCasesInPython,
		"node cases.mjs":            strings.Replace(threeCasesInJavaScript, "EXAMPLES", examplesIn(t, javaScriptPage, "js", headings...), 1),
	} {
		p := newAppsProject(t)
		p.write(strings.Fields(command)[1], program)
		if got := p.run(command + urls + " 2>warnings"); got != want {
			t.Errorf("%s printed the statuses %q, want %q", command, strings.Fields(got), strings.Fields(want))
		}
	}
}
