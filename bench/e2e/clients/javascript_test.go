//go:build e2e

package clients

import (
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/docs/manual"
)

// javaScriptStubs defines what the examples call but do not show.
const javaScriptStubs = `const ask = async () => ({ tokens: 812 })
const runExport = async ({ signal }) => signal.throwIfAborted()
const checkPassword = async ({ name, password }) => (password === "right" ? { id: name } : undefined)
const findUser = async (authorization) => (authorization ? { id: authorization } : undefined)
`

func TestJavaScriptFile(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "node")
	p := newProject(t)
	p.copyFiles("docs/clients/stint.mjs", "transport/javascript/tests/support.mjs")
	importFile := strings.NewReplacer(`from "stint-limiter"`, `from "./stint.mjs"`).Replace
	runJavaScriptExample(p, importFile(javaScriptExample(t, "## The client", "## Jobs")))
	p.write("client.test.mjs", importFile(manual.Page(t, "transport/javascript/tests/client.test.mjs")))
	runJavaScriptTests(p, "client.test.mjs")

	p.run("mkdir node_modules")
	if err := frameworks(t).LinkNodeModules(p.dir); err != nil {
		t.Fatal(err)
	}
	p.copyFiles("docs/clients/stint.d.mts")
	p.write("typed.mts", `import { Client, type Check, type Decision } from "./stint.mjs"
const checks: Check[] = [{ key: "a", limits: ["1/1m"] }]
export const decisions: Decision[] = await new Client([]).batch(checks)
// @ts-expect-error hits is a number
new Client([]).allow("a", "1/1m", { hits: "2" })
`)
	p.run(checkTypes + "typed.mts")
}

const checkTypes = "node_modules/typescript/bin/tsc --strict --noEmit --module nodenext --target es2022 --skipLibCheck "

// installJavaScript runs an npm command in a project that has a copy of the repository, and then adds the frameworks.
func installJavaScript(p *project, command string) {
	p.t.Helper()
	f := frameworks(p.t)
	p.env = append(p.env, "npm_config_audit=false", "npm_config_update_notifier=false", "npm_config_cache="+p.t.TempDir())
	if major, _ := strconv.Atoi(strings.Split(p.run("npm --version"), ".")[0]); major >= 12 {
		p.env = append(p.env, "npm_config_allow_git=root") // as the guide says
	}
	p.write("package.json", "{}")
	p.run("mv " + newRepository(p.t) + "/stint .")
	p.run(strings.ReplaceAll(command, "/path/to", p.dir))
	if err := f.LinkNodeModules(p.dir); err != nil {
		p.t.Fatal(err)
	}
}

func installFromGit(t *testing.T) string {
	t.Helper()
	return examples(t, javaScriptGuide, "sh", "# JavaScript and TypeScript")
}

const entryPointTests = "bench/e2e/clients/testdata/install/entry-points.test.mjs"

func TestJavaScriptInstall(t *testing.T) {
	t.Parallel()
	archive := regexp.MustCompile("`(npm pack [^`]+)`").FindStringSubmatch(manual.Page(t, javaScriptGuide))
	if archive == nil {
		t.Fatal("the page does not say how to install an archive")
	}
	for name, command := range map[string]string{
		"git":       installFromGit(t) + "npm ci; rm -rf stint",
		"archive":   archive[1] + "; rm -rf stint; npm ci",
		"directory": "npm install ./stint/docs/clients; rm -rf stint/transport",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProject(t)
			installJavaScript(p, command)
			p.run("cd node_modules/stint-limiter; test -f LICENSE; test ! -e go.mod")
			p.write("required.cjs", `const { Client } = require("stint-limiter")
const limiter = new Client([process.env.NODE_ADDRESS], { timeout: 30_000 })
for (const name of ["express", "fastify", "hono", "websocket"]) {
  require("stint-limiter/" + name).rateLimit(limiter)
  import("stint-limiter/" + name).then(({ rateLimit }) => rateLimit(limiter))
}
require("stint-limiter/pace").pacedFetch(limiter, "api", "5/1h")
limiter.allow("required", "5/1h")
if (!require.resolve("stint-limiter").endsWith(".cjs")) throw new Error("it needs a Node.js that can require ES modules")
`)
			p.run("node required.cjs")
			p.expectSpent("required", "5/1h", 1)
			p.copyFiles(entryPointTests)
			runJavaScriptTests(p, "entry-points.test.mjs")
			p.copyFiles("transport/javascript/tests/types.*")
			p.run(checkTypes + "types.mts types.cts")
		})
	}
}

// The source has only the ES modules.
func TestJavaScriptSourceInstall(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	installJavaScript(p, "npm install --install-links ./stint/transport/javascript; rm -rf stint")
	runJavaScriptExample(p, javaScriptExample(t, "## The client", "## Jobs"))
	p.copyFiles(entryPointTests)
	p.env = append(p.env, "LOADERS=import")
	runJavaScriptTests(p, "entry-points.test.mjs")
}

func TestJavaScriptPackage(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	installJavaScript(p, installFromGit(t))
	runJavaScriptExample(p, javaScriptExample(t, "## The client", "## Jobs"))

	p.expectGuideToCompile()

	p.copyFiles("transport/javascript/tests", "transport/client/testdata/*.json")
	p.addCertificates()
	runJavaScriptTests(p, "*.test.mjs")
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

// The adapters run in their real frameworks, over HTTP/1, HTTP/2, WebSockets and the frameworks' test clients.
func TestJavaScriptAdapters(t *testing.T) {
	t.Parallel()
	const tests = "bench/e2e/clients/testdata/adapters"
	_, dir := installApps(t)
	node := kit.StartCluster(t, 1, "--policy", filepath.Join(manual.Root(t), tests, "policy.yaml")).Nodes[0]
	p := &project{t: t, dir: dir, node: node, env: []string{"NODE_ADDRESS=" + node.Checks()}}
	p.copyFiles(tests, "transport/javascript/tests/support.mjs")
	runJavaScriptTests(p, "*.test.mjs")
}
