package laws

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/server"
)

// This file has what the laws about operators' changes share: the generated policy of a shop, and a node that enforces it.

// A rate is a limit of the shop. Each window occurs once in a rule.
type rate struct {
	Count             int
	Window, Algorithm string
}

func (r rate) String() string {
	return strings.TrimSpace(fmt.Sprintf("%d/%s %s", r.Count, r.Window, r.Algorithm))
}

// by returns the rate of an override that adds to the count.
func (r rate) by(more int) rate { return rate{Count: r.Count + more, Window: r.Window} }

type shopRule struct {
	Name, Fields string
	Rates        []rate
	// Overrides are those in the file, for the customer acme.
	Overrides []rate
}

type shopPolicy struct {
	TimeZone string
	Rules    []shopRule
}

func (p shopPolicy) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, `name: shop
client_ip: { trusted_proxies: [] }
time_zone: %s
attributes: { customer: { application: true }, plan: { application: true }, network: { ip: 24/48 } }
key: [customer]
rules:
`, p.TimeZone)
	list := func(rates []rate) string {
		var texts []string
		for _, r := range rates {
			if r.Window == "month" { // a file must name its only algorithm
				r.Algorithm = "fixed_window"
			}
			texts = append(texts, r.String())
		}
		return "[" + strings.Join(texts, ", ") + "]"
	}
	for _, r := range p.Rules {
		fields := slices.DeleteFunc([]string{r.Fields}, func(text string) bool { return text == "" })
		if r.Rates != nil {
			fields = append(fields, "limits: "+list(r.Rates))
		}
		if r.Overrides != nil {
			fields = append(fields, "overrides: [{ key: { customer: acme }, limits: "+list(r.Overrides)+" }]")
		}
		fmt.Fprintf(&text, "  %s: { %s }\n", r.Name, strings.Join(fields, ", "))
	}
	return text.String()
}

func (p shopPolicy) with(rules ...shopRule) shopPolicy {
	p.Rules = slices.Concat(p.Rules, rules)
	return p
}

// main is the rule that counts most of a customer's requests. It is the first.
func (p shopPolicy) main() shopRule { return p.Rules[0] }

func (p shopPolicy) has(name string) bool {
	return slices.ContainsFunc(p.Rules, func(r shopRule) bool { return r.Name == name })
}

// The routes of the shop. The main rule counts the first, whatever the policy is.
const (
	itemsRoute  = "/v1/items"
	loginRoute  = "/v1/login"
	legacyRoute = "/v1/legacy"
)

const (
	customerKey     = "customer=acme"
	customerAddress = "203.0.113.9"
	customerNetwork = "203.0.113.0/24"
)

type shopGenerator struct{ *rand.Rand }

func pick[T any](g shopGenerator, list ...T) T { return list[g.IntN(len(list))] }

func (g shopGenerator) rate(window string, least int) rate {
	r := rate{Count: least + g.IntN(5), Window: window, Algorithm: "fixed_window"}
	if window != "month" {
		r.Algorithm = pick(g, "", "fixed_window", "first_hit_window", "token_bucket")
	}
	if window == "1d" && r.Algorithm == "fixed_window" && g.IntN(2) == 0 {
		r.Algorithm += " time_zone=Asia/Tokyo"
	}
	return r
}

// policy has a main rule, and may have a quota, a login, a blocked route and a limit for addresses.
func (g shopGenerator) policy() shopPolicy {
	main := shopRule{Name: "api", Rates: []rate{g.rate("1h", 6)}}
	quota := g.rate(pick(g, "1d", "month"), 6)
	var others []shopRule
	switch g.IntN(4) {
	case 0:
		main.Rates = append(main.Rates, quota)
	case 1:
		others = append(others, shopRule{Name: "quota", Rates: []rate{quota}})
	case 2:
		main.Fields = "match: /v1/"
	}
	for _, rule := range []shopRule{
		{Name: "login", Fields: "match: " + loginRoute + pick(g, "", ", key: [ip]"), Rates: []rate{{Count: 3, Window: "1h"}}},
		{Name: "legacy", Fields: "match: " + legacyRoute + ", key: [ip], limits: blocked"},
		{Name: "address", Fields: "key: [ip]", Rates: []rate{g.rate("1h", 60)}},
	} {
		if g.IntN(2) == 0 {
			others = append(others, rule)
		}
	}
	return shopPolicy{TimeZone: pick(g, "UTC", "Europe/Berlin")}.with(main).with(others...)
}

func forEachShop(t *testing.T, law func(t *testing.T, g shopGenerator)) {
	for seed := range uint64(*seeds) / 2 { // each starts a node or two
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { law(t, shopGenerator{rand.New(rand.NewPCG(seed, 1))}) })
	}
}

// A shop is a node that enforces a shopPolicy.
type shop struct {
	*node
	policy shopPolicy
	plan   string // of the customer
}

// runShop starts a node of its own, always at the same simulated time.
func runShop(t *testing.T, policy shopPolicy, day func(s *shop)) {
	synctest.Test(t, func(t *testing.T) {
		s := &shop{node: newNode(t)}
		s.config.Policies = []string{filepath.Join(t.TempDir(), "shop.yaml")}
		s.restart(policy)
		defer time.Sleep(2 * time.Minute) // for idle connections and memberlist's last probes
		defer s.stop()
		day(s)
	})
}

func (s *shop) restart(policy shopPolicy) {
	s.stop()
	s.policy = policy
	s.Logf("start with\n%s", policy)
	err := os.WriteFile(s.config.Policies[0], []byte(policy.String()), 0o600)
	if err == nil {
		s.Server, err = server.Start(s.config)
	}
	if err == nil {
		err = s.WaitReady(s.Context())
	}
	if err != nil {
		s.Fatal(err)
	}
}

func (s *shop) push(policy shopPolicy) (result adminapi.Pushed) {
	s.policy = policy
	s.Logf("push\n%s", policy)
	push := adminapi.Push{Files: []adminapi.PolicyFile{{Name: "shop.yaml", Text: policy.String()}}}
	if !s.admin("PUT /v1/policies", push, &result) {
		s.Fatal("the push is refused")
	}
	settle()
	return result
}

// settle waits until cached denials have ended.
func settle() { time.Sleep(1100 * time.Millisecond) }

// try sends a command, and reports whether it is accepted.
func (s *shop) try(line string, request adminapi.ChangeRequest) (result adminapi.ChangeResult, isAccepted bool) {
	var response struct{ Effect adminapi.Effect }
	isAccepted = s.admin(line, request, &response)
	s.Logf("%s %+v is accepted: %v %q", line, request, isAccepted, response.Effect.Notes)
	settle()
	return adminapi.ChangeResult{Effect: response.Effect}, isAccepted
}

func (s *shop) order(line string, request adminapi.ChangeRequest) {
	if _, isAccepted := s.try(line, request); !isAccepted {
		s.Fatal("the command is refused")
	}
}

// override sets a rate of the customer. It is permanent if lasts is 0.
func (s *shop) override(rule string, r rate, lasts time.Duration) {
	s.order("PUT /v1/overrides", adminapi.ChangeRequest{Key: customerKey, Rule: rule, Limits: []string{r.String()}, ForMS: lasts.Milliseconds()})
}

// send makes requests of the customer, and returns how many pass.
func (s *shop) send(route string, requests int) (passed int) {
	attributes := map[string]string{"method": "GET", "path": route, "ip": customerAddress, "customer": "acme"}
	if s.plan != "" {
		attributes["plan"] = s.plan
	}
	checks := slices.Repeat([]any{map[string]any{"attributes": attributes}}, requests)
	var response struct{ Decisions []struct{ Allowed bool } }
	if requests > 0 && !s.call(server.DefaultPort, "POST /v1/check", map[string]any{"checks": checks}, &response) {
		s.Fatal("the checks are rejected")
	}
	for _, d := range response.Decisions {
		if d.Allowed {
			passed++
		}
	}
	s.Logf("%d of %d requests for %s pass", passed, requests, route)
	return passed
}

// burst is more than any limit of a customer.
const burst = 40

// An allowance is what a caller has under one limit. Its key is that of limitName.
type allowance struct{ Limit, Spent int }

func limitName(rule, window string) string { return rule + " " + window }

// allowances returns the limits of the customer, of its address and of its network.
func (s *shop) allowances() map[string]allowance {
	parse := func(rule, text string) (name string, count int) {
		var window string
		_, _ = fmt.Sscanf(text, "%d/%s", &count, &window) // blocked and unlimited have neither
		return limitName(rule, window), count
	}
	all := map[string]allowance{}
	for _, key := range []string{customerKey, "ip=" + customerAddress, "network=" + customerNetwork} {
		for _, rule := range s.policy.Rules {
			if view := s.Policies()[0].ViewOf(rule.Name, key, 0); view != nil {
				for _, l := range view.Check.Limits {
					name, count := parse(rule.Name, l.Text)
					all[name] = allowance{Limit: count}
				}
			}
		}
	}
	for _, key := range []string{customerKey, "ip=" + customerAddress} {
		var response struct {
			Limits []struct {
				Rule, Limit string
				Spent       int
			}
		}
		s.admin("GET /v1/explain?key="+key, nil, &response) // no rule may count by the address
		for _, l := range response.Limits {
			name, count := parse(l.Rule, l.Limit)
			all[name] = allowance{count, l.Spent}
		}
	}
	return all
}

// health returns the node's warnings.
func (s *shop) health() string {
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return s.config.Network.Dial(ctx, to) }
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	response, err := client.Get(fmt.Sprintf("http://%s:%d/readyz?verbose", address, server.DefaultPort+server.AdminOffset))
	if err != nil {
		s.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // a part fails the test too
	return string(text)
}
