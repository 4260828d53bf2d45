//go:build e2e

package integrations

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// Whoever merges the recipe into a configuration keeps their own global maxconn.
func TestHAProxyWarnsOfAMaxconnThatCanDeadlock(t *testing.T) {
	t.Parallel()
	program := prereq.Program(t, "haproxy", "/usr/sbin/haproxy")
	ports := kit.FreePorts(t, 2)
	site := strings.NewReplacer(
		"/etc/haproxy/stint.lua", kit.TempFile(t, "stint.lua", kit.RecipeFile(t, "haproxy.lua")),
		"abns@stint", fmt.Sprint("abns@stint-maxconn-", os.Getpid()),
		"bind :80", "bind "+kit.Loopback(ports[0]),
		"127.0.0.1:7070", kit.Loopback(ports[1]),
		"maxconn 8000", "maxconn 256",
	).Replace(kit.RecipeBlock(t, "haproxy.md", "haproxy", 0))
	process := must(kit.NewGroup(t).Start(kit.HaproxySpec(t, program, t.TempDir(), site)))
	const warning = "HAProxy can deadlock, because its frontends accept 3500 of 256 connections"
	kit.WaitFor(t, warning, func() bool { return strings.Contains(process.Tail(20), warning) })
}

// startHAProxy runs a configuration in front of one node.
func startHAProxy(t *testing.T, site string) *kit.Proxied {
	t.Helper()
	program := prereq.Program(t, "haproxy", "/usr/sbin/haproxy")
	socket := fmt.Sprint("abns@stint-", t.Name(), os.Getpid())
	script := kit.TempFile(t, "stint.lua", strings.ReplaceAll(kit.RecipeFile(t, "haproxy.lua"), "abns@stint", socket))
	site = strings.NewReplacer("/etc/haproxy/stint.lua", script, "abns@stint", socket).Replace(site)
	return kit.Recipe(t, site, "bind :80", "bind %s", func(dir, site string) proc.Spec { return kit.HaproxySpec(t, program, dir, site) })
}

// HAProxy 3.4 has abortonclose by default.
func TestHAProxyForwardsNoRequestWhoseCheckItAborts(t *testing.T) {
	t.Parallel()
	p := startHAProxy(t, replaceOnce(t, kit.RecipeBlock(t, "haproxy.md", "haproxy", 0), "defaults\n", "defaults\n    option abortonclose\n"))
	const limit = 30
	for range limit {
		p.Get(t, http.MethodPost, "/activate")
	}
	for range 200 {
		conn := must(net.Dial("tcp", strings.TrimPrefix(p.URL, "http://")))
		fmt.Fprint(conn, "POST /activate HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}")
		_ = conn.(*net.TCPConn).CloseWrite()
		_, _ = io.Copy(io.Discard, conn) // until HAProxy is done with the request
		conn.Close()
	}
	if got := p.Get(t, http.MethodPost, "/activate"); got.Status != http.StatusTooManyRequests || p.Reached.Count() != limit {
		t.Errorf("%d requests have reached the application, and then %v; want %d, and 429", p.Reached.Count(), got, limit)
	}
}
