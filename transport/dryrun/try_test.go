package dryrun_test

import (
	"bytes"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/dryrun"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func tryOut(t *testing.T, p *policy.Policy, o dryrun.TryOptions) string {
	t.Helper()
	o.Now = time.UnixMicro(int64(policytest.Now))
	var b bytes.Buffer
	if err := dryrun.Try(p, o, &b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestTry(t *testing.T) {
	p := policytest.Example(t, "ipto")
	got := tryOut(t, p, dryrun.TryOptions{Method: "POST", URL: "/balance/withdraw", N: 7, Every: time.Second})
	policytest.Diff(t, got, `# request 1: the first
HTTP/1.1 200 OK
X-RateLimit-Limit: 5
X-RateLimit-Remaining: 4
X-RateLimit-Reset: 1612200501

# request 5, after 4s: the last allowed
HTTP/1.1 200 OK
X-RateLimit-Limit: 5
X-RateLimit-Remaining: 0
X-RateLimit-Reset: 1612200501

# request 6, after 5s: the first denied, by withdraw 5/1h
HTTP/1.1 429 Too Many Requests
X-RateLimit-Limit: 5
X-RateLimit-Remaining: 0
X-RateLimit-Reset: 1612200501
Retry-After: 3595
Cache-Control: no-store
Content-Type: application/json

{
  "detail": "Rate limit exceeded",
  "retry_after": 3595
}

# 7 sent, 5 allowed, 2 denied
`)
	policytest.Diff(t, tryOut(t, p, dryrun.TryOptions{Method: "POST", URL: "/balance/withdraw", N: 1}), `# request 1: the first
HTTP/1.1 200 OK
X-RateLimit-Limit: 5
X-RateLimit-Remaining: 4
X-RateLimit-Reset: 1612200501

# 1 sent, 1 allowed, 0 denied
`)
	if got := tryOut(t, policytest.Example(t, "xola"), dryrun.TryOptions{URL: "/"}); !strings.HasSuffix(got, "# 901 sent, 900 allowed, 1 denied\n") || !strings.Contains(got, "# request 900: the last allowed\n") {
		t.Errorf("until one is denied:\n%s", got)
	}
	if got := tryOut(t, policytest.Example(t, "web3market"), dryrun.TryOptions{URL: "/other"}); got != "# no rule counts this request: it is not limited\nHTTP/1.1 200 OK\n" {
		t.Errorf("Try() =\n%s\nwant a request that no rule counts", got)
	}
	if got := tryOut(t, policytest.Parse(t, "name: p\nrules: { r: { key: [ip], limits: 2/1s } }\n"), dryrun.TryOptions{URL: "/", N: 9, Every: 400 * time.Millisecond}); !strings.Contains(got, "the last allowed, after denials\n") {
		t.Errorf("Try() =\n%s\nwant a request allowed after denials", got)
	}
}

func TestTryOptions(t *testing.T) {
	p := policytest.Example(t, "web3market")
	for _, o := range []dryrun.TryOptions{{URL: "verify"}, {URL: ""}, {URL: "/verify", N: -1}, {URL: "/verify", N: dryrun.MaxTry + 1}, {URL: "/verify", Every: -1}} {
		if err := dryrun.Try(p, o, &bytes.Buffer{}); err == nil {
			t.Errorf("Try(%+v) succeeded, want an error", o)
		}
	}
	o := dryrun.TryOptions{URL: "http://api.example/verify", From: netip.MustParseAddr("127.0.0.1"), Header: http.Header{"X-Forwarded-For": {"198.51.100.7"}}}
	r, err := o.Request(p)
	if err != nil || r.Host != "api.example" || r.Method != "GET" {
		t.Fatalf("request() = %+v, %v; want GET on api.example", r, err)
	}
	policytest.WantPlan(t, p, r, "ip=198.51.100.7: verify 120/1m")
}

func TestExplain(t *testing.T) {
	p := policytest.Parse(t, `
name: p
attributes:
  user: { header: X-User-Id }
  plan: { header: X-Plan, lower: true }
key: [user, ip]
rules:
  all: { limits: [10/1m, 100/1h], overrides: [{ key: { ip: 192.0.2.1 }, limits: 20/1m, until: 2027-06-30 }] }
  items: { match: ["GET /items", "GET /items/{id}"], limits: 5/1m, shadow: true }
  free: { match: /items/, when: { plan: free }, limits: 2/1m }
  mine: { match: /items/, key: [user], limits: 2/1m }
  else: { match: /else, limits: 2/1m }
  rest: { match: otherwise, limits: 99/1m }
`)
	o := dryrun.TryOptions{URL: "/items/7", Header: http.Header{"X-Plan": {"Pro"}}, Now: time.UnixMicro(int64(policytest.Now))}
	var b bytes.Buffer
	if err := dryrun.Explain(p, o, &b); err != nil {
		t.Fatal(err)
	}
	policytest.Diff(t, b.String(), `all    yes: every request; counted by ip=192.0.2.1 (user is absent); override 20/1m, 100/1h until 2027-06-30, because ip is 192.0.2.1
items  yes: GET /items/{id}; counted by ip=192.0.2.1 (user is absent); limits 5/1m
free   no: its when condition is false: plan=pro
mine   yes: /items/; but not counted (user is absent)
else   no: /else does not match
rest   yes: no other rule counts the request, except those for all requests; counted by ip=192.0.2.1 (user is absent); limits 99/1m

key ip=192.0.2.1
  20/1m  all
  100/1h  all
  99/1m  rest
  5/1m  items, shadow mode: never denies

response to the first such request:
HTTP/1.1 200 OK
X-RateLimit-Limit: 20
X-RateLimit-Remaining: 19
X-RateLimit-Reset: 1612196961
`)
	b.Reset()
	if err := dryrun.Keys(p, o, &b); err != nil {
		t.Fatal(err)
	}
	policytest.Diff(t, b.String(), `ip=192.0.2.1
# - key: { ip: "192.0.2.1" }
# - key: { plan: "pro" }
`)
}

// What explain says about each rule is what the plan does.
func TestExplainAgreesWithPlan(t *testing.T) {
	for _, name := range []string{"ipto", "web3market", "xola", "license-api"} {
		p := policytest.Example(t, name)
		for _, uri := range []string{"/", "/verify", "/assets/7", "/auth/login", "/wallet/btc", "/license-keys/activate"} {
			for _, method := range []string{"GET", "POST", "PUT"} {
				o := dryrun.TryOptions{Method: method, URL: uri, Now: time.UnixMicro(int64(policytest.Now))}
				r, err := o.Request(p)
				if err != nil {
					t.Fatal(err)
				}
				var b bytes.Buffer
				if err := dryrun.Explain(p, o, &b); err != nil {
					t.Fatal(err)
				}
				var plan policy.Plan
				if err := p.Plan(r, policytest.Now, &plan); err != nil {
					t.Fatal(err)
				}
				rules := 0
				for _, c := range plan.Checks {
					for i, l := range c.Limits {
						if i == 0 || c.Limits[i-1].Rule != l.Rule {
							rules++
						}
					}
				}
				if got := strings.Count(b.String(), "; counted by "); got != rules {
					t.Errorf("%s %s: %d rules count, explain has\n%s", method, uri, rules, &b)
				}
			}
		}
	}
}

func TestTryDoesNotLookForADenialThatCannotCome(t *testing.T) {
	costly := &dryrun.TryAnswer{Status: 200, Header: http.Header{"X-Cost": {"500000"}}}
	for _, c := range []struct {
		rule    string
		options dryrun.TryOptions
		want    string
	}{
		{"limits: 1000000/1h", dryrun.TryOptions{}, "would reach no limit; use -n to send several\n# 1 sent, 1 allowed"},
		{"limits: 1000000/1h", dryrun.TryOptions{N: 3}, "\n# 3 sent, 3 allowed"},
		{"limits: 1/1d, overrides: [{ key: { ip: 192.0.2.1 }, limits: 1000000/1d, until: 2021-02-03 }]", dryrun.TryOptions{Every: time.Hour}, "the first denied"},
		{"limits: [1000000/1h, 4/1m]", dryrun.TryOptions{}, "\n# 5 sent, 4 allowed"},
		{"limits: 1000000/1h, cost: 250000", dryrun.TryOptions{}, "\n# 5 sent, 4 allowed"},
		{"limits: 1000000/1h, cost: { default: 1, answer: { header: X-Cost } }", dryrun.TryOptions{Answer: costly}, "\n# 3 sent, 2 allowed"},
	} {
		p := policytest.Parse(t, "name: a\nclient_ip: { trusted_proxies: [] }\nkey: [ip]\nrules: { all: { "+c.rule+" } }\n")
		c.options.URL = "/"
		if got := tryOut(t, p, c.options); !strings.Contains(got, c.want) {
			t.Errorf("with %s, Try wrote:\n%s\nwant %q", c.rule, got, c.want)
		}
	}
}
