//go:build e2e

package integrations

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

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
			site := replaceOnce(t, kit.RecipeBlock(t, "caddy.md", "caddyfile", block),
				"transport http {", "transport http {\nkeepalive_idle_conns_per_host 1")
			// The page's timeouts assume an idle machine.
			site = strings.NewReplacer("/v1/auth?", "/v1/auth?timeout_ms=9000",
				"dial_timeout 250ms", "dial_timeout 10s", "response_header_timeout 2s", "response_header_timeout 10s").Replace(site)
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
