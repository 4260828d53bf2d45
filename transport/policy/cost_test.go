package policy_test

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/dryrun"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// hitsOf returns what a plan spends per check, as `rule limit × hits`.
func hitsOf(t *testing.T, p *Policy, r *request.Request) string {
	t.Helper()
	var plan Plan
	if err := p.Plan(r, policytest.Now, &plan); err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, c := range plan.Checks {
		for _, l := range c.Limits {
			all = append(all, fmt.Sprintf("%s %s × %d", l.Rule, l.Text, c.Hits))
		}
	}
	return strings.Join(all, ", ")
}

// refused stands for the cost of a request that the rule r refuses, and refusal for the result of hitsOf.
const refused, refusal = -1, "r unreadable cost × 2"

// A caller cannot lower its cost by a value that only the application understands.
func TestCostIsReadStrictly(t *testing.T) {
	source := func(cost string) *Policy {
		return policytest.Parse(t, "name: p\nkey: [ip]\nrules: { r: { cost: { "+cost+" }, limits: [5000/1m, 90000/1d] } }\n")
	}
	json := source("json: max_tokens, default: 1000")
	bounded := source("json: max_tokens, default: 1000, max: 4096")
	nested := source("json: generationConfig.maxOutputTokens, default: 1000")
	header := source("header: X-Cost")
	for _, c := range []struct {
		p    *Policy
		sent string
		want int
	}{
		{header, "X-Cost: 7", 7}, {header, "X-Cost:  7 ", 7}, {header, "X-Cost: 2.1", 3}, {header, "X-Cost: 1e3", 1000}, {header, "X-Cost: 0.001", 1},
		{header, "X-Other: 7", 1}, {header, "X-Cost: ", 1}, {header, "X-Cost: 0", 1},
		{header, "X-Cost: 99999999999999999999999", transport.MaxHits}, {header, "X-Cost: 1e999", transport.MaxHits}, {header, "X-Cost: 99999999999.5", transport.MaxHits},
		{header, "X-Cost: -7", refused}, {header, "X-Cost: 1,000", refused}, {header, "X-Cost: 1_000", refused}, {header, "X-Cost: 0x10", refused}, {header, "X-Cost: Inf", refused},
		{header, "X-Cost: NaN", refused}, {header, "X-Cost: seven", refused}, {header, "X-Cost: -0.5", refused}, {header, "X-Cost: ٧", refused},

		{json, `body {"max_tokens":812}`, 812}, {json, `body {"max_tokens":"812"}`, 812}, {json, `body {"max_tokens":812.0}`, 812}, {json, `body {"max_tokens":811.2}`, 812},
		{json, `body {"max_tokens":6000}`, 6000}, // over the limit, so never allowed
		{json, `body {}`, 1000}, {json, `body {"max_tokens":null}`, 1000}, {json, `body {"max_tokens":0}`, 1000}, {json, `body {"max_tokens":""}`, 1000}, {json, "X-A: b", 1000},
		{json, `body {"max_tokens":-1}`, refused}, {json, `body {"max_tokens":[9]}`, refused}, {json, `body {"max_tokens":1,"max_tokens":9}`, refused},
		{json, `body {"max_tokens":1`, refused}, {json, `body {"max_tokens":1,"x":"` + strings.Repeat("x", request.MaxBody) + `"}`, refused},

		{nested, `body {"generationConfig":{"maxOutputTokens":812}}`, 812}, {nested, `body {"generationConfig":{}}`, 1000}, {nested, `body {"maxOutputTokens":812}`, 1000},
		{nested, `body {"generationConfig":{"maxoutputtokens":1}}`, 1000}, {nested, `body {"generationConfig":{"maxOutputTokens":1},"generationConfig":{}}`, refused},

		{bounded, `body {"max_tokens":812}`, 812}, {bounded, `body {"max_tokens":6000}`, 4096}, {bounded, `body {"max_tokens":-1}`, 4096}, {bounded, `body {}`, 1000},
	} {
		want := fmt.Sprintf("r 5000/1m × %d, r 90000/1d × %d", c.want, c.want)
		if c.want == refused {
			want = refusal
		}
		if got := hitsOf(t, c.p, policytest.NewRequest(t, "GET /", c.sent)); got != want {
			t.Errorf("%.60q: %s, want %s", c.sent, got, want)
		}
	}
	if got := hitsOf(t, header, policytest.NewRequest(t, "GET /", "X-Cost: 1", "X-Cost: 9")); got != refusal {
		t.Errorf("two different costs give %s, want %s", got, refusal)
	}
}

const tokens = `
name: p
key: [ip]
rules:
  requests: { limits: 60/1m }
  tokens: { cost: { json: max_tokens, default: 1000 }, limits: 100000/1m }
  searches: { match: /search, cost: 5, limits: 100/1m }
  all-day: { limits: 5000/1d }
  hourly: { match: /search, cost: 5, limits: 300/1h }
`

// Rules with one key may have different costs. Each limit is charged its own, all or nothing.
func TestEachLimitHasItsOwnCost(t *testing.T) {
	p := policytest.Parse(t, tokens)
	for _, c := range []struct{ request, body, want string }{
		{"GET /", "", "requests 60/1m × 1, all-day 5000/1d × 1, tokens 100000/1m × 1000"},
		{"GET /", `{"max_tokens":1}`, "requests 60/1m × 1, tokens 100000/1m × 1, all-day 5000/1d × 1"},
		{"GET /", `{"max_tokens":30000}`, "requests 60/1m × 1, all-day 5000/1d × 1, tokens 100000/1m × 30000"},
		{"GET /search", "", "requests 60/1m × 1, all-day 5000/1d × 1, tokens 100000/1m × 1000, searches 100/1m × 5, hourly 300/1h × 5"},
		{"GET /search", `{"max_tokens":5}`, "requests 60/1m × 1, all-day 5000/1d × 1, tokens 100000/1m × 5, searches 100/1m × 5, hourly 300/1h × 5"},
	} {
		if got := hitsOf(t, p, policytest.NewRequest(t, c.request, "body "+c.body)); got != c.want {
			t.Errorf("%s %s: %s, want %s", c.request, c.body, got, c.want)
		}
	}
	s := newSession(t, p)
	big := policytest.NewRequest(t, "GET /", `body {"max_tokens":30000}`)
	if a := s.admits(3, big); a.Rule != "tokens" || headerOf(a, "Retry-After") != "60" {
		t.Errorf("denied by %s for %s s, want tokens for 60 s", a.Rule, headerOf(a, "Retry-After"))
	}
	for range 30 {
		s.send(1, big) // denied: it must not use up the 60 requests
	}
	if a := s.admits(57, policytest.NewRequest(t, "GET /", `body {"max_tokens":10}`)); a.Rule != "requests" {
		t.Errorf("denied by %s, want requests", a.Rule)
	}
}

// Some applications take Rows for rows, and others ignore it. So it cannot make a request cheaper
// than one that says nothing.
func TestCostUnderAnotherName(t *testing.T) {
	for _, c := range []struct {
		kind, uri, body string
		want            int
	}{
		{"query", "/?rows=7", "", 7}, {"query", "/?Rows=7", "", 100}, {"query", "/?Rows=700", "", 700}, {"query", "/?rows=7&Rows=700", "", refused},
		{"json", "/", `{"rows":7}`, 7}, {"json", "/", `{"Rows":7}`, 100}, {"json", "/", `{"Rows":700}`, 700},
		{"form", "/", "rows=7", 7}, {"form", "/", "rows[]=7", 100}, {"form", "/", "+rows=700", 700},
	} {
		p := policytest.Parse(t, "name: p\nkey: [ip]\nrules: { r: { cost: { "+c.kind+": rows, default: 100 }, limits: 5000/1m } }\n")
		want := fmt.Sprintf("r 5000/1m × %d", c.want)
		if c.want == refused {
			want = refusal
		}
		if got := hitsOf(t, p, policytest.NewRequest(t, "POST "+c.uri, "body "+c.body)); got != want {
			t.Errorf("%s %s %s: %s, want %s", c.kind, c.uri, c.body, got, want)
		}
	}
}

// Requests with different costs may share one counter.
func TestCostsByPattern(t *testing.T) {
	p := policytest.Parse(t, `
name: p
key: [ip]
rules: { points: { cost: { GET /search: 5, "POST,DELETE /": 2, POST /exports/: 20 }, limits: 100/1m } }
`)
	for request, want := range map[string]int{
		"GET /": 1, "GET /search": 5, "GET /search?q=1": 5, "POST /search": 2, "POST /exports/7": 20, "DELETE /exports/7": 2,
		"POST /exports%2f7": 20, "POST /x/..%2fexports/7": 20, // the highest of all readings
	} {
		if got := hitsOf(t, p, policytest.NewRequest(t, request)); got != fmt.Sprintf("points 100/1m × %d", want) {
			t.Errorf("%s: %s, want %d", request, got, want)
		}
	}
	cheap := policytest.Parse(t, "name: p\nkey: [ip]\nrules: { r: { cost: { GET /static/: 1, default: 20 }, limits: 100/1m } }\n")
	for _, request := range []string{"GET /exports/..%2fstatic/7", "GET /exports/..;/static/7", "GET /static/../exports"} {
		if got := hitsOf(t, cheap, policytest.NewRequest(t, request)); got != "r 100/1m × 20" {
			t.Errorf("%s: %s, but some routers do not read it as a cheap path", request, got)
		}
	}
	s := newSession(t, p)
	s.send(3, policytest.NewRequest(t, "POST /exports/"))
	s.send(30, policytest.NewRequest(t, "GET /"))
	s.admits(2, policytest.NewRequest(t, "GET /search"))
	if got := summary.Of(p); !strings.Contains(got, "100/1m; costs 5 for GET /search, 2 for POST,DELETE /, 20 for POST /exports/, else 1\n") {
		t.Errorf("Summary() = %s\nwant the cost of each pattern", got)
	}
}

// An integration may multiply a plan's cost.
func TestTimes(t *testing.T) {
	p := policytest.Parse(t, tokens)
	for _, c := range []struct{ times, one, thousand int64 }{{1, 1, 1000}, {0, 0, 0}, {3, 3, 3000}, {-2, -2, -2000}, {transport.MaxHits, transport.MaxHits, transport.MaxHits}, {-transport.MaxHits, -transport.MaxHits, -transport.MaxHits}} {
		var plan Plan
		if err := p.Plan(policytest.NewRequest(t, "GET /"), policytest.Now, &plan); err != nil {
			t.Fatal(err)
		}
		plan.Times(c.times)
		if plan.Checks[0].Hits != c.one || plan.Checks[1].Hits != c.thousand {
			t.Errorf("Times(%d) gives %d and %d hits, want %d and %d", c.times, plan.Checks[0].Hits, plan.Checks[1].Hits, c.one, c.thousand)
		}
	}
}

// A request with very many limits of different costs has no more checks than one with equal costs
// has limits.
func TestCostsAreBounded(t *testing.T) {
	var b strings.Builder
	b.WriteString("name: p\nkey: [ip]\nrules:\n")
	for i := range 2 * bucket.MaxCheckLimits {
		fmt.Fprintf(&b, "  r%d: { match: /x, cost: %d, limits: 1000/1m }\n", i, i+1)
	}
	var plan Plan
	if err := policytest.Parse(t, b.String()).Plan(policytest.NewRequest(t, "GET /x"), policytest.Now, &plan); err != ErrLimits || len(plan.Checks) != bucket.MaxCheckLimits {
		t.Errorf("Plan() = %v with %d checks, want ErrLimits and the maximum number", err, len(plan.Checks))
	}
}

func TestPlanWithCostsAllocatesNothing(t *testing.T) {
	p := policytest.Parse(t, strings.Replace(tokens, "json: max_tokens", "header: X-Cost", 1)+"exempt: [GET /healthz, { ip: 203.0.113.0/24 }]\n")
	lines := map[string][]string{"X-Cost": {"812.5"}}
	r := &request.Request{Method: "GET", URI: "/search", Peer: netip.MustParseAddr("10.0.0.1"), Header: func(n string) []string { return lines[n] }}
	var plan Plan
	n := testing.AllocsPerRun(200, func() {
		if err := p.Plan(r, policytest.Now, &plan); err != nil || len(plan.Checks) != 3 {
			t.Fatalf("Plan() = %v with %d checks, want 3 checks", err, len(plan.Checks))
		}
	})
	if n > 0 {
		t.Errorf("%v allocations, want 0", n)
	}
}

func TestCostsAreExplained(t *testing.T) {
	p := policytest.Parse(t, tokens)
	var b strings.Builder
	if err := dryrun.Explain(p, dryrun.TryOptions{URL: "/search", Body: []byte(`{"max_tokens":812}`), Header: http.Header{}, Now: time.UnixMicro(int64(policytest.Now))}, &b); err != nil {
		t.Fatal(err)
	}
	policytest.Diff(t, b.String(), `requests  yes: every request; counted by ip=192.0.2.1; limits 60/1m
tokens    yes: every request; counted by ip=192.0.2.1; limits 100000/1m; costs 812 from json max_tokens
searches  yes: /search; counted by ip=192.0.2.1; limits 100/1m; costs 5
all-day   yes: every request; counted by ip=192.0.2.1; limits 5000/1d
hourly    yes: /search; counted by ip=192.0.2.1; limits 300/1h; costs 5

key ip=192.0.2.1
  60/1m  requests
  5000/1d  all-day
key ip=192.0.2.1, 812 hits
  100000/1m  tokens
key ip=192.0.2.1, 5 hits
  100/1m  searches
  300/1h  hourly

response to the first such request:
HTTP/1.1 200 OK
X-RateLimit-Limit: 60
X-RateLimit-Remaining: 59
X-RateLimit-Reset: 1612196961
`)
	policytest.Diff(t, summary.Of(p), `  rule      applies to      counted by  limits
  requests  every request   ip          60/1m
  tokens    every request   ip          100000/1m; costs the value of json max_tokens, else 1000
  searches  /search         ip          100/1m; costs 5
  all-day   every request   ip          5000/1d
  hourly    /search         ip          300/1h; costs 5

  429 with Retry-After and an application/problem+json body; every response has X-RateLimit-Limit, X-RateLimit-Remaining, X-RateLimit-Reset
`)
}

func TestMessagesCost(t *testing.T) {
	one := func(cost string) string {
		return top + "rules:\n" + rest + "  x: { limits: 50/1m, cost: " + cost + " }\n"
	}
	number := "must be an integer from 1 to 4294967295"
	runMessages(t, []messageCase{
		{"nothing", one("0"), []string{`7:29+1 cost "0": ` + number + ` | use exempt for requests that cost nothing`}},
		{"less than nothing", one("-5"), []string{`7:29+2 cost "-5": ` + number}},
		{"a fraction", one("1.5"), []string{`7:29+3 cost "1.5": ` + number}},
		{"more than the limit", one("51"), []string{`7:29+2 warning: 50/1m denies every request, because a request costs 51`}},
		{"requests beside tokens", top + "rules:\n" + rest + "  x: { limits: [2/1m requests, 900/1m], cost: 300 }\n", nil},
		{"no source", one("{ default: 5 }"), []string{`7:23+4 cost is missing a source | cost: { header: X-Cost }`}},
		{"two sources", one("{ header: X-Cost, query: cost }"), []string{`7:47+5 header and query are mutually exclusive: a cost has one source`}},
		{"default over max", one("{ header: X-Cost, default: 9, max: 8 }"), []string{`7:56+1 default 9 is greater than max 8`}},
		{"patterns and a source", one("{ GET /a: 5, json: n }"),
			[]string{`7:42+4 cost: "json" cannot be combined with patterns: a cost depends on either the path or another part of the request`}},
		{"a cookie", one("{ cookie: cost }"), []string{`7:31+6 unknown field "cookie" | known: header, query, json, form, expr, default, max, answer`}},
		{"from the body", one("{ json: n, max: 9 }"), nil},
		{"from the body without max", one("{ json: n }"), nil},
	})
}
