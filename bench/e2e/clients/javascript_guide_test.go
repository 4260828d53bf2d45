//go:build e2e

package clients

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/docs/manual"
)

// applicationOfGuide returns the program of a section of the guide, which either shows it or links to its file.
func applicationOfGuide(t *testing.T, heading string) string {
	t.Helper()
	section := manual.Section(t, javaScriptGuide, strings.TrimPrefix(heading, "## "))
	if link := regexp.MustCompile(`\(\.\./(examples/[\w/]+\.mjs)\)`).FindStringSubmatch(section); link != nil {
		return manual.Page(t, "docs/"+link[1])
	}
	return examples(t, javaScriptGuide, "js", heading)
}

// The guide's applications run with the guide's policy, from the installed package.
func TestJavaScriptGuideApplications(t *testing.T) {
	t.Parallel()
	chat := regexp.MustCompile("`(\\{ match: GET /chat[^`]+)`").FindStringSubmatch(manual.Page(t, javaScriptGuide))
	if chat == nil {
		t.Fatal("the page has no rule for WebSockets")
	}
	p := newProjectWith(t, examples(t, javaScriptGuide, "yaml", "## Express middleware")+"  chat: "+chat[1]+"\n")
	installJavaScript(p, installFromGit(t))
	p.env = append(p.env, "SESSION_SECRET=test")
	start := func(heading string) *caller {
		addr := kit.Loopback(kit.FreePorts(t, 1)[0])
		program := withTestTimeout(applicationOfGuide(t, heading), "{ timeout: 30_000 }")
		p.write("server.mjs", javaScriptStubs+strings.Replace(program, "8080", kit.PortOf(addr), 1))
		p.serve(addr, "node server.mjs")
		return &caller{t: t, user: "ann", url: "http://" + addr} // every request claims in X-User-Id to be ann's
	}
	expect := func(what string, c *caller, want ...string) {
		t.Helper()
		if !slices.Equal(c.notes, want) {
			t.Errorf("%s: got %q, want %q", what, c.notes, want)
		}
		c.notes = nil
	}

	// The applications share the node, so ann has one counter in all of them, and the visitors another.
	express := start("## Express middleware")
	login := func(path, password string) *http.Request {
		return express.post(path, "application/json", `{"name":"ann","password":"`+password+`"}`)
	}
	loggedIn := express.open(login("/login", "right"))
	express.finish(loggedIn)
	cookie, _, _ := strings.Cut(loggedIn.Header.Get("Set-Cookie"), ";")
	express.note(express.get("/", "Cookie", cookie))
	express.note(express.get("/"))
	expect("Express, for ann and for a visitor", express, "200 99", "200 98")
	for i, heading := range []string{"## Fastify", "## Hono"} {
		c := start(heading)
		c.note(c.get("/", "Authorization", "ann"))
		c.note(c.get("/"))
		expect(heading+", for ann and for a visitor", c, fmt.Sprint("200 ", 98-i), fmt.Sprint("200 ", 97-i))
	}

	for _, path := range []string{"/login", "/login?next=%2F", "/LOGIN", "/login/", "/login", "/%6Cogin"} {
		express.noteStatus(login(path, "wrong"))
	}
	expect("wrong passwords", express, "401", "401", "401", "401", "401", "429")
	fromBrowser := login("/login", "right")
	fromBrowser.Header.Set("Origin", "https://app.example.com")
	if got := express.note(fromBrowser).Get("Access-Control-Allow-Origin"); got != "https://app.example.com" {
		t.Errorf("a denial allows the origin %q, want the request's", got)
	}

	sockets := start("## WebSockets")
	for _, user := range []string{"ann", "ann", "ann", "bob"} {
		handshake := sockets.get("/chat", "Authorization", user, "Connection", "Upgrade", "Upgrade", "websocket",
			"Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ==")
		handshake.Close = false
		response := sockets.open(handshake)
		t.Cleanup(func() { response.Body.Close() })
		sockets.notes = append(sockets.notes, fmt.Sprint(response.StatusCode))
	}
	expect("three handshakes of ann and one of bob", sockets, "101", "101", "429", "101")
}

// applicationTypes declares what the guide's examples leave to the application.
const applicationTypes = `import "fastify"
import "hono"
type User = { id: string }
declare global {
  function ask(question: string): Promise<{ tokens: number }>
  function runExport(options: { signal: AbortSignal }): Promise<void>
  function checkPassword(login: unknown): Promise<User | undefined>
  function findUser(authorization: string | undefined): Promise<User | undefined>
  namespace Express {
    interface Request { session: { userId?: string, regenerate(done: (error: unknown) => void): void } }
  }
}
declare module "fastify" { interface FastifyRequest { user: User | null | undefined } }
declare module "hono" { interface ContextVariableMap { user: User | undefined } }
`

// expectGuideToCompile checks the guide's whole programs as strict TypeScript.
func (p *project) expectGuideToCompile() {
	p.write("guide/application.d.mts", applicationTypes)
	p.write("guide/session.d.ts", `declare module "express-session" { export default function (options: object): import("express").RequestHandler }`)
	p.write("guide/client.mts", examples(p.t, javaScriptGuide, "js", "## The client", "## Jobs"))
	for _, heading := range []string{"Limit a route", "Express middleware", "Fastify", "Hono", "WebSockets"} {
		p.write("guide/"+strings.Fields(heading)[0]+".mts", applicationOfGuide(p.t, "## "+heading))
	}
	p.run(checkTypes + "--types node guide/*")
}
