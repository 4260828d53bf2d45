//go:build !race

package policy_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"
	"time"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// With the race detector, sync.Pool drops values at random.
func TestPlanAllocatesNothing(t *testing.T) {
	lines := map[string][]string{"X-User-Id": {"42"}, "Authorization": {"Bearer abc"}, "X-Forwarded-For": {"198.51.100.1, 10.0.0.9"}}
	header := func(n string) []string { return lines[n] }
	for name, uri := range map[string]string{"web3market": "/verify?license_key=k&domain=d", "xola": "/api/x?a=b&seller=7", "ipto": "/assets", "license-api": "/"} {
		p := policytest.Example(t, name)
		p.SetHashKey([]byte("a key"))
		r := &request.Request{Method: "GET", URI: uri, Peer: netip.MustParseAddr("10.0.0.1"), Header: header}
		var plan Plan
		n := testing.AllocsPerRun(200, func() {
			if err := p.Plan(r, policytest.Now, &plan); err != nil || len(plan.Checks) == 0 {
				t.Fatalf("Plan() = %v with %d checks, want checks and no error", err, len(plan.Checks))
			}
		})
		if n > 0 {
			t.Errorf("%s: %v allocations, want 0", name, n)
		}
	}
}

// A rewoundBody is a Stream that does not allocate.
type rewoundBody struct{ strings.Reader }

func (b *rewoundBody) Open() io.Reader {
	b.Reset("name=ann&_method=delete")
	return b
}

func TestSpellingsDoNotAllocate(t *testing.T) {
	p := policytest.Parse(t, byAddress+formRules)
	for _, line := range []string{"DELETE /index.php/Items/7", "POST /items/7?_method=delete", "POST /items/7"} {
		r, plan := policytest.NewRequest(t, line, urlencoded), new(Plan)
		r.Stream = new(rewoundBody)
		n := testing.AllocsPerRun(100, func() { _ = p.Plan(r, policytest.Now, plan) })
		if got := policytest.PlanText(plan); n > 0 || !strings.Contains(got, "erase") {
			t.Errorf("%s: %v allocations for the plan %q, want 0 and the rule erase", line, n, got)
		}
	}
}

func TestANamedRouteDoesNotAllocate(t *testing.T) {
	p, r, plan := policytest.Parse(t, byAddress+namedRoutes), policytest.NewRequest(t, "POST /users?a=1"), new(Plan)
	n := testing.AllocsPerRun(100, func() { _ = p.Plan(r, policytest.Now, plan) })
	if got := policytest.PlanText(plan); n > 0 || strings.Contains(got, "detail") {
		t.Errorf("%v allocations for the plan %q, want 0 and only the rule list", n, got)
	}
}

// The slower ways to find a row must not allocate either.
func TestTableLookupsDoNotAllocate(t *testing.T) {
	for name, c := range map[string]struct{ policy, table string }{
		"longest prefix": {strings.Replace(policytest.WithTable, "by: api_key", "by: ip", 1), "ip,plan\n192.0.2.128/25,free\n192.0.0.0/16,pro\n"},
		"plain hash":     {policytest.WithTable, fmt.Sprintf("api_key,plan\n%x,pro\n", sha256.Sum256([]byte("k1")))},
	} {
		p, _ := policytest.LoadTable(c.policy, c.table)
		p.SetHashKey([]byte("a hash key"))
		policytest.WantLimit(t, p, "X-Api-Key: k1", "5/1m")
		r, plan := policytest.NewRequest(t, "GET /", "X-Api-Key: k1"), new(Plan)
		if n := testing.AllocsPerRun(100, func() { _ = p.Plan(r, policytest.Now, plan) }); n > 0 {
			t.Errorf("%s: Plan allocates %v times, want 0", name, n)
		}
	}
}

// Each request is in the sample, and is evidence for several findings.
func TestWatchingAllocatesNothing(t *testing.T) {
	w := policytest.WatchRules(t, `attributes: { api_key: { header: Api-Key, secret: true }, plan: { header: X-Plan } }
client_ip: { trusted_proxies: [private] }
rules:
  all: { key: [api_key, ip], outcomes: 401, limits: 9/1m }
  paid: { when: { plan: por }, key: [ip], limits: 9/1m }
  login: { match: POST /login, key: [ip], limits: 9/1m }`)
	lines := map[string][]string{"X-Plan": {"pro"}, "X-Api-Key": {"k"}, "User-Agent": {"curl"}, "Cookie": {"a=b"}}
	r := &request.Request{Method: "POST", URI: "/api/login", Peer: netip.MustParseAddr("10.0.0.1"), Header: func(n string) []string { return lines[n] }}
	request.SetHeaderNames(r, request.HeaderMap(lines))
	plan := Plan{Job: 1}
	n := testing.AllocsPerRun(100, func() {
		w.Now = w.Now.Add(time.Second)
		_ = w.Plan(r, w.Now, &plan)
		plan.Count(400)
	})
	if found := len(w.Report().Findings); n > 0 || found != 4 {
		t.Errorf("%v allocations and %d findings, want 0 and 4", n, found)
	}
}

// BenchmarkWatch compares a plan with and without its counts, at 2,000 and at 50,000 requests a second.
func BenchmarkWatch(b *testing.B) {
	lines := map[string][]string{"Authorization": {"Bearer abc"}, "X-Forwarded-For": {"198.51.100.1"}, "Accept": {"*/*"}, "User-Agent": {"curl"}}
	r := &request.Request{Method: "GET", URI: "/assets/7", Peer: netip.MustParseAddr("10.0.0.1"), Header: func(n string) []string { return lines[n] }}
	request.SetHeaderNames(r, request.HeaderMap(lines))
	for _, perSecond := range []time.Duration{0, 2000, 50_000} {
		b.Run(fmt.Sprint("watched@", int(perSecond)), func(b *testing.B) {
			p, plan, now := policytest.Example(b, "ipto"), new(Plan), policytest.Now
			if perSecond > 0 {
				p.Watch(policytest.Day)
			}
			for b.Loop() {
				now = now.Add(time.Second / max(perSecond, 1))
				_ = p.Plan(r, now, plan)
				plan.Count(0)
			}
		})
	}
}
