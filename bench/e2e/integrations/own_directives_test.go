//go:build e2e

package integrations

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// These tests merge the recipes with directives that a gateway's owner already has.

const threePerHour = "name: api\nkey: [ip]\nrules: { all: { limits: 3/1h } }\n"

func TestNginxWithOwnDirectives(t *testing.T) {
	t.Parallel()
	const server, root, application = "server {", "location / {", "proxy_pass http://127.0.0.1:3000;"
	recipe := kit.RecipeBlock(t, "nginx.md", "nginx", 0)
	_, rest, _ := strings.Cut(recipe, root)
	checks, _, _ := strings.Cut(rest, application)
	add := func(site, after, directives string) string { return replaceOnce(t, site, after, after+directives) }
	redirect := func(directives string) string {
		return replaceOnce(t, recipe, root, root+checks+directives+"} location /app {")
	}
	const zones = `limit_req_zone $http_x_absent zone=own:1m rate=1r/m;
		limit_req_zone $binary_remote_addr zone=inherited:1m rate=1r/m;
		limit_req zone=inherited;`
	failing := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		time.Sleep(20 * time.Millisecond) // outlasts the inherited time for retries
		panic(http.ErrAbortHandler)
	}))
	defer failing.Close()
	firstNodeFails := replaceOnce(t, recipe, "127.0.0.1:7070 fail_timeout=10s", failing.Listener.Addr().String()+" max_fails=0")
	for name, c := range map[string]struct{ site, want string }{
		"try_files":               {redirect("try_files /absent /app;"), limitedToThree},
		"two redirects":           {redirect("try_files /absent /b; } location /b {" + checks + "try_files /absent /app;"), limitedToThree},
		"checks in the server":    {add(replaceOnce(t, recipe, checks, ""), server, checks), limitedToThree},
		"a rewrite in the server": {replaceOnce(t, recipe, root, "rewrite ^/(.*)$ /v2/$1 last;"+root), limitedToThree},
		"an inherited cache":      {"proxy_cache_path cache keys_zone=c:1m; proxy_cache c; proxy_cache_valid 200 1m;" + recipe, limitedToThree},
		"an allowed address":      {add(recipe, server, "satisfy any; allow 127.0.0.1; deny all;"), limitedToThree},
		"a denied address":        {add(recipe, server, "satisfy any; deny all;"), "403: 403: 403: 403:"},
		"an inherited limit_req":  {zones + add(recipe, root, "limit_req zone=own;"), limitedToThree},
		"inherited tries":         {"proxy_next_upstream_tries 1;" + firstNodeFails, limitedToThree},
		"an inherited retry time": {"proxy_next_upstream_timeout 1ms;" + firstNodeFails, limitedToThree},
	} {
		t.Run(name, func(t *testing.T) {
			program := prereq.Program(t, "nginx", "/usr/sbin/nginx")
			site := strings.ReplaceAll(c.site, "_timeout 2s", "_timeout 20s")
			p := kit.RecipeWith(t, threePerHour, site, "listen 80;", "listen %s;", func(dir, site string) proc.Spec {
				return kit.NginxSpec(t, program, dir, site)
			})
			expectFourResponses(t, p.URL, c.want)
		})
	}
}

func TestCaddyWithOwnHandle(t *testing.T) {
	t.Parallel()
	const application = "reverse_proxy 127.0.0.1:3000"
	program := prereq.Program(t, "caddy")
	const own = "handle {\nrespond 200\n}\nhandle /own {\nrespond 204\n}\n" // Caddy sorts these, unless they are directly in a route
	site := replaceOnce(t, kit.RelaxCaddyTimeouts(caddyRecipe(t, 0)), application, own+application)
	p := kit.RecipeWith(t, threePerHour, site, "api.example.com {", "http://%s {", func(dir, site string) proc.Spec {
		return kit.CaddySpec(t, program, dir, site)
	})
	expectFourResponses(t, p.URL+"/own", "204:2 204:1 204:0 429:0")
}

const limitedToThree = "200:2 200:1 200:0 429:0"

// expectFourResponses compares the status and the remaining hits of each response.
func expectFourResponses(t *testing.T, url, want string) {
	t.Helper()
	var responses []string
	for range 4 {
		response, err := http.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		responses = append(responses, response.Status[:3]+":"+response.Header.Get("X-RateLimit-Remaining"))
	}
	if got := strings.Join(responses, " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
