//go:build e2e

package integrations

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

var nginxRow = regexp.MustCompile("(?m)^\\| `(\\d+r/[sm])` \\| (?:`([^`]+)` )?\\| `([^`]+)` \\| (\\d+) \\| (\\d+) \\|$")

// Each row of the page treats a burst as nginx does.
func TestNginxRowsOfTheMigrationPage(t *testing.T) {
	t.Parallel()
	nginx := prereq.Program(t, "nginx", "/usr/sbin/nginx")
	api := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(api.Close)
	rows := nginxRow.FindAllStringSubmatch(manual.Section(t, "docs/guides/migrating.md", "nginx"), -1)
	if len(rows) < 4 {
		t.Fatalf("the page has %d rows for limit_req, want at least 4", len(rows))
	}
	var zones, locations, rules strings.Builder
	for i, row := range rows {
		fmt.Fprintf(&zones, "limit_req_zone $binary_remote_addr zone=z%d:1m rate=%s;\n", i, row[1])
		fmt.Fprintf(&locations, "location /%d { limit_req zone=z%[1]d %s; proxy_pass %s; }\n", i, row[2], api.URL)
		fmt.Fprintf(&rules, "  r%d: { match: /%[1]d, %s }\n", i, row[3])
	}
	theirs := startNginx(t, nginx, func(address string) string {
		return zones.String() + "server { listen " + address + ";\n" + locations.String() + "}\n"
	})
	ours, _ := kit.StartProxy(t, api.URL, "--policy", kit.TempFile(t, "p.yaml", "name: p\nkey: [ip]\nrules:\n"+rules.String()))
	var bursts sync.WaitGroup
	for i, row := range rows {
		for name, address := range map[string]string{"nginx": theirs, "Stint": ours} {
			bursts.Go(func() {
				want := row[4] + " at once, " + row[5] + " later"
				got := burstThrough(fmt.Sprintf("http://%s/%d", address, i))
				t.Logf("%s %s: %s: %s", row[1], row[2], name, got)
				if got != want {
					t.Errorf("%s %s: %s passed %s; the page says %s", row[1], row[2], name, got, want)
				}
			})
		}
	}
	bursts.Wait()
}

func startNginx(t *testing.T, nginx string, site func(address string) string) (address string) {
	t.Helper()
	port, err := proc.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	address = kit.Loopback(port)
	p, err := kit.NewGroup(t).Start(kit.NginxSpec(t, nginx, t.TempDir(), site(address)))
	if err == nil {
		err = p.Listening(t.Context(), address)
	}
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// burstThrough sends 25 requests at once. The rows' rates make a queued request wait for two seconds.
func burstThrough(url string) string {
	var atOnce, later atomic.Int64
	var requests sync.WaitGroup
	start := time.Now()
	for range 25 {
		requests.Go(func() {
			resp, err := http.Get(url)
			if err != nil {
				return
			}
			defer resp.Body.Close()
			if resp.StatusCode == http.StatusOK && time.Since(start) < 1900*time.Millisecond {
				atOnce.Add(1)
			} else if resp.StatusCode == http.StatusOK {
				later.Add(1)
			}
		})
	}
	requests.Wait()
	return fmt.Sprintf("%d at once, %d later", atOnce.Load(), later.Load())
}

// The proxies that forward no body report its size as the manual says.
func TestProxiesReportTheSize(t *testing.T) {
	t.Parallel()
	const uploads = `name: up
client_ip: { trusted_proxies: [private] }
key: [ip]
rules: { up: { limits: 10000/1h, cost: { expr: request.size + 1, max: 3000 } } }
denied: { accept: { text/html: { status: 302, headers: { Location: "https://example.com/plans" } } } }
`
	const nginxSize = "&size=$content_length$http_transfer_encoding"
	socket := fmt.Sprintf("abns@stint-size-%d", os.Getpid()) // abstract sockets are shared by the whole machine
	script := kit.TempFile(t, "stint.lua", strings.ReplaceAll(kit.RecipeFile(t, "haproxy.lua"), "abns@stint", socket))
	haproxy := strings.NewReplacer("/etc/haproxy/stint.lua", script, "abns@stint", socket).Replace(kit.RecipeBlock(t, "haproxy.md", "haproxy", 0))
	for name, c := range map[string]struct {
		site, listen, with string
		spec               func(t *testing.T, path, dir, site string) proc.Spec
	}{
		"nginx": {strings.NewReplacer("?deny_status=403", "?deny_status=403"+nginxSize, "?denial=1?", "?denial=1"+nginxSize+"?").
			Replace(kit.RecipeBlock(t, "nginx.md", "nginx", 0)), "listen 80;", "listen %s;", kit.NginxSpec},
		"caddy": {replaceOnce(t, kit.RelaxCaddyTimeouts(caddyRecipe(t, 0)), "/v1/auth?", "/v1/auth?size={header.Content-Length}"),
			"api.example.com {", "http://%s {", kit.CaddySpec},
		"haproxy": {haproxy, "bind :80", "bind %s", kit.HaproxySpec},
	} {
		t.Run(name, func(t *testing.T) {
			program := prereq.Program(t, name, "/usr/sbin/"+name)
			p := kit.RecipeWith(t, uploads, c.site, c.listen, c.with, func(dir, site string) proc.Spec { return c.spec(t, program, dir, site) })
			chunked := http.MethodDelete
			if name == "caddy" { // it does not report Transfer-Encoding
				chunked = http.MethodPut
			}
			for _, step := range []struct {
				method, coding string
				body           io.Reader
				want           string
			}{
				{http.MethodGet, "", nil, "200 9999"},
				{http.MethodPut, "", strings.NewReader(strings.Repeat("x", 1998)), "200 8000"},
				{chunked, "", io.MultiReader(strings.NewReader("chunked")), "200 5000"},
				{http.MethodPut, "gzip", strings.NewReader("x"), "200 2000"},
				{http.MethodPut, "", strings.NewReader(strings.Repeat("x", 2500)), "302 2000"},
			} {
				r, _ := http.NewRequestWithContext(t.Context(), step.method, p.URL+"/a?size=1", step.body)
				r.Header.Set("Accept", "text/html")
				if step.coding != "" {
					r.Header.Set("Content-Encoding", step.coding)
				}
				resp, err := http.DefaultTransport.RoundTrip(r)
				if err != nil {
					t.Fatal(err)
				}
				resp.Body.Close()
				if got := fmt.Sprint(resp.StatusCode, " ", resp.Header.Get("X-RateLimit-Remaining")); got != step.want {
					t.Fatalf("%s of %d bytes: status and remaining are %s, want %s", step.method, r.ContentLength, got, step.want)
				}
			}
		})
	}
}
