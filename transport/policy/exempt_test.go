package policy_test

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/dryrun"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const exemptions = `
name: p
client_ip: { trusted_proxies: [] }
attributes: { token: { header: X-API-Key, secret: true }, plan: { header: X-Plan }, tier: { query: tier } }
key: [token, ip]
exempt: [GET /healthz, OPTIONS /, { ip: 203.0.113.0/24 }, { plan: internal }]
rules:
  status: { match: /status/, limits: unlimited }
  partners: { match: /partners/, when: { tier: gold }, limits: unlimited }
  login: { match: POST /login, exempt: [{ ip: 198.51.100.7 }], limits: 5/1m }
  all: { exempt: /files/, limits: 10/1m }
`

// What is exempt from the policy is counted by no rule. What is exempt from a rule is counted by
// the others.
func TestExempt(t *testing.T) {
	p := policytest.Parse(t, exemptions)
	all, key := "ip=192.0.2.1: all 10/1m", "X-API-Key: k"
	for _, c := range []struct {
		request string
		more    []string
		want    string
	}{
		{"GET /", nil, all},
		{"GET /healthz", nil, ""},
		{"HEAD /healthz", nil, ""},
		{"POST /healthz", nil, all},
		{"OPTIONS /login", nil, ""}, // every preflight
		{"GET /", []string{"from 203.0.113.9"}, ""},
		{"GET /", []string{"from 203.0.113.9", key}, ""}, // whatever the rule counts by
		{"GET /", []string{"X-Plan: internal"}, ""},
		{"GET /", []string{"X-Plan: internal", "X-Plan: free"}, all},
		{"GET /status/7", nil, ""},
		{"GET /partners/7?tier=gold", nil, ""},
		{"GET /partners/7?tier=gold&tier=red", nil, all}, // the application may read red
		{"POST /login", nil, "ip=192.0.2.1: login 5/1m, all 10/1m"},
		{"POST /login", []string{"from 198.51.100.7"}, "ip=198.51.100.7: all 10/1m"},
		{"GET /files/7", nil, ""},
		// An ambiguous path is not exempt.
		{"GET /status/..;/admin", nil, all},
		{"GET /status/%2e%2e/admin", nil, all},
		{"GET /status%2f..%2fadmin", nil, all},
		{"GET /files/..%2fadmin", nil, all},
	} {
		if got := policytest.Plan(t, p, policytest.NewRequest(t, c.request, c.more...)); got != c.want {
			t.Errorf("%s %v: planned %q, want %q", c.request, c.more, got, c.want)
		}
	}
}

// `otherwise` with `limits: unlimited` ends the list of rules, for all requests or for some.
func TestTheRestIsUnlimited(t *testing.T) {
	p := policytest.Parse(t, `
name: p
key: [ip]
rules:
  a: { match: /a, limits: 5/1m }
  office: { match: otherwise, when: { ip: 203.0.113.0/24 }, limits: unlimited }
  rest: { match: otherwise, limits: 1/1m }
`)
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /a", "from 203.0.113.9"), "ip=203.0.113.9: a 5/1m")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /b", "from 203.0.113.9"), "")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /b"), "ip=192.0.2.1: rest 1/1m")
}

// A whole address block is free, with a token and without. This is the policy of an office that is
// never limited.
func TestExemptRequestsAreNeverDenied(t *testing.T) {
	p := policytest.Parse(t, exemptions)
	s := newSession(t, p)
	for _, r := range []*request.Request{policytest.NewRequest(t, "GET /", "from 203.0.113.9"), policytest.NewRequest(t, "GET /", "from 203.0.113.9", "X-API-Key: k"), policytest.NewRequest(t, "OPTIONS /login")} {
		if a := s.send(50, r); !a.Allowed || len(a.Headers) > 0 {
			t.Errorf("%s from %v: allowed %v, headers %v; want allowed without headers", r.URI, r.Peer, a.Allowed, a.Headers)
		}
	}
	s.admits(5, policytest.NewRequest(t, "POST /login"))
}

func TestExemptIsExplained(t *testing.T) {
	p := policytest.Parse(t, exemptions)
	explain := func(method, url string, header http.Header) string {
		var b bytes.Buffer
		if err := dryrun.Explain(p, dryrun.TryOptions{Method: method, URL: url, Header: header, Now: time.UnixMicro(int64(policytest.Now))}, &b); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	sent := "\n\nresponse to the first such request:\nHTTP/1.1 200 OK\n"
	policytest.Diff(t, explain("GET", "/healthz", nil), "no rule counts this request: it is exempt by GET /healthz"+sent)
	policytest.Diff(t, explain("GET", "/", http.Header{"X-Plan": {"internal"}}), "no rule counts this request: it is exempt when plan is internal"+sent+`
stint proxy lets headers raise limits only if a trusted proxy sends them, and 192.0.2.1 is not one. Add your gateway to client_ip.trusted_proxies. Otherwise stint proxy counts the request as follows:
key ip=192.0.2.1
  10/1m  all
`)
	policytest.Diff(t, explain("GET", "/status/", nil), "no rule counts this request: it is exempt by rule status"+sent)
	if got := explain("GET", "/files/7", nil); !strings.Contains(got, "\nall       yes: every request; but exempt by /files/\n") {
		t.Errorf("Explain() = %s\nwant rule all to be exempt by /files/", got)
	}
	if got := peeked(p, "203.0.113.9"); got != "ip=203.0.113.9: login unlimited; ip=203.0.113.9: all unlimited" {
		t.Errorf("an exempt caller stands at %s", got)
	}
	policytest.Diff(t, summary.Of(p), `  rule      applies to                         counted by      limits
            GET /healthz                       not counted     exempt
            OPTIONS /
            when ip is 203.0.113.0/24
            when plan is internal
  status    /status/                           not counted     unlimited: exempt from all rules
  partners  /partners/                         not counted     unlimited: exempt from all rules
              when tier is gold
  login     POST /login                        token, else ip  5/1m
              except when ip is 198.51.100.7
  all       every request                      token, else ip  10/1m
              except /files/

  429 with Retry-After and an application/problem+json body; every response has X-RateLimit-Limit, X-RateLimit-Remaining, X-RateLimit-Reset
`)
}

func TestMessagesExempt(t *testing.T) {
	ok := top + "rules:\n" + rest
	withSeller := strings.Replace(top, "user: {", "seller: { query: seller }, user: {", 1)
	withID := strings.Replace(top, "user: {", "id: { path: id }, user: {", 1)
	runMessages(t, []messageCase{
		{"a pattern that matches nothing", ok + "exempt: [GET healthz]\n", []string{`7:14+7 exempt "GET healthz": "healthz" is parsed as a host; a path starts with / | GET /healthz`}},
		{"addresses", ok + "exempt: [10.0.0.0/8, 192.0.2.7, ip=192.0.2.7, \"2001:db8::/32\"]\n", []string{
			`7:10+10 warning: exempt: "10.0.0.0/8" is parsed as a path; write an address as a condition | { ip: 10.0.0.0/8 }`,
			`7:22+9 exempt: "192.0.2.7" is parsed as a path; write an address as a condition | { ip: 192.0.2.7 }`,
			`7:33+12 exempt: "ip=192.0.2.7" is parsed as a path; write an address as a condition | { ip: 192.0.2.7 }`,
			`7:48+13 exempt: "2001:db8::/32" is parsed as a path; write an address as a condition | { ip: "2001:db8::/32" }`,
		}},
		{"no entry", ok + "exempt: []\n", []string{`7:9+1 exempt: the list is empty | exempt: [GET /healthz]`}},
		{"no condition", ok + "exempt: [{}]\n", []string{`7:10+1 exempt: the condition is empty | { ip: 203.0.113.0/24 }`}},
		{"by a value of the path", withID + "rules:\n" + rest + "  x: { match: \"/a/{id}\", limits: 5/1m, exempt: { id: 7 } }\n",
			[]string{`7:48+1 exempt: id comes from the path: exempt the path itself | exempt: [GET /items/7]`}},
		{"everybody can have it", withSeller + "exempt: [{ seller: vip }, { token: ~ }, { seller: vip, ip: 192.0.2.1 }]\nrules:\n" + rest,
			[]string{
				`5:10+1 warning: any caller can bypass limits by sending a request where seller is vip | also require ip, or an attribute that your gateway sets`,
				`5:27+1 warning: any caller can bypass limits by sending a request where token is absent | also require ip, or an attribute that your gateway sets`}},
		{"everything", ok + "exempt: /\n", []string{`5:1+5 warning: exempt "/" matches every request: this policy limits nothing`}},
		{"every request is unlimited", ok + "  x: { limits: unlimited }\n",
			[]string{`7:3+1 warning: rule "x" exempts every request: this policy limits nothing | use match: otherwise to exempt only requests that no other rule matches`}},
		{"the rest is unlimited", ok + "  x: { match: otherwise, limits: unlimited }\n", nil},
		{"unlimited with more", ok + "  x: { match: /a, limits: unlimited, shadow: true }\n",
			[]string{`7:38+6 shadow has no effect: a rule with limits: unlimited counts nothing`}},
		{"unlimited and another", ok + "  x: { match: /a, limits: [unlimited, 5/1m] }\n",
			[]string{`7:28+9 limit "unlimited": missing "/" between count and window | COUNT/WINDOW [algorithm] [burst=N], such as 100/1m`}},
	})
}
