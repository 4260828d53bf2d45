package policy_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/transport/lifetime"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func TestAnUntrustedHeaderChoosesNoKey(t *testing.T) {
	const gateway, stranger = "from 10.0.0.1", "from 10.9.0.2"
	for _, c := range []struct{ rule, peer, want string }{
		{"key: [user, ip]", gateway, "user=42"},
		{"key: [user, ip]", stranger, "ip=10.9.0.2"},
		{"key: [user]", gateway, "user=42"},
		{"key: [user]", stranger, "ip=10.9.0.2"}, // a gateway that nobody has listed still has a limit
		{"key: [user, project]", stranger, "project=shop"},
		{"key: [org]", stranger, "org=none"},
		{"key: everyone", stranger, "everyone"},
		{"key: everyone, when: { user: 42 }", gateway, "everyone"},
		{"key: everyone, when: { user: 42 }", stranger, "ip=10.9.0.2"},
		{"key: everyone, when: { user: { not: 7 } }", stranger, "everyone"},
		{"key: [project], when: { user: 42 }", stranger, "ip=10.9.0.2"},
		{"key: [network], when: { user: 42 }", stranger, "network=10.9.0.0/24"},
	} {
		p := policytest.Parse(t, `name: a
client_ip: { trusted_proxies: [10.0.0.1] }
attributes:
  user: { header: X-User-Id }
  org: { expr: 'request.headers["x-org"].orValue("none")' }
  project: { query: project }
  network: { ip: 24/48 }
rules: { all: { limits: 5/1h, `+c.rule+" } }\n")
		r := policytest.NewRequest(t, "GET /?project=shop", "X-User-Id: 42", "X-Org: acme", c.peer)
		r.Edge = true
		if got, want := policytest.Plan(t, p, r), c.want+": all 5/1h"; got != want {
			t.Errorf("under { %s }, a request %s is planned as %q, want %q", c.rule, c.peer, got, want)
		}
	}
}

func TestAnUntrustedHeaderFromAnUnknownAddressStillCounts(t *testing.T) {
	p := policytest.Parse(t, "name: a\nclient_ip: { trusted_proxies: [10.0.0.1] }\nattributes: { user: { header: X-User-Id } }\n"+
		"rules: { all: { key: [user], limits: 5/1h } }\n")
	r := policytest.NewRequest(t, "GET /", "X-User-Id: 42")
	r.Edge, r.Peer = true, netip.Addr{}
	policytest.WantPlan(t, p, r, "ip=?: all 5/1h")
}

func TestABillMarksAnAddressThatStandsInForAnUntrustedCaller(t *testing.T) {
	for _, c := range []struct {
		key  string
		more []string
		want lifetime.Cause
	}{
		{"[user, ip]", []string{"X-User-Id: 42", "from 10.9.0.2"}, lifetime.CallerUntrusted},
		{"[user]", []string{"X-User-Id: 42", "from 10.9.0.2"}, lifetime.CallerUntrusted},
		{"[user, project]", []string{"X-User-Id: 42", "from 10.9.0.2"}, ""},
		{"[user, ip]", []string{"X-User-Id: 42", "from 10.0.0.1"}, ""},
		{"[user, ip]", []string{"from 10.9.0.2"}, ""},
	} {
		p := policytest.Parse(t, "name: a\nclient_ip: { trusted_proxies: [10.0.0.1] }\n"+
			"attributes: { user: { header: X-User-Id }, project: { query: project } }\nrules: { all: { limits: 5/1h, key: "+c.key+" } }\n")
		r := policytest.NewRequest(t, "GET /?project=shop", c.more...)
		r.Edge = true
		var plan Plan
		if err := p.Plan(r, policytest.Now, &plan); err != nil {
			t.Fatal(err)
		}
		if got := plan.Assumptions().Of(0).Cause; got != c.want {
			t.Errorf("under the key %s, a request with %q has the cause %q, want %q", c.key, c.more, got, c.want)
		}
	}
}

func TestTheBelievedPartsOfAKeyCountOnlyForAnAccount(t *testing.T) {
	for rule, want := range map[string][]string{
		"key: [tenant+email]":                  {"ip=10.9.0.2", "tenant=?,email=ann"},
		"key: [tenant+project], outcomes: 401": {"ip=10.9.0.2", "tenant=?,project=shop"},
		"key: [email, tenant]":                 {"email=ann"},
		"key: [tenant+project]":                {"ip=10.9.0.2"}, // all tenants would share one quota
		"key: [tenant+verb], outcomes: 401":    {"ip=10.9.0.2"},
		"key: [tenant], outcomes: 401":         {"ip=10.9.0.2"},
	} {
		p := policytest.Parse(t, `name: a
client_ip: { trusted_proxies: [] }
attributes:
  tenant: { header: X-Tenant }
  email: { json: email }
  project: { query: project }
  verb: { expr: request.method }
rules: { all: { limits: 5/1h, `+rule+" } }\n")
		r := policytest.NewRequest(t, "POST /?project=shop", "X-Tenant: acme", "Content-Type: application/json", `body {"email":"ann"}`, "from 10.9.0.2")
		r.Edge = true
		var plan Plan
		if err := p.Plan(r, 0, &plan); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, c := range plan.Checks {
			got = append(got, string(c.Key))
		}
		if !slices.Equal(got, want) {
			t.Errorf("under { %s }, the request counts for %q, want %q", rule, got, want)
		}
	}
}
