//go:build e2e

package gateways

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// This file sends the same requests through each integration and each way of charging, and compares stint rules, usage
// and the metrics with what the client has seen.

// The query parameter way selects a rule.
const chargingPolicy = `name: edge
client_ip: { trusted_proxies: [127.0.0.1] }
attributes: { way: { query: way } }
rules:
  plain:    { when: { way: plain }, key: [ip], limits: 3/1h }
  fixed:    { when: { way: fixed }, key: [ip], limits: 12/1h, cost: 5 }
  declared: { when: { way: declared }, key: [ip], limits: 12/1h, cost: { query: hits } }
  reported: { when: { way: reported }, key: [ip], limits: 40/1h, cost: { default: 1, answer: { header: Content-Length } } }

  one:       { descriptor: generic_key=one, limits: 3/1h }
  advance:   { descriptor: generic_key=advance, limits: 12/1h }
  afterward: { descriptor: generic_key=afterward, limits: 30/1h }
`

// The route afterward is configured as Envoy AI Gateway does. A denial has no X-Tokens, and so no charge.
const chargingRoutes = `
        - match: { prefix: /, query_parameters: [{ name: way, string_match: { exact: one } }] }
          route: { cluster: app, rate_limits: [{ actions: [{ generic_key: { descriptor_value: one } }] }] }
        - match: { prefix: /, query_parameters: [{ name: way, string_match: { exact: advance } }] }
          route: { cluster: app }
          typed_per_filter_config:
            envoy.filters.http.ratelimit:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
              rate_limits: [{ actions: [{ generic_key: { descriptor_value: advance } }], hits_addend: { number: 5 } }]
        - match: { prefix: /, query_parameters: [{ name: way, string_match: { exact: afterward } }] }
          route: { cluster: app }
          typed_per_filter_config:
            envoy.filters.http.ratelimit:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
              rate_limits:
                - { actions: [{ generic_key: { descriptor_value: afterward } }], hits_addend: { number: 0 } }
                - { actions: [{ generic_key: { descriptor_value: afterward } }], hits_addend: { format: "%RESP(x-tokens)%" }, apply_on_stream_done: true }
        - match: { prefix: / }`

// A way is a rule of chargingPolicy.
type way struct {
	rule string
	// cost is that of a served request. If it is 0, that is the length of the response.
	cost int64
	// assumedCost is what usage must name as assumed for a denied request.
	assumedCost int64
	served      int64 // of ten
}

var (
	waysInAdvance = []way{{rule: "plain", cost: 1, served: 3}, {rule: "fixed", cost: 5, served: 2}, {rule: "declared", cost: 4, served: 3}}
	allWays       = append([]way{{rule: "reported", served: 3}}, waysInAdvance...)
	waysOfFilter  = []way{{rule: "one", cost: 1, served: 3}, {rule: "advance", cost: 5, assumedCost: 5, served: 2}, {rule: "afterward", served: 3}}
)

// An account is what one source says about a rule.
type account struct{ allowed, denied, exactHits, assumedHits int64 }

func TestReportsHaveWhatWasServed(t *testing.T) {
	t.Parallel()
	shop := serveLocally(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Tokens", fmt.Sprint(len("handled /items")))
		lenientShop(w, r)
	}))
	type integration struct {
		name  string
		front hop // nil: stint proxy
		ways  []way
	}
	integrations := []integration{
		{"stint proxy", nil, allWays},
		{envoyFilter, via(envoyFilter, "\n        - match: { prefix: / }", chargingRoutes), waysOfFilter},
		{"nginx", via("nginx"), waysInAdvance},
		{extProc, via(extProc), allWays},
		{"Express", express.with(withPolicy), allWays},
	}
	if kit.IsLong {
		for _, name := range []string{envoyGRPC, envoyHTTP, "Caddy", "HAProxy", "Traefik", "Kong", "APISIX"} {
			integrations = append(integrations, integration{name, via(name), waysInAdvance})
		}
		for _, f := range []framework{fastify, flask, fastAPI} {
			integrations = append(integrations, integration{f.name, f.with(withPolicy), allWays})
		}
		// Its responses get their Content-Length only after the middleware.
		integrations = append(integrations, integration{django.name, django.with(withPolicy), waysInAdvance})
	}
	for _, c := range integrations {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			g := startProxy(t, chargingPolicy, shop)
			if c.front != nil {
				g.address = c.front(t, backplane{chargingPolicy, g.nodes}, shop)
			}
			for _, w := range c.ways {
				w.sendAndCompare(t, g.newClient(t), g.nodes[0])
			}
		})
	}
}

func (w way) sendAndCompare(t *testing.T, c client, node *proc.Node) {
	var ledger account
	for range 10 {
		switch got := c.send(request{method: http.MethodGet, target: "/items?hits=4&way=" + w.rule}); got.status {
		case http.StatusOK:
			ledger.allowed++
			ledger.exactHits += cmp.Or(w.cost, int64(len(got.body)))
		case http.StatusTooManyRequests:
			ledger.denied++
			ledger.assumedHits += w.assumedCost
		default:
			t.Fatalf("%s: %v, want 200 or 429", w.rule, got)
		}
		// A cost may arrive after its response.
		kit.Within(t, 30*time.Second, func() error {
			got := inMetrics(t, node, w.rule)
			return kit.Unless(got == account{allowed: ledger.allowed, denied: ledger.denied}, "%s: the metrics have %+v, want %+v", w.rule, got, ledger)
		})
	}
	if ledger.allowed != w.served {
		t.Errorf("%s: %d requests are served, want %d", w.rule, ledger.allowed, w.served)
	}
	if got := inRules(t, node, w.rule); got != (account{allowed: ledger.allowed, denied: ledger.denied}) {
		t.Errorf("%s: stint rules has %+v, want the requests of %+v", w.rule, got, ledger)
	}
	kit.Within(t, 30*time.Second, func() error {
		got := inUsage(t, node, w.rule)
		return kit.Unless(got == ledger, "%s: stint usage has %+v, want %+v", w.rule, got, ledger)
	})
}

func inMetrics(t *testing.T, node *proc.Node, rule string) account {
	all, err := node.Metrics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	of := func(result string) int64 {
		return int64(all[fmt.Sprintf(`stint_rule_requests_total{policy="edge",result=%q,rule=%q}`, result, rule)])
	}
	return account{allowed: of("allowed"), denied: of("denied")}
}

func askForJSON(t *testing.T, node *proc.Node, into any, args ...string) {
	t.Helper()
	text := kit.Output(t, kit.Binary, append(args, "--json", "--admin", node.Admin())...)
	if err := json.Unmarshal([]byte(text), into); err != nil {
		t.Fatalf("stint %q printed %s: %v", args, text, err)
	}
}

func inRules(t *testing.T, node *proc.Node, rule string) account {
	var report struct {
		Policies []struct {
			Rules []struct {
				Rule             string
				Requests, Denied int64
			}
		}
	}
	askForJSON(t, node, &report, "rules")
	for _, r := range report.Policies[0].Rules {
		if r.Rule == rule {
			return account{allowed: r.Requests - r.Denied, denied: r.Denied}
		}
	}
	return account{}
}

func inUsage(t *testing.T, node *proc.Node, rule string) (sum account) {
	var report struct {
		Periods []struct {
			Entries []struct {
				Rule                  string
				Allowed, Denied, Hits int64
				Assumed               []struct {
					Hits int64 `json:"estimated_hits"`
				}
			}
		}
	}
	askForJSON(t, node, &report, "usage", "--since=1h")
	for _, e := range report.Periods[0].Entries {
		if e.Rule != rule {
			continue
		}
		sum.allowed, sum.denied, sum.exactHits = sum.allowed+e.Allowed, sum.denied+e.Denied, sum.exactHits+e.Hits
		for _, assumed := range e.Assumed {
			sum.exactHits, sum.assumedHits = sum.exactHits-assumed.Hits, sum.assumedHits+assumed.Hits
		}
	}
	return sum
}
