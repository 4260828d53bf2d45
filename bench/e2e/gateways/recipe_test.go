//go:build e2e

package gateways

import (
	"cmp"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// A recipe is a configuration of the manual, and the program that runs it.
type recipe struct {
	name      string
	row       string // in the manual's table; "": name
	page      string // in docs/guides
	program   string
	module    string // a file that the program needs, or ""
	configure func(*setup) proc.Spec
	edits     []string // an owner's changes to the page's blocks, as pairs of an old and a new text

	failsClosed             bool // with a 503, after the change that the guide describes
	sendsDescriptors        bool // the policy sees descriptors instead of the request
	redirectsEscapedSlashes bool // by its own default
	lacksHealthChecks       bool // it cannot tell a frozen stint proxy from a slow API
}

const (
	luaModule      = "/usr/lib/nginx/modules/ngx_http_lua_module.so"
	inFrontOfProxy = "A proxy in front of stint proxy"
)

var checkRecipes = []recipe{
	{name: "Envoy over gRPC", page: "envoy.md", program: "envoy", configure: envoyOverGRPC},
	{name: "Envoy over HTTP", page: "envoy.md", program: "envoy", configure: envoyOverHTTP},
	{name: "Envoy Gateway", page: "../integrations/envoy-controllers.md", program: "envoy", configure: envoyGateway, redirectsEscapedSlashes: true},
	{name: "Istio", page: "../integrations/envoy-controllers.md", program: "envoy", configure: istio},
	{name: "Contour", page: "../integrations/envoy-controllers.md", program: "envoy", configure: contour},
	{name: "Envoy's ext_proc", page: "envoy-ext-proc.md", program: "envoy", configure: envoyExtProc},
	{name: "Envoy Gateway with ext_proc", page: "../integrations/envoy-controllers.md", program: "envoy", configure: envoyGatewayExtProc},
	{name: "Istio with ext_proc", page: "../integrations/envoy-controllers.md", program: "envoy", configure: istioExtProc},
	{name: "Traefik", page: "traefik.md", program: "traefik", configure: traefik()},
	// Clients have the addresses of a load balancer that passes all their headers on.
	{name: "Traefik behind a load balancer", row: "Traefik", page: "traefik.md", program: "traefik",
		configure: traefik("--entryPoints.web.forwardedHeaders.trustedIPs=127.0.0.0/8")},
	{name: "nginx", page: "nginx.md", program: "nginx", configure: nginx},
	{name: "ingress-nginx", page: "../integrations/ingress-nginx.md", program: "nginx", configure: ingressNginx(false)},
	{name: "ingress-nginx with snippets", page: "../integrations/ingress-nginx.md", program: "nginx", configure: ingressNginx(true)},
	{name: "Caddy", page: "caddy.md", program: "caddy", configure: caddy(0)},
	{name: "Caddy, short configuration", page: "caddy.md", program: "caddy", configure: caddy(1)},
	{name: "HAProxy", page: "haproxy.md", program: "haproxy", configure: haproxy},
	{name: "HAProxy, failing closed", row: "HAProxy", failsClosed: true, page: "haproxy.md", program: "haproxy", configure: haproxy},
	{name: "Kong", page: "../integrations/kong-apisix.md", program: "nginx", module: luaModule, configure: kong},
	{name: "Kong, failing closed", row: "Kong", failsClosed: true, page: "../integrations/kong-apisix.md", program: "nginx", module: luaModule, configure: kong},
	{name: "APISIX", page: "../integrations/kong-apisix.md", program: "nginx", module: luaModule, configure: apisix},
}

var rateLimitRecipes = []recipe{
	{name: "Envoy's ratelimit filter", page: "envoy-ratelimit.md", program: "envoy", configure: envoyRateLimit, sendsDescriptors: true},
}

var proxyRecipes = []recipe{
	{name: "stint proxy", page: "proxy.md", program: "haproxy", configure: tcpBalancer},
}

var otherProxyRecipes = []recipe{
	{name: "nginx", row: inFrontOfProxy, page: "proxy.md", program: "nginx", configure: nginxBalancer, lacksHealthChecks: true},
	{name: "HAProxy", row: inFrontOfProxy, page: "proxy.md", program: "haproxy", configure: haproxyBalancer},
	{name: "Apache httpd", row: inFrontOfProxy, page: "other-proxies.md", program: "apache2", configure: apache, lacksHealthChecks: true},
	{name: "lighttpd", row: inFrontOfProxy, page: "other-proxies.md", program: "lighttpd", configure: lighttpd, lacksHealthChecks: true},
	{name: "Varnish", row: inFrontOfProxy, page: "other-proxies.md", program: "varnishd", configure: varnish, lacksHealthChecks: true},
}

func (r recipe) tableRow() string { return cmp.Or(r.row, r.name) }

func (r recipe) findProgram() (string, error) {
	if r.module != "" {
		if _, err := os.Stat(r.module); err != nil {
			return "", err
		}
	}
	if r.program == "envoy" || r.program == "traefik" {
		return proc.FindGateway(r.program)
	}
	if path, err := exec.LookPath(r.program); err == nil {
		return path, nil
	}
	return exec.LookPath("/usr/sbin/" + r.program)
}

// isInstalled reports a missing program in a subtest, so that the other recipes still run.
func (r recipe) isInstalled(t *testing.T) bool {
	_, err := r.findProgram()
	if err != nil {
		t.Run(r.name, func(t *testing.T) { prereq.Missing(t, "%v", err) })
	}
	return err == nil
}

// A variant selects the changes that a guide describes beside its configuration.
type variant int

const (
	asPrinted variant = iota
	forGRPC
	forBodies
	withFewConnections
)

// A gateway is a running recipe.
type gateway struct {
	recipe
	*deployment
	address string
}

// start runs the recipe until the test ends.
func (r recipe) start(t *testing.T, d *deployment, v variant) *gateway {
	t.Helper()
	path, err := r.findProgram()
	if err != nil {
		t.Fatal(err)
	}
	g := &gateway{r, d, kit.Loopback(kit.FreePorts(t, 1)[0])}
	s := &setup{t, g, v, path, t.TempDir(), map[string]bool{}}
	spec := r.configure(s)
	for edit := range slices.Chunk(r.edits, 2) {
		if !s.found[edit[0]] {
			t.Fatalf("the recipe for %s has no %q", r.name, edit[0])
		}
	}
	process, err := kit.NewGroup(t).Start(spec)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !process.Running() {
			t.Errorf("%s has exited: %v\n%s", r.name, process.Err(), process.Tail(20))
		}
		process.Kill()
	})
	if err := process.Listening(t.Context(), g.address); err != nil {
		t.Fatal(err, process.Tail(20))
	}
	if r.program == "traefik" { // it listens before it has read its routes
		kit.Within(t, 30*time.Second, func() error {
			got := g.newClient(t).send(request{target: "/about"})
			return kit.Unless(got.status == http.StatusOK, "Traefik responds with %v, want the application's response", got)
		})
	}
	return g
}

// A setup is what a recipe needs to write its configuration.
type setup struct {
	t *testing.T
	*gateway
	variant variant
	path    string // of the program
	dir     string
	found   map[string]bool // the old texts of the edits that were made
}

// edited makes those of the recipe's edits whose old text the block has.
func (s *setup) edited(block string) string {
	for edit := range slices.Chunk(s.edits, 2) {
		if strings.Contains(block, edit[0]) {
			s.found[edit[0]] = true
			block = strings.ReplaceAll(block, edit[0], edit[1])
		}
	}
	return block
}

// block returns the n-th code block of the page in a language, with the token.
func (s *setup) block(language string, n int) string {
	s.t.Helper()
	return strings.ReplaceAll(s.edited(kit.RecipeBlock(s.t, s.page, language, n)), "TOKEN", s.token)
}

// file returns a file of docs/integrations to which the page links, with the token.
func (s *setup) file(name string) string {
	s.t.Helper()
	if !strings.Contains(manual.Page(s.t, "docs/guides/"+s.page), name+")") {
		s.t.Fatalf("%s does not link to %s", s.page, name)
	}
	return strings.ReplaceAll(s.edited(kit.RecipeFile(s.t, name)), "TOKEN", s.token)
}

// advice returns a text, which the page must have as inline code.
func (s *setup) advice(text string) string {
	s.t.Helper()
	if !strings.Contains(manual.Page(s.t, "docs/guides/"+s.page), "`"+text+"`") {
		s.t.Fatalf("%s does not have `%s`", s.page, text)
	}
	return text
}

func (s *setup) port() string { return kit.PortOf(s.address) }

// eachPod repeats a text for each pod, with the address of its port in place of old.
func (s *setup) eachPod(text, old, port string) string {
	s.t.Helper()
	var all string
	for _, address := range s.pods(port) {
		all += replace(s.t, text, old, address)
	}
	return all
}

// replace makes replacements in turn, from pairs of an old and a new text. Each old text must occur.
func replace(t *testing.T, text string, pairs ...string) string {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(text, pairs[i]) {
			t.Fatalf("the recipe has no %q:\n%s", pairs[i], text)
		}
		text = strings.ReplaceAll(text, pairs[i], pairs[i+1])
	}
	return text
}

// lineWith returns the first line of a text that contains part, with its newline.
func lineWith(t *testing.T, text, part string) string {
	t.Helper()
	for line := range strings.Lines(text) {
		if strings.Contains(line, part) {
			return line
		}
	}
	t.Fatalf("the recipe has no %q:\n%s", part, text)
	return ""
}
