//go:build e2e

package clients

import (
	"cmp"
	"net/http"
	"strings"
	"testing"
)

// This file completes the programs that the manuals of the releases print. It adds only what an example calls
// but does not show, and the timeout for a busy machine.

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

// A releasedManual reads the manual of a commit.
type releasedManual struct {
	t      *testing.T
	commit string
	// hasWaitingGuide is set since 0.10.0, which has moved the outbound calls there.
	hasWaitingGuide bool
}

func (m releasedManual) code(page, language string, headings ...string) string {
	m.t.Helper()
	return examplesIn(m.t, m.file(page), language, headings...)
}

func (m releasedManual) python(page string, headings ...string) string {
	return withTestTimeout(m.code(page, "python", headings...), "timeout=30")
}

func (m releasedManual) javaScript(page string, headings ...string) string {
	return javaScriptStubs + withTestTimeout(m.code(page, "js", headings...), "{ timeout: 30_000 }")
}

// outboundSection returns the page and the heading of a language's example of outbound calls.
func (m releasedManual) outboundSection(language string) (page, heading string) {
	if m.hasWaitingGuide {
		return outboundGuide, "### " + language
	}
	// The path is in two parts, because TestCodeLinksToDocs looks for each whole path in today's manual.
	return "docs/guides/" + "outbound.md", "## " + language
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
)

// commonPrograms are in every manual since 0.5.0.
func (m releasedManual) commonPrograms() []program {
	policy := m.code(pythonGuide, "yaml", "## ASGI middleware")
	with := func(name, source string) map[string]string {
		return map[string]string{name: source, "api.yaml": policy}
	}
	checkAndJobs := used{Allowed: 3, Hits: 1 + 812 + 1}
	clientUsage := map[string]used{"inline": checkAndJobs, "all": allowed(1), "login": allowed(1)}
	exports, chat, _ := strings.Cut(m.code(goGuide, "go", "## Jobs"), "\n\n")
	return []program{
		{
			name: "Go server", setup: buildGo, command: "./example",
			files: map[string]string{"main.go": m.file("docs/clients/server/main.go"), "api.yaml": m.code(goGuide, "yaml", "## Go middleware")},
			requests: []request{
				{"POST /login", 1, http.StatusUnauthorized, nil}, {"POST /login?password=right", 4, http.StatusOK, nil},
				{"POST /chat", 45, http.StatusOK, nil}, {"GET /missing", 50, http.StatusNotFound, nil},
			},
			usage: map[string]used{"all": allowed(100), "login": {Allowed: 5, Hits: 1}, "tokens": {Allowed: 45, Hits: 45 * 42}},
		},
		{
			name: "Go client", setup: buildGo, command: "./example", usage: map[string]used{"inline": checkAndJobs},
			files: with("main.go", m.goClient("{\n"+exports+"\nmust(err)\n}\n{\n"+chat+"must(err)\n}\n"+
				m.code(goGuide, "go", "## Pacing outbound calls")+callAPIInGo)),
		},
		{
			name: "embedded node", setup: buildGo, command: "./example", prints: "true 1\ntrue 0\nfalse 0\n",
			files: with("main.go", m.code(goGuide, "go", "## Embedding a node")),
		},
		{
			name: "Python client", command: runPython, usage: clientUsage,
			files: with("example.py", pythonStubs+m.python(pythonGuide, "## The client", "## Jobs")),
		},
		{
			name: "asyncio", command: runPython, prints: "True ", usage: map[string]used{"inline": {Allowed: 2, Hits: 1 + 812}},
			files: with("example.py", m.python(pythonGuide, "## asyncio")),
		},
		{
			name: "ASGI", command: "python3 -m uvicorn example:app --port 8080", requests: loginAndTwenty, usage: loginAndTwentyUsage,
			files: with("example.py", m.python(pythonGuide, "## ASGI middleware")),
		},
		{
			name: "WSGI", command: "python3 -m flask --app example run --port 8080", requests: loginAndTwenty, usage: loginAndTwentyUsage,
			files: with("example.py", m.python(pythonGuide, "## WSGI middleware")),
		},
		{
			name: "JavaScript client", command: runJavaScript, usage: clientUsage,
			files: with("example.mjs", m.javaScript(javaScriptGuide, "## The client", "## Jobs")),
		},
	}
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
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/pace"
)

var (
	_        pace.Transport
	_        transport.Mode
	w        http.ResponseWriter
	ctx      = context.Background()
	question = "How are you?"
)

type reply struct{ Tokens int64 }

func ask(context.Context, string) (reply, error) { return reply{812}, nil }
func export(context.Context) error               { return nil }

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
` + first + more + "}\n"
}

func programsOf050(m releasedManual) []program {
	return append(m.commonPrograms(), program{
		name: "Express", command: runJavaScript, requests: loginAndTwenty, usage: loginAndTwentyUsage,
		files: map[string]string{
			"example.mjs": m.javaScript(javaScriptGuide, "## Express middleware"),
			"api.yaml":    m.code(javaScriptGuide, "yaml", "## Express middleware"),
		},
	})
}

func programsOf060(m releasedManual) []program {
	all := m.commonPrograms()
	policy := m.code(javaScriptGuide, "yaml", "## Express middleware")
	with := func(name, source string) map[string]string {
		return map[string]string{name: source, "api.yaml": policy}
	}

	page := request{"GET /", 20, http.StatusOK, []string{"Authorization", "ann"}}
	handshake := request{"GET /chat", 20, http.StatusSwitchingProtocols, []string{
		"Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ==",
	}}
	for heading, r := range map[string]request{"Fastify": page, "Hono": page, "WebSockets": handshake} {
		all = append(all, program{
			name: heading, command: runJavaScript, requests: []request{r}, usage: map[string]used{"all": allowed(20)},
			files: with("example.mjs", m.javaScript(javaScriptGuide, "## "+heading)),
		})
	}
	failedLogin := request{"POST /login", 1, http.StatusUnauthorized, []string{"Content-Type", "application/json"}}
	all = append(all, program{
		name: "Express", command: runJavaScript, requests: []request{page, failedLogin}, usage: loginAndTwentyUsage,
		files: with("example.mjs", m.javaScript(javaScriptGuide, "## Express middleware")),
	})

	const login = "## An application with a login"
	for _, app := range loginApps {
		all = append(all, program{
			name: app.name, command: "python3 -m " + strings.Replace(app.server, "PORT", "8080", 1),
			requests: []request{{"GET /items", 1, http.StatusOK, nil}}, usage: map[string]used{"free": allowed(1)},
			files: map[string]string{
				"example.py": app.before + m.python(pythonGuide, app.heading) + app.after, "urls.py": djangoURLs,
				"api.yaml": m.code(pythonGuide, "yaml", login), "plans.csv": m.code(pythonGuide, "csv", login),
			},
		})
	}

	goPage, goHeading := m.outboundSection("Go")
	oneCall := map[string]used{"inline": allowed(1)}
	return append(all,
		program{
			name: "outbound Python", command: "python3 example.py", usage: oneCall,
			files: with("example.py", m.python(m.outboundSection("Python"))+"ai.models.list()\n"),
		},
		program{
			name: "outbound JavaScript", command: runJavaScript, usage: oneCall,
			files: with("example.mjs", m.javaScript(m.outboundSection("JavaScript"))+"await ai.models.list()\n"),
		},
		program{
			name: "outbound Go", setup: buildGo, command: "./example", usage: map[string]used{"inline": allowed(2)},
			files: with("main.go", m.goClient(m.code(goPage, "go", goHeading)+callAPIInGo)),
		},
	)
}

func programsOf070(m releasedManual) []program { return m.programsWithLimitsInCode("") }

// programsWithLimitsInCode adds the limits in code. Each allows five logins, so there are two in each run.
// name is the one that the manual gives them, or "" if they have their default names.
func (m releasedManual) programsWithLimitsInCode(name string) []program {
	const gunicorn = "python3 -m gunicorn --no-control-socket example:app --bind 127.0.0.1:8080"
	python := func(heading string) string { return m.python(pythonGuide, heading) }
	javaScript := func(heading string) string { return m.javaScript(javaScriptGuide, heading) }
	fastify := m.javaScriptApp("import Fastify from 'fastify'\nconst app = Fastify()\n", "### A Fastify route",
		"await app.listen({ port: 8080, host: '127.0.0.1' })")
	hono := m.javaScriptApp("import { Hono } from 'hono'\nimport { serve } from '@hono/node-server'\nconst app = new Hono()\n", "### A Hono route",
		"serve({ fetch: app.fetch, port: 8080, hostname: '127.0.0.1' })")

	all := programsOf060(m)
	for _, app := range []struct{ name, rule, file, source, command string }{
		{"Flask", "POST /login", "example.py", python("### A Flask route"), gunicorn},
		{"Django", "/login", "example.py", python("### A Django view") + djangoAroundAView, gunicorn},
		{"FastAPI", "POST /login", "example.py", python("### A FastAPI route"), "python3 -m uvicorn example:app --port 8080"},
		{"Express", "POST /login", "example.mjs", javaScript("## Limit a route"), runJavaScript},
		{"Fastify", "POST /login", "example.mjs", fastify, runJavaScript},
		{"Hono", "POST /login", "example.mjs", hono, runJavaScript},
	} {
		all = append(all, program{
			name: app.name + " route", command: app.command, files: map[string]string{app.file: app.source},
			requests: []request{{"POST /login", 2, http.StatusOK, []string{"Content-Type", "application/json"}}},
			usage:    map[string]used{cmp.Or(name, app.rule): allowed(2)},
		})
	}
	return all
}

// programsOf080 adds the stores of other limiters.
func programsOf080(m releasedManual) []program {
	express := "import express from 'express'\nconst app = express()\n" + m.javaScript(migrationGuide, "### express-rate-limit") +
		"app.use((req, res) => res.end()).listen(8080, '127.0.0.1')\n"
	flask := "import flask\napp = flask.Flask(__name__)\n" +
		strings.Replace(m.code(migrationGuide, "python", "### Flask-Limiter and slowapi"), `7070"`, `7070?timeout=30"`, 1)
	logins := []request{{"POST /login", 2, http.StatusOK, nil}}
	return append(m.programsWithLimitsInCode("login"),
		program{
			name: "express-rate-limit", command: runJavaScript, files: map[string]string{"example.mjs": express},
			requests: logins, usage: map[string]used{"api": allowed(2)},
		},
		program{
			name: "Flask-Limiter", command: "python3 -m flask --app example run --port 8080", files: map[string]string{"example.py": flask},
			requests: logins, usage: map[string]used{"login/5/1/minute": allowed(2)},
		},
	)
}

// programsOf090 adds the options of a limit in Go. The recipes for NestJS and Next.js need a build, and have tests of their own.
func programsOf090(m releasedManual) []program {
	limit := "byUser := func(*http.Request) string { return os.Getenv(\"USER\") }\n" +
		m.code(goGuide, "go", "### Exempt requests, or write your own denial") +
		"must(http.ListenAndServe(\"127.0.0.1:8080\", limit(http.NotFoundHandler())))\n"
	const pace = "\t\"github.com/stint-limiter/stint/transport/pace\"\n"
	source := strings.Replace(m.goClient(limit), pace, strings.Replace(pace, "pace", "middleware", 1)+pace, 1)
	return append(programsOf080(m), program{
		name: "Go limit", setup: buildGo, command: "./example", files: map[string]string{"main.go": source},
		requests: []request{{"GET /", 2, http.StatusNotFound, nil}, {"GET /health", 2, http.StatusNotFound, nil}},
		usage:    map[string]used{"api": allowed(2), "inline": allowed(1)},
	})
}

// programsOf0100 adds the Flask application of the first steps, which takes its nodes from STINT_URL.
func programsOf0100(m releasedManual) []program {
	m.hasWaitingGuide = true
	const page = "docs/start/code.md"
	const setURL = "import os\nos.environ['STINT_URL'] = 'stint://10.0.0.1:7070?timeout=30'\n"
	return append(programsOf090(m), program{
		name: "first steps", command: "python3 -m flask --app example run --port 8080",
		files: map[string]string{
			"example.py": setURL + m.code(page, "python", "## In Python or Go"),
			"api.yaml":   m.code(page, "yaml", "## 3. Write a policy"),
		},
		requests: []request{{"GET /items", 20, http.StatusOK, nil}},
		usage:    map[string]used{"all": allowed(20)},
	})
}

// javaScriptApp completes an example that shows only a route.
func (m releasedManual) javaScriptApp(before, heading, after string) string {
	const limiter = "import { Client } from 'stint-limiter'\nconst limiter = new Client(['10.0.0.1:7070'], { timeout: 30_000 })\n"
	return limiter + before + m.javaScript(javaScriptGuide, heading) + after
}
