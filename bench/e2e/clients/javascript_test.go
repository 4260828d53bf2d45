//go:build e2e

package clients

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/docs/manual"
)

// javaScriptStubs defines what the examples call but do not show.
const javaScriptStubs = `const ask = async () => ({ tokens: 812 })
const runExport = async ({ signal }) => signal.throwIfAborted()
`

func TestJavaScriptFile(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "node")
	p := newProject(t)
	p.copyFiles("docs/clients/stint.mjs", "bench/e2e/clients/testdata/javascript/support.mjs")
	importFile := strings.NewReplacer(`from "stint-limiter"`, `from "./stint.mjs"`).Replace
	runJavaScriptExample(p, importFile(javaScriptExample(t, "## The client", "## Jobs")))
	p.write("client.test.mjs", importFile(manual.Page(t, "bench/e2e/clients/testdata/javascript/client.test.mjs")))
	runJavaScriptTests(p, "client.test.mjs")
}

func TestJavaScriptPackage(t *testing.T) {
	t.Parallel()
	f := frameworks(t)
	p := newProject(t)
	p.env = append(p.env, "npm_config_offline=true", "npm_config_audit=false", "npm_config_update_notifier=false", "npm_config_cache="+t.TempDir())
	p.write("package.json", "{}")
	p.run("mv " + newRepository(t) + "/stint .")
	p.run(examples(t, javaScriptGuide, "sh", "# JavaScript and TypeScript"))
	p.run("rm -rf stint") // the installed package does not need the checkout
	p.run("npm ci")
	if err := f.LinkNodeModules(p.dir); err != nil {
		t.Fatal(err)
	}
	p.run("cd node_modules/stint-limiter; ls LICENSE stint.d.mts javascript/express.d.mts")
	p.write("required.cjs", `const { Client } = require("stint-limiter"), { rateLimit } = require("stint-limiter/express")
const limiter = new Client([process.env.NODE_ADDRESS], { timeout: 30_000 })
rateLimit(limiter)
limiter.allow("required", "5/1h")
if (!require.resolve("stint-limiter").endsWith(".cjs")) throw new Error("it needs a Node.js that can require ES modules")
`)
	p.run("node required.cjs")
	p.expectSpent("required", "5/1h", 1)

	runJavaScriptExample(p, javaScriptExample(t, "## The client", "## Jobs"))

	addr := kit.Loopback(kit.FreePorts(t, 1)[0])
	p.write("server.mjs", strings.Replace(javaScriptExample(t, "## Express middleware"), "8080", kit.PortOf(addr), 1))
	p.serve(addr, "node server.mjs")
	p.expectMiddleware(addr)

	p.copyFiles("bench/e2e/clients/testdata/javascript")
	runJavaScriptTests(p, "client.test.mjs express.test.mjs")
}

func javaScriptExample(t *testing.T, headings ...string) string {
	t.Helper()
	return withTestTimeout(examples(t, javaScriptGuide, "js", headings...), "{ timeout: 30_000 }")
}

func runJavaScriptExample(p *project, code string) {
	p.t.Helper()
	p.write("example.mjs", javaScriptStubs+code)
	p.run("node example.mjs")
	p.expectSpent("account:42", "1000/1h", 1)
	p.expectSpent("team:7", "100000/1m", 812)
}

func runJavaScriptTests(p *project, files string) {
	p.t.Helper()
	out := p.run("node --test " + files)
	p.t.Log(regexp.MustCompile(`pass \d+`).FindString(out))
}
