//go:build e2e

// Package gateways runs one set of scenarios through every recipe of the manual, against three pods
// of the Helm chart. A recipe is taken from its page. Only addresses, the token and the timeouts are
// replaced, the last because a busy machine may stall a node for longer than they allow.
//
// To select recipes or scenarios, name them: -run 'TestChecks/scenarios/^nginx$/evasion'. The restart,
// the outage and the frozen node always follow.
package gateways

import (
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

func TestMain(m *testing.M) { kit.Main(m) }

// The gateways that call /v1/auth or ext_authz.
func TestChecks(t *testing.T) {
	t.Parallel()
	run(t, deploy(t, "serve", shopPolicy(t)), checkRecipes)
}

// Envoy's ratelimit filter, with the policy that its guide imports.
func TestRateLimitFilter(t *testing.T) {
	t.Parallel()
	run(t, deploy(t, "serve", importedPolicy(t)), rateLimitRecipes)
}

// HTTP proxies in front of stint proxy.
func TestOtherProxies(t *testing.T) {
	t.Parallel()
	run(t, deploy(t, "proxy", shopPolicy(t)), otherProxyRecipes)
}

// stint proxy behind a TCP load balancer, which leaves all of HTTP to it.
func TestProxy(t *testing.T) {
	t.Parallel()
	run(t, deploy(t, "proxy", shopPolicy(t), "proxy-protocol-from: 10.0.0.0/8"), proxyRecipes)
}

// run starts all recipes in front of one deployment. They go through its restart and outage together.
func run(t *testing.T, d *deployment, recipes []recipe) {
	defer func() {
		if n := d.app.tokensSeen(); n > 0 {
			t.Errorf("%d requests reached the application with the token, want none", n)
		}
	}()
	var gateways []*gateway
	for _, r := range recipes {
		if r.isInstalled(t) {
			gateways = append(gateways, r.start(t, d, asPrinted))
		}
	}
	if len(gateways) == 0 {
		return
	}
	t.Run("scenarios", func(t *testing.T) {
		for _, g := range gateways {
			t.Run(g.name, func(t *testing.T) {
				t.Parallel()
				for _, s := range scenarios {
					t.Run(s.name, func(t *testing.T) { s.run(t, g) })
				}
			})
		}
	})
	t.Run("one limit through all gateways", func(t *testing.T) { sharedLimit(t, gateways) })
	var watches []watch
	for _, g := range gateways {
		if !g.lacksHealthChecks {
			watches = append(watches, g.newWatch(t))
		}
	}
	// The pods that these restart belong to the whole test, so they are not subtests.
	rollingRestart(t, d, gateways)
	outage(t, d, gateways)
	frozenNode(t, d, watches) // last, because the nodes are busy with its aftermath for a while
}
