//go:build e2e

package compat

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/apps"
	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// Each client refunds 5 of 55 hits with a receipt, in a cluster with a node of either release.
func TestARefundWithAReceiptAppliesOnceBesideARelease(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2)
	current, released := c.Nodes[0], c.Nodes[1]
	restartAs(t, c, released, binaryOf(t, proc.Released))
	limits := []string{"100/1h"}
	for language, refund := range map[string]refunder{"Go": refundInGo, "Python": refundInPython, "JavaScript": refundInJavaScript} {
		for name, route := range map[string]struct{ holder, lostAt, then *proc.Node }{
			"a retry":                 {current, current, current},
			"a retry for the release": {released, current, current},
			"a retry at the release":  {current, current, released},
			"at the release":          {released, nil, released},
		} {
			t.Run(language+", "+name, func(t *testing.T) {
				key := keyAt(t, route.holder, language+strings.ReplaceAll(name, " ", "-"))
				kit.Decide(t, current, wire.Check{Key: key, Limits: limits, Hits: new(int64(50))})
				spent := kit.Decide(t, current, wire.Check{Key: key, Limits: limits, Hits: new(int64(5)), Receipt: true})
				if got := refund(t, lossyFronts(t, route.lostAt, route.then), key, spent.Receipt); got != "50" {
					t.Errorf("the refund reports %s remaining hits, want 50", got)
				}
			})
		}
	}
}

// lossyFronts returns two addresses that lead to the node `then`. Unless lostAt is nil, the first check goes to
// that node instead, and its response is lost.
func lossyFronts(t *testing.T, lostAt, then *proc.Node) (addresses []string) {
	proxyTo := func(n *proc.Node) http.Handler {
		return httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.Checks()})
	}
	var hasLost atomic.Bool
	for range 2 {
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if lostAt == nil || hasLost.Swap(true) {
				proxyTo(then).ServeHTTP(w, r)
				return
			}
			proxyTo(lostAt).ServeHTTP(httptest.NewRecorder(), r)
			w.WriteHeader(http.StatusGatewayTimeout)
		}))
		t.Cleanup(front.Close)
		addresses = append(addresses, front.Listener.Addr().String())
	}
	return addresses
}

// A refunder refunds 5 hits under 100/1h, and returns how many remain.
type refunder func(t *testing.T, addresses []string, key, receipt string) string

func refundInGo(t *testing.T, addresses []string, key, receipt string) string {
	c, err := client.New(client.Config{Addrs: addresses, Timeout: 10 * time.Second, Attempt: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	check := client.Check{Key: key, Limits: []string{"100/1h"}, Hits: -5}
	if _, err := fmt.Sscanf(receipt, "%x", &check.Receipt); err != nil {
		t.Fatal(err)
	}
	d, err := c.Do(t.Context(), check)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(d.Remaining)
}

func refundInPython(t *testing.T, addresses []string, key, receipt string) string {
	return runBesideClients(t, "python3", "-Bc", fmt.Sprintf(`import stint
client = stint.Client([%q, %q], timeout=10)
print(client.allow(%q, "100/1h", hits=-5, receipt=%q)["remaining"])`, addresses[0], addresses[1], key, receipt))
}

func refundInJavaScript(t *testing.T, addresses []string, key, receipt string) string {
	return runBesideClients(t, "node", "--input-type=module", "-e", fmt.Sprintf(`import { Client } from "stint-limiter"
const client = new Client([%q, %q], { timeout: 10000 })
const [decision] = await client.batch([{ key: %q, limits: ["100/1h"], hits: -5, receipt: %q }])
console.log(decision.remaining)`, addresses[0], addresses[1], key, receipt))
}

// runBesideClients runs a program that can import the packages, and returns what it prints.
func runBesideClients(t *testing.T, program string, args ...string) string {
	if _, err := exec.LookPath(program); err != nil {
		prereq.Missing(t, "%v", err)
	}
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = t.TempDir()
	if err := apps.CopyPackages(cmd.Dir, os.DirFS(manual.Root(t))); err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}
