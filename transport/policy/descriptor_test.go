package policy_test

import (
	"fmt"
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// described returns the plan for a descriptor such as `a=1,b=2`.
func described(t testing.TB, p *Policy, descriptor string) string {
	t.Helper()
	entries, err := ParseDescriptor(descriptor)
	if err != nil {
		t.Fatal(err)
	}
	r := request.OfDescriptor(entries)
	return policytest.Plan(t, p, &r)
}

func TestDescriptors(t *testing.T) {
	p := policytest.Parse(t, `
name: messaging
attributes:
  api_key: { descriptor: x-api-key, secret: true }
  tier: { descriptor: tier, lower: true }
rules:
  marketing: { descriptor: [message_type=marketing, to_number], limits: 5/1d }
  number:    { descriptor: to_number, limits: 100/1d }
  address:   { descriptor: remote_address, limits: 10/1s }
  office:    { descriptor: remote_address=50.0.0.*, limits: 20/1s }
  banned:    { descriptor: remote_address=50.0.0.5, limits: 1/1s, cost: 2 }
  staff:     { descriptor: remote_address=10.0.0.1, limits: unlimited }
  action:    { descriptor: ["path=/api/*/action"], limits: 6/1m }
  files:     { descriptor: [{ together: "path=/files/*" }, method], limits: 7/1m }
  all-files: { descriptor: [{ together: files }], limits: 8/1m }
  key:       { descriptor: x-api-key, limits: 9/1m }
  tier:      { descriptor: tier=gold, limits: 3/1m }
  by-user:   { descriptor: [user, path], key: [ip], limits: 4/1m }
  twice:     { descriptor: [generic_key=a, generic_key], limits: 2/1m }
`)
	for _, c := range []struct{ descriptor, want string }{
		{"message_type=marketing,to_number=2061", "message_type=marketing,to_number=2061: marketing 5/1d"},
		{"to_number=2061", "to_number=2061: number 100/1d"},
		{"message_type=marketing", ""},
		{"message_type=news,to_number=2061", ""},
		{"to_number=2061,message_type=marketing", ""},
		{"to_number=2061,x=y", ""},
		{"remote_address=50.0.0.5", "remote_address=50.0.0.5: banned 1/1s"},
		{"remote_address=50.0.0.6", "remote_address=50.0.0.6: office 20/1s"},
		{"remote_address=50.0.1.6", "remote_address=50.0.1.6: address 10/1s"},
		{"remote_address=10.0.0.1", ""},
		{"path=/api/7/action", `path="/api/7/action": action 6/1m`},
		{"path=/api/action", ""},
		{"path=/files/a,method=GET", `path="/files/*",method=GET: files 7/1m`},
		{"files=a", `files="*": all-files 8/1m`},
		{"x-api-key=s3cret", "x-api-key=sha256:1ec1c26b50d5d3c5: key 9/1m"},
		{"tier= GOLD", "tier=gold: tier 3/1m"},
		{"generic_key=a,generic_key=b", "generic_key=a,generic_key=b: twice 2/1m"},
		{"user=" + strings.Repeat("x", 200) + ",path=/", ""},
	} {
		if got := described(t, p, c.descriptor); got != c.want {
			t.Errorf("%s: planned\n     %s\nwant %s", c.descriptor, got, c.want)
		}
	}
	// A request by HTTP has no descriptor.
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /files/a"), "")
}

// A rule without a descriptor counts by the entries as it counts by attributes.
func TestEntriesAreAttributes(t *testing.T) {
	p := policytest.Parse(t, `
name: api
client_ip: { trusted_proxies: [private] }
attributes: { user: [{ header: X-User-Id }, { descriptor: x-user }] }
key: [user, ip]
exempt: { user: root }
rules:
  all:   { limits: 100/1m }
  login: { match: POST /login, key: [ip], limits: 5/15m }
  pages: { descriptor: [generic_key=pages], key: [user], limits: 7/1m }
`)
	for _, c := range []struct{ descriptor, want string }{
		{"user=42", "user=42: all 100/1m"},
		{"x-user=42", "user=42: all 100/1m"},
		{"remote_address=203.0.113.9", "ip=203.0.113.9: all 100/1m"},
		{"ip=2001:db8::1,method=POST,path=/login", "ip=2001:db8::/64: all 100/1m, login 5/15m"},
		{"generic_key=pages", ""},
		{"user=root", ""},
	} {
		if got := described(t, p, c.descriptor); got != c.want {
			t.Errorf("%s: planned\n     %s\nwant %s", c.descriptor, got, c.want)
		}
	}
}

// A check by attributes has no order. It reaches the rule with the same entries, under the same key.
func TestDescriptorByAttributes(t *testing.T) {
	p := policytest.Parse(t, `
name: a
rules:
  ab:   { descriptor: [a, b], limits: 1/1m }
  a:    { descriptor: a, limits: 2/1m }
  cba:  { descriptor: [c=1, b, a], limits: 3/1m }
  path: { descriptor: [method, path], limits: 4/1m }
`)
	for _, c := range []struct {
		attributes map[string]string
		want       string
	}{
		{map[string]string{"b": "2", "a": "1", "unknown": "3"}, "a=1,b=2: ab 1/1m"},
		{map[string]string{"a": "1"}, "a=1: a 2/1m"},
		{map[string]string{"a": "1", "b": "2", "c": "1"}, "c=1,b=2,a=1: cba 3/1m"},
		{map[string]string{"a": "1", "b": "2", "c": "2"}, ""},
		{map[string]string{"b": "2"}, ""},
		{map[string]string{"x": "2"}, ""},
	} {
		if got := policytest.Plan(t, p, &request.Request{Attributes: c.attributes}); got != c.want {
			t.Errorf("%v: planned\n     %s\nwant %s", c.attributes, got, c.want)
		}
	}
	if got, want := policytest.Plan(t, p, &request.Request{Method: "GET", URI: "/x", Attributes: map[string]string{"x": ""}}), `method=GET,path="/x": path 4/1m`; got != want {
		t.Errorf("planned %s, want %s", got, want)
	}
}

func TestReplaces(t *testing.T) {
	p := policytest.Parse(t, `
name: a
rules:
  read: { descriptor: [kind=read, user], limits: 5/1s }
  item: { descriptor: [path=/item, user], replaces: read, limits: 10/1s }
  free: { descriptor: [free], replaces: [item], limits: unlimited }
`)
	for _, c := range []struct{ descriptors, want string }{
		{"kind=read,user=1", "kind=read,user=1: read 5/1s"},
		{"kind=read,user=1|path=/item,user=1", `|path="/item",user=1: item 10/1s`},
		{"path=/item,user=1|free=x|kind=read,user=1", `||`},
	} {
		var requests []request.Request
		var plans []*Plan
		for d := range strings.SplitSeq(c.descriptors, "|") {
			entries, err := ParseDescriptor(d)
			if err != nil {
				t.Fatal(err)
			}
			requests, plans = append(requests, request.OfDescriptor(entries)), append(plans, new(Plan))
		}
		if err := p.PlanAll(requests, policytest.Now, plans); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, plan := range plans {
			got = append(got, policytest.PlanText(plan))
		}
		if got := strings.Join(got, "|"); got != c.want {
			t.Errorf("%s: planned\n     %s\nwant %s", c.descriptors, got, c.want)
		}
	}
}

// The key of a descriptor leads back to its rule, for explanations and for operators.
func TestPeeksOfDescriptor(t *testing.T) {
	p := policytest.Parse(t, `
name: a
attributes: { k: { descriptor: k, secret: true } }
rules:
  one: { descriptor: ["a b", "path=/*"], limits: 5/1s }
  two: { descriptor: [{ together: "path=/*" }], limits: 6/1s }
  key: { descriptor: k, limits: 7/1s }
`)
	for _, descriptor := range []string{`"a b"="x,y\"=",path=/z`, "path=/z", "k=s3cret"} {
		entries, err := ParseDescriptor(descriptor)
		if err != nil {
			t.Fatal(err)
		}
		var plan Plan
		r := request.OfDescriptor(entries)
		if err := p.Plan(&r, policytest.Now, &plan); err != nil || len(plan.Checks) != 1 {
			t.Fatalf("%s: Plan() = %v, %s; want 1 check", descriptor, err, policytest.PlanText(&plan))
		}
		peeks := policytest.PeeksOf(p, string(plan.Checks[0].Key), policytest.Now)
		if len(peeks) != 1 || string(peeks[0].Key) != string(plan.Checks[0].Key) || peeks[0].Limits[0].Scope != plan.Checks[0].Limits[0].Scope {
			t.Errorf("%s is counted by %s; a peek at that has %v", descriptor, plan.Checks[0].Key, peeks)
		}
	}
}

func TestMessagesDescriptor(t *testing.T) {
	runMessages(t, []messageCase{
		{"wrong entries", "name: a\nrules:\n  a: { descriptor: [b=], limits: 1/1s }\n  c: { descriptor: [{ b: 5 }], limits: 1/1s }\n  d: { descriptor: [=5], limits: 1/1s }\n  e: { descriptor: [\"b*\"], limits: 1/1s }\n",
			[]string{`3:21+2 descriptor "b=": missing value after =; omit the = to match any value | b`,
				`4:23+1 descriptor: an entry must be NAME or NAME=VALUE | b=5`,
				`5:21+2 descriptor: an entry must have a name | descriptor: [remote_address]`,
				`6:22+2 descriptor "b*": * is allowed in the value, not in the name`}},
		{"two rules for one descriptor", "name: a\nrules:\n  a: { descriptor: [b=1], limits: 1/1s }\n  c: { descriptor: b=1, limits: 1/1s }\n",
			[]string{`4:20+3 rule "c" has the same descriptor as rule "a" on line 3`}},
		{"match and descriptor", "name: a\nrules:\n  a: { match: /x, descriptor: b, limits: 1/1s }\n",
			[]string{`3:19+10 match and descriptor are mutually exclusive | move the descriptor to a separate rule`}},
		{"replaces nothing", "name: a\nrules:\n  all: { descriptor: a, replaces: [al, all], limits: 1/1s }\n",
			[]string{`3:36+2 replaces: unknown rule "al" | did you mean "all"?`, `3:40+3 replaces: a rule cannot replace itself`}},
		{"a secret in clear", "name: a\nattributes: { b: { descriptor: b, secret: true } }\nrules:\n  a: { descriptor: b=s3cret, limits: 1/1s }\n",
			[]string{`4:20+8 descriptor: b is secret: use its hash (stint policy key FILE -H …)`}},
	})
}

// Two policies cannot share a domain.
func TestDomainTwice(t *testing.T) {
	one := "name: %s\n%srules: { r: { descriptor: a, limits: 1/1s } }\n"
	_, ps := ParseAll(policytest.Day, []yamlfile.File{{Name: "a.yaml", Src: fmt.Appendf(nil, one, "a", "domain: x_y\n")}, {Name: "b.yaml", Src: fmt.Appendf(nil, one, "b", "domain: x_y\n")}})
	if !ps.Err() || !strings.Contains(policytest.ProblemsText(ps), `2:9: domain "x_y" is already used by the policy at a.yaml:1`) {
		t.Errorf("problems = %s, want a duplicate domain error", policytest.ProblemsText(ps))
	}
}
