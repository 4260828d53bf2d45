//go:build e2e

package integrations

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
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
