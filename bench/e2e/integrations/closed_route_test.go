//go:build e2e

package integrations

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// These tests follow the guides' advice for failing closed on the login alone.

func TestNginxClosesOneRoute(t *testing.T) {
	t.Parallel()
	program := prereq.Program(t, "nginx", "/usr/sbin/nginx")
	const first, down = "# keep this above your own rewrites\n", "location @stint_down {"
	site := replaceOnce(t, kit.RecipeBlock(t, "nginx.md", "nginx", 0), first, first+kit.RecipeBlock(t, "nginx.md", "nginx", 1))
	site = replaceOnce(t, site, down, down+inlineCode(t, "nginx.md", "if ($stint_closed)"))
	p := kit.Recipe(t, site, "listen 80;", "listen %s;", func(dir, site string) proc.Spec { return kit.NginxSpec(t, program, dir, site) })
	expectOnlyTheLoginCloses(t, p, http.StatusInternalServerError)
}

func TestHAProxyClosesOneRoute(t *testing.T) {
	t.Parallel()
	const check = "lua.ask-stint\n"
	rule := strings.TrimRight(kit.RecipeBlock(t, "haproxy.md", "haproxy", 1), "\n") + " " + inlineCode(t, "haproxy.md", "{ path,url_dec")
	p := startHAProxy(t, replaceOnce(t, kit.RecipeBlock(t, "haproxy.md", "haproxy", 0), check, check+rule+"\n"))
	expectOnlyTheLoginCloses(t, p, http.StatusServiceUnavailable)
}

// inlineCode returns the code in a guide's text that has a prefix.
func inlineCode(t *testing.T, page, prefix string) string {
	t.Helper()
	_, after, found := strings.Cut(manual.Page(t, "docs/guides/"+page), "`"+prefix)
	if !found {
		t.Fatalf("%s has no code that starts with %q", page, prefix)
	}
	rest, _, _ := strings.Cut(after, "`")
	return prefix + rest
}

func expectOnlyTheLoginCloses(t *testing.T, p *kit.Proxied, closed int) {
	t.Helper()
	if got := p.Get(t, http.MethodPost, "/login"); got.Status != http.StatusOK {
		t.Errorf("while the node runs: %v, want 200", got)
	}
	p.Node.Kill()
	for target, want := range map[string]int{
		"/login": closed, "/Login": closed, "/login/": closed, "//login": closed, "/login.json": closed, "/%6cogin": closed,
		"/login?%zz": closed, "/index.php/login": closed, "/items": http.StatusOK, "/items?next=/login": http.StatusOK,
	} {
		if got := p.Get(t, http.MethodPost, target); got.Status != want {
			t.Errorf("%s without a node: %v, want %d", target, got, want)
		}
	}
}
