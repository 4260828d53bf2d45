//go:build e2e

package clients

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// This file completes the programs that the manual of the last release prints. It adds only what an example
// calls but does not show, and the timeout for a busy machine.

// A program is an example, and what each run of it must add to the usage.
type program struct {
	name string
	// files has its source, and any api.yaml and tables.
	files map[string]string
	// setup runs once. command runs a script to its end, or starts a server on port 8080.
	setup, command string
	prints         string    // for a script
	requests       []request // for a server; they are sent in each run
	usage          map[string]used
}

type request struct {
	line    string // such as "GET /"
	times   int
	status  int
	headers []string
}

// A used is the usage of a rule.
type used struct{ Allowed, Denied, Hits int }

func allowed(n int) used { return used{Allowed: n, Hits: n} }

// A releasedManual reads the manual of the last release.
type releasedManual struct{ t *testing.T }

func (m releasedManual) code(page, language string, headings ...string) string {
	m.t.Helper()
	return examplesIn(m.t, kit.ReleasedFile(m.t, page), language, headings...)
}

func (m releasedManual) python(page string, headings ...string) string {
	return withTestTimeout(m.code(page, "python", headings...), "timeout=30")
}

func (m releasedManual) javaScript(page string, headings ...string) string {
	return javaScriptStubs + withTestTimeout(m.code(page, "js", headings...), "{ timeout: 30_000 }")
}

// javaScriptFile returns a program in docs/examples/clients.
func (m releasedManual) javaScriptFile(name string) string {
	return javaScriptStubs + withTestTimeout(kit.ReleasedFile(m.t, "docs/examples/clients/"+name), "{ timeout: 30_000 }")
}

const (
	runPython     = "python3 -W error example.py"
	runJavaScript = "node example.mjs"
	buildGo       = `go -C "$CHECKOUT" build -o "$PWD/example" "$PWD/main.go"`
)

var (
	// The guides' policies allow five logins, so there is one in each run.
	loginAndTwenty      = []request{{"GET /missing", 20, http.StatusNotFound, nil}, {"POST /login", 1, http.StatusOK, nil}}
	loginAndTwentyUsage = map[string]used{"all": allowed(21), "login": allowed(1)}
	// A limit in code allows five logins too, so there are two in each run.
	twoLogins      = []request{{"POST /login", 2, http.StatusOK, []string{"Content-Type", "application/json"}}}
	twoLoginsUsage = map[string]used{"login": allowed(2)}

	checkAndJobs = used{Allowed: 3, Hits: 1 + 812 + 1}
	clientUsage  = map[string]used{"inline": checkAndJobs, "all": allowed(1), "login": allowed(1)}
	oneCall      = map[string]used{"inline": allowed(1)}
)

func (m releasedManual) goPrograms() []program {
	code := func(heading string) string { return m.code(goGuide, "go", heading) }
	source := func(text string) map[string]string { return map[string]string{"main.go": text} }
	serve := func(handler string) string { return `must(http.ListenAndServe("127.0.0.1:8080", ` + handler + "))\n" }
	exports, chat, _ := strings.Cut(code("## Jobs"), "\n\n")
	jobs := "{\n" + exports + "\nmust(err)\n}\n{\n" + chat + "must(err)\n}\n"
	routes := "mux, login := http.NewServeMux(), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})\n" + code("## Limit a route")
	const byUser = "byUser := func(r *http.Request) string { return sessionOf(r).UserID }\n"
	all := []program{
		{
			name: "Go server",
			files: map[string]string{
				"main.go":  kit.ReleasedFile(m.t, "docs/examples/server/main.go"),
				"api.yaml": m.code(goGuide, "yaml", "## Go middleware"),
			},
			requests: []request{
				{"POST /login", 1, http.StatusUnauthorized, nil}, {"POST /login?password=right", 4, http.StatusOK, nil},
				{"POST /chat", 45, http.StatusOK, nil}, {"GET /missing", 50, http.StatusNotFound, nil},
			},
			usage: map[string]used{"all": allowed(100), "login": {Allowed: 5, Hits: 1}, "tokens": {Allowed: 45, Hits: 45 * 42}},
		},
		{
			name: "Go client", files: source(m.goClient(jobs + code("## Pacing outbound calls") + callAPIInGo)),
			usage: map[string]used{"inline": checkAndJobs},
		},
		{name: "embedded node", files: source(code("## Embedding a node")), prints: "true 1\ntrue 0\nfalse 0\n"},
		{
			name: "outbound Go", files: source(m.goClient(m.code(outboundGuide, "go", "### Go") + callAPIInGo)),
			usage: map[string]used{"inline": allowed(2)},
		},
		{
			name: "Go route", files: source(m.goClient(routes + serve("handler"))), requests: twoLogins,
			usage: map[string]used{"login": allowed(2), "all": allowed(2), "inline": allowed(1)},
		},
		{
			name:     "Go limit",
			files:    source(m.goClient(byUser + code("### Exempt requests, or write your own denial") + serve("limit(http.NotFoundHandler())"))),
			requests: []request{{"GET /", 2, http.StatusNotFound, nil}, {"GET /health", 2, http.StatusNotFound, nil}},
			usage:    map[string]used{"api": allowed(2), "inline": allowed(1)},
		},
		{
			name:     "Go failed logins",
			files:    source(m.goClient(code("### Count only failed logins") + serve("failures(http.NotFoundHandler())"))),
			requests: []request{{"POST /session", 2, http.StatusNotFound, nil}},
			usage:    map[string]used{"session": allowed(2), "inline": allowed(1)},
		},
		{
			name:     "Go plans",
			files:    source(m.goClient(byUser + code("### Limit by plan") + serve("byPlan(http.NotFoundHandler())"))),
			requests: []request{{"GET /?id=1&id=2&id=3", 40, http.StatusNotFound, nil}}, // more hits than a user without a plan has
			usage:    map[string]used{"rows": {Allowed: 40, Hits: 120}, "inline": allowed(1)},
		},
	}
	for i := range all {
		all[i].setup, all[i].command = buildGo, "./example"
	}
	return all
}

const callAPIInGo = "_, err = api.Get(os.Getenv(\"API_URL\"))\nmust(err)\n"

// goClient returns a program that runs the first example of the Go guide, and then more statements.
func (m releasedManual) goClient(more string) string {
	first := strings.NewReplacer("…", "panic(err)", "200 * time.Millisecond", "time.Minute").Replace(m.code(goGuide, "go", "## The client"))
	return `package main

import (
	"context"
	"log"
	"math"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/pace"
)

var (
	_        pace.Transport
	_        middleware.Config
	_        net.IP
	_        os.File
	_        strings.Builder
	w        http.ResponseWriter
	ctx      = context.Background()
	question = "How are you?"
)

type reply struct{ Tokens int64 }

func ask(context.Context, string) (reply, error) { return reply{812}, nil }
func export(context.Context) error               { return nil }

type session struct{ UserID, Plan string }

func sessionOf(*http.Request) session { return session{"ann", "pro"} }

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
` + first + more + "}\n"
}

func (m releasedManual) pythonPrograms() []program {
	const (
		flask    = "python3 -m flask --app example run --port 8080"
		uvicorn  = "python3 -m uvicorn example:app --port 8080"
		gunicorn = "python3 -m gunicorn --no-control-socket example:app --bind 127.0.0.1:8080"

		firstSteps = "docs/start/code.md"
		setURL     = "import os\nos.environ['STINT_URL'] = 'stint://10.0.0.1:7070?timeout=30'\n"
	)
	code := func(headings ...string) string { return m.python(pythonGuide, headings...) }
	alone := func(source string) map[string]string { return map[string]string{"example.py": source} }
	withPolicy := func(source string) map[string]string {
		return map[string]string{"example.py": source, "api.yaml": m.code(pythonGuide, "yaml", "## ASGI middleware")}
	}
	flaskLimiter := "import flask\napp = flask.Flask(__name__)\n" +
		strings.Replace(m.code(migrationGuide, "python", "### Flask-Limiter and slowapi"), `7070"`, `7070?timeout=30"`, 1)
	all := []program{
		{name: "Python client", command: runPython, files: withPolicy(pythonStubs + code("## The client", "## Jobs")), usage: clientUsage},
		{
			name: "asyncio", command: runPython, files: withPolicy(code("## asyncio")),
			prints: "True ", usage: map[string]used{"inline": {Allowed: 2, Hits: 1 + 812}},
		},
		{name: "ASGI", command: uvicorn, files: withPolicy(code("## ASGI middleware")), requests: loginAndTwenty, usage: loginAndTwentyUsage},
		{name: "WSGI", command: flask, files: withPolicy(code("## WSGI middleware")), requests: loginAndTwenty, usage: loginAndTwentyUsage},
		{name: "Flask route", command: gunicorn, files: alone(code("### A Flask route")), requests: twoLogins, usage: twoLoginsUsage},
		{name: "Django route", command: gunicorn, files: alone(code("### A Django view") + djangoAroundAView), requests: twoLogins, usage: twoLoginsUsage},
		{name: "FastAPI route", command: uvicorn, files: alone(code("### A FastAPI route")), requests: twoLogins, usage: twoLoginsUsage},
		{name: "Flask-Limiter", command: flask, files: alone(flaskLimiter), requests: twoLogins, usage: map[string]used{"login/5/1/minute": allowed(2)}},
		{name: "outbound Python", command: "python3 example.py", files: alone(m.python(outboundGuide, "### Python") + "ai.models.list()\n"), usage: oneCall},
		{
			name: "first steps", command: flask,
			files: map[string]string{
				"example.py": setURL + m.code(firstSteps, "python", "## In Python or Go"),
				"api.yaml":   m.code(firstSteps, "yaml", "## 3. Write a policy"),
			},
			requests: []request{{"GET /items", 20, http.StatusOK, nil}}, usage: map[string]used{"all": allowed(20)},
		},
	}
	const login = "## An application with a login"
	for _, app := range loginApps {
		all = append(all, program{
			name: app.name, command: "python3 -m " + strings.Replace(app.server, "PORT", "8080", 1),
			requests: []request{{"GET /items", 1, http.StatusOK, nil}}, usage: map[string]used{"free": allowed(1)},
			files: map[string]string{
				"example.py": app.before + code(app.heading) + app.after, "urls.py": djangoURLs,
				"api.yaml": m.code(pythonGuide, "yaml", login), "plans.csv": m.code(pythonGuide, "csv", login),
			},
		})
	}
	return all
}

// javaScriptPrograms leaves out the recipes for NestJS and Next.js, which need a build.
func (m releasedManual) javaScriptPrograms() []program {
	code := func(headings ...string) string { return m.javaScript(javaScriptGuide, headings...) }
	alone := func(source string) map[string]string { return map[string]string{"example.mjs": source} }
	withPolicy := func(source string) map[string]string {
		return map[string]string{"example.mjs": source, "api.yaml": m.code(javaScriptGuide, "yaml", "## Express middleware")}
	}
	fastifyRoute := m.javaScriptApp("import Fastify from 'fastify'\nconst app = Fastify()\n", "### A Fastify route",
		"await app.listen({ port: 8080, host: '127.0.0.1' })")
	honoRoute := m.javaScriptApp("import { Hono } from 'hono'\nimport { serve } from '@hono/node-server'\nconst app = new Hono()\n", "### A Hono route",
		"serve({ fetch: app.fetch, port: 8080, hostname: '127.0.0.1' })")
	store := "import express from 'express'\nconst app = express()\n" + m.javaScript(migrationGuide, "### express-rate-limit") +
		"app.use((req, res) => res.end()).listen(8080, '127.0.0.1')\n"

	pages := request{"GET /", 20, http.StatusOK, []string{"Authorization", "ann"}}
	failedLogin := request{"POST /login", 1, http.StatusUnauthorized, []string{"Content-Type", "application/json"}}
	handshakes := request{"GET /chat", 20, http.StatusSwitchingProtocols, []string{
		"Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ==",
	}}
	twenty := map[string]used{"all": allowed(20)}
	all := []program{
		{name: "JavaScript client", files: withPolicy(code("## The client", "## Jobs")), usage: clientUsage},
		{name: "Express", files: withPolicy(code("## Express middleware")), requests: []request{pages, failedLogin}, usage: loginAndTwentyUsage},
		{name: "Fastify", files: withPolicy(m.javaScriptFile("fastify.mjs")), requests: []request{pages}, usage: twenty},
		{name: "Hono", files: withPolicy(m.javaScriptFile("hono.mjs")), requests: []request{pages}, usage: twenty},
		{name: "WebSockets", files: withPolicy(m.javaScriptFile("websocket.mjs")), requests: []request{handshakes}, usage: twenty},
		{name: "Express route", files: alone(code("## Limit a route")), requests: twoLogins, usage: twoLoginsUsage},
		{name: "Fastify route", files: alone(fastifyRoute), requests: twoLogins, usage: twoLoginsUsage},
		{name: "Hono route", files: alone(honoRoute), requests: twoLogins, usage: twoLoginsUsage},
		{name: "express-rate-limit", files: alone(store), requests: twoLogins, usage: map[string]used{"api": allowed(2)}},
		{name: "outbound JavaScript", files: alone(m.javaScript(outboundGuide, "### JavaScript") + "await ai.models.list()\n"), usage: oneCall},
	}
	for i := range all {
		all[i].command = runJavaScript
	}
	return all
}

// javaScriptApp completes an example that shows only a route.
func (m releasedManual) javaScriptApp(before, heading, after string) string {
	const limiter = "import { Client } from 'stint-limiter'\nconst limiter = new Client(['10.0.0.1:7070'], { timeout: 30_000 })\n"
	return limiter + before + m.javaScript(javaScriptGuide, heading) + after
}
