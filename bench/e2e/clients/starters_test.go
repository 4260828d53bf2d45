//go:build e2e && long

package clients

import (
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/docs/manual"
)

// This file runs recipes in the projects that their frameworks generate.

// newStarter runs a generator, which must make the directory app, and installs Stint and further packages there.
func newStarter(t *testing.T, generator, packages string) *project {
	t.Helper()
	p := newProject(t)
	p.env = append(p.env, "STINT_URL="+p.node.Checks()+"?timeout=30", "NEXT_TELEMETRY_DISABLED=1")
	p.run("npx --yes " + generator)
	p.dir = filepath.Join(p.dir, "app")
	p.run("npm install --no-audit --no-fund --install-links " + newRepository(t) + "/stint " + packages)
	return p
}

func statusOfPost(t *testing.T, url, realIP string) int {
	t.Helper()
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, nil)
	request.Header.Set("X-Real-IP", realIP)
	return kit.Status(t, request)
}

// expectLogins sends six requests to the URLs in turn. Five must get the status of success.
func expectLogins(t *testing.T, success int, realIP string, urls ...string) {
	t.Helper()
	var got []int
	for i := range 6 {
		got = append(got, statusOfPost(t, urls[i%len(urls)], realIP))
	}
	if want := append(slices.Repeat([]int{success}, 5), http.StatusTooManyRequests); !slices.Equal(got, want) {
		t.Errorf("POST %v from %q = %v, want %v", urls, realIP, got, want)
	}
}

func TestNestJSRecipe(t *testing.T) {
	// Without --no-observe, the application would send telemetry.
	const generator = "@nestjs/cli@latest new app --skip-git --skip-install --skip-skills --package-manager npm --no-observe"
	p := newStarter(t, generator, "@nestjs/platform-fastify @nestjs/config")
	_, section, _ := strings.Cut(manual.Page(t, javaScriptGuide), "\n### NestJS\n")
	controller := manual.CodeBlocks(section, "ts")[0]
	decorator := manual.Page(t, "docs/examples/clients/nestjs-limit.ts")
	p.write("src/login.ts", strings.Replace(controller, `("login")`, `({ path: "login", version: ["1", "2"] })`, 1))
	p.run(`sed -i -e '1i import { LoginController } from "./login.js"' -e 's/controllers: \[/&LoginController, /' src/app.module.ts`)
	p.run(`sed -i -e '1i import { ConfigModule } from "@nestjs/config"' -e 's/imports: \[/&ConfigModule.forRoot(), /' src/app.module.ts`)
	p.run(`echo "STINT_URL=$STINT_URL" >.env`)
	for platform, adapter := range map[string]string{"express": "ExpressAdapter", "fastify": "FastifyAdapter"} {
		addr := kit.Loopback(kit.FreePorts(t, 1)[0])
		p.write("src/limit.ts", strings.Replace(decorator, "stint-limiter/express", "stint-limiter/"+platform, 1))
		p.write("src/main.ts", `import { NestFactory } from "@nestjs/core"
import { `+adapter+` } from "@nestjs/platform-`+platform+`"
import { AppModule } from "./app.module.js"
const app = await NestFactory.create(AppModule, new `+adapter+`())
await app.setGlobalPrefix("api").enableVersioning().listen(`+kit.PortOf(addr)+`, "127.0.0.1")`)
		p.run("npm run build")
		p.serve(addr, "env -u STINT_URL node dist/main")
		api := "http://" + addr + "/api"
		expectLogins(t, http.StatusCreated, "", api+"/v1/login", api+"/v2/login")
		for _, path := range []string{"/v1/LOGIN", "/v2/login/"} {
			if got := statusOfPost(t, api+path, ""); got != http.StatusTooManyRequests && got != http.StatusNotFound {
				t.Errorf("%s: POST %s = %d, want 429, or no such route", platform, path, got)
			}
		}
		other, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, api, nil)
		if got := kit.Status(t, other); got != http.StatusOK {
			t.Errorf("%s: the starter's own route responds with %d, want 200", platform, got)
		}
		kit.Expect(t, kit.ExitOK, "127.0.0.1", "reset", "127.0.0.1", "--rule", "code/login", "--admin", p.node.Admin())
	}
}

func TestNextJSRecipe(t *testing.T) {
	p := newStarter(t, "create-next-app@latest app --yes --skip-install --disable-git", "hono")
	// The starter's layout would download fonts.
	p.write("app/layout.tsx", `export default function Layout({ children }: LayoutProps<"/">) { return <html><body>{children}</body></html> }`)
	p.write("app/api/login/route.js", examples(t, javaScriptGuide, "js", "### Next.js"))
	p.run("STINT_URL=memory:// npm run build")
	addr := kit.Loopback(kit.FreePorts(t, 1)[0])
	server := p.serve(addr, "node_modules/.bin/next start --hostname 127.0.0.1 --port "+kit.PortOf(addr))
	defer server.Kill() // after SIGTERM it exits with 143, which would fail the test
	expectLogins(t, http.StatusOK, "203.0.113.9", "http://"+addr+"/api/login")
	expectLogins(t, http.StatusOK, "203.0.113.10", "http://"+addr+"/api/login")
	kit.Expect(t, 0, "code/login", "explain", "203.0.113.9", "--admin", p.node.Admin())
}
