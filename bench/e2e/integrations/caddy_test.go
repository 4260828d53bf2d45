//go:build e2e

package integrations

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// caddyRecipe returns the n-th configuration of the guide.
func caddyRecipe(t *testing.T, n int) string {
	t.Helper()
	return kit.RecipeBlock(t, "caddy.md", "caddyfile", n)
}

// The kernel accepts connections for a frozen node, so only a timeout ends the check.
func TestCaddyWithAFrozenNode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		site string
		want int
	}{
		"with headers":              {caddyRecipe(t, 0), http.StatusGatewayTimeout},
		"short":                     {caddyRecipe(t, 1), http.StatusOK},
		"failing open with headers": {caddyFailingOpenWithHeaders(t), http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			program := prereq.Program(t, "caddy")
			p := kit.Recipe(t, c.site, "api.example.com {", "http://%s {", func(dir, site string) proc.Spec {
				return kit.CaddySpec(t, program, dir, site)
			})
			if err := p.Node.Pause(); err != nil {
				t.Fatal(err)
			}
			client := &http.Client{Timeout: 30 * time.Second}
			status, body := kit.Fetch(t, client, p.URL+"/items")
			if reached := body == "GET /items "; status != c.want || reached != (c.want == http.StatusOK) {
				t.Errorf("got %d %q, want %d, and the application's body only with a 200", status, body, c.want)
			}
		})
	}
}

// caddyFailingOpenWithHeaders combines the two configurations as the guide describes.
func caddyFailingOpenWithHeaders(t *testing.T) string {
	t.Helper()
	const advice = "Put the two `vars` lines before and after its first `reverse_proxy`, and copy the blocks `(app)` and `handle_errors`."
	if !strings.Contains(manual.Page(t, "docs/guides/caddy.md"), advice) {
		t.Fatalf("caddy.md does not say: %s", advice)
	}
	const check, application, handler = "reverse_proxy 127.0.0.1:7070", "reverse_proxy 127.0.0.1:3000", "\thandle_errors"
	snippet, rest, _ := strings.Cut(caddyRecipe(t, 1), "api.example.com {")
	_, onError, _ := strings.Cut(rest, handler)
	site := replaceOnce(t, caddyRecipe(t, 0), check, "vars stint asked\n"+check)
	site = replaceOnce(t, site, application, "vars stint answered\n"+application)
	return snippet + strings.TrimSuffix(site, "}\n") + handler + onError
}

// Before 2.11.5, Caddy reads the address of a new connection from a variable of the request. If the
// check gets an idle connection first, the variable may already name the application. That
// connection then joins Stint's pool, and the application answers later checks.
func TestCaddySendsNoCheckToTheApplication(t *testing.T) {
	t.Parallel()
	const (
		clients = 64
		each    = 32
		limit   = clients * each
	)
	policy := fmt.Sprintf("name: api\nkey: [ip]\nrules: { all: { limits: %d/1h } }\n", limit)
	for block, name := range []string{"with headers", "short"} {
		t.Run(name, func(t *testing.T) {
			program := prereq.Program(t, "caddy")
			// With one idle connection, Caddy dials as often as it does in a burst.
			site := replaceOnce(t, caddyRecipe(t, block), "transport http {", "transport http {\nkeepalive_idle_conns_per_host 1")
			site = replaceOnce(t, kit.RelaxCaddyTimeouts(site), "/v1/auth?", "/v1/auth?timeout_ms=9000")
			p := kit.RecipeWith(t, policy, site, "api.example.com {", "http://%s {", func(dir, site string) proc.Spec {
				spec := kit.CaddySpec(t, program, dir, site)
				// With more threads than cores, the kernel delays some dials, as on a busy machine.
				spec.Env = append(spec.Env, "GOMAXPROCS=64")
				return spec
			})

			var all sync.WaitGroup
			for range clients {
				all.Go(func() {
					if err := getRepeatedly(p.URL, each); err != nil {
						t.Error(err)
					}
				})
			}
			all.Wait()
			if got := p.Reached.Count(); got != limit {
				t.Errorf("the application received %d requests, want the %d of the clients and no check", got, limit)
			}
			if got := p.Get(t, http.MethodGet, "/"); got.Status != http.StatusTooManyRequests {
				t.Errorf("request %d: %v, want 429", limit+1, got)
			}
		})
	}
}

// getRepeatedly sends n requests in turn on one connection, and expects each to be allowed.
func getRepeatedly(url string, n int) error {
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	for range n {
		resp, err := client.Get(url)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		if err != nil {
			return err
		}
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("a request below the limit got %s, want 200", resp.Status)
		}
	}
	return nil
}
