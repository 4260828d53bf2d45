package policy_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const recordedPolicy = `name: shop
attributes:
  hook: { path: hook, secret: true }
  file: { path: file, secret: true }
  legacy: { header: X-Auth-Token }
  user: { header: X-User-Id }
  unused: { header: X-Unused }
rules:
  hooks: { match: "POST /hooks/{hook}.json", key: [hook], limits: 1/1h }
  files: { match: "/files/{file...}", key: [file], limits: 1/1h }
  legacy: { match: /legacy, key: [legacy], limits: 1/1h }
  users: { match: /users, key: [user], limits: 1/1h }
`

func parseRecordedPolicy(t *testing.T, text string) *Policy {
	t.Helper()
	p, problems := Parse("shop.yaml", []byte(text))
	if p == nil {
		t.Fatal(problems)
	}
	return p
}

func keysOfRequest(t *testing.T, p *Policy, r *request.Request, plan *Plan) (keys []string) {
	t.Helper()
	if err := p.Plan(r, 0, plan); err != nil {
		t.Fatal(err)
	}
	for _, c := range plan.Checks {
		keys = append(keys, string(c.Key))
	}
	return keys
}

// A recorded request has no secret, and has the keys of the original.
func TestRecordedRequestHasTheSameKeys(t *testing.T) {
	p := parseRecordedPolicy(t, recordedPolicy)
	for name, c := range map[string]struct {
		path  string
		users []string
	}{
		"wildcard":           {path: "/hooks/hunter2.json"},
		"escaped wildcard":   {path: "/hooks/hunter2%20x.json"},
		"dot segments":       {path: "/a/../hooks//hunter2.json"},
		"encoded slash":      {path: "/hooks%2Fhunter2.json"},
		"rest of the path":   {path: "/files/a/hunter2"},
		"plain value":        {"/users", []string{`ann "a,b=c"`}},
		"long value":         {"/users", []string{strings.Repeat("hunter2", 30)}},
		"conflicting values": {"/users", []string{"ann", "bob"}},
	} {
		t.Run(name, func(t *testing.T) {
			var plan Plan
			header := http.Header{"X-User-Id": c.users, "X-Auth-Token": {"hunter2"}, "X-Unused": {"for later"}}
			live := &request.Request{Method: "POST", URI: c.path, Header: header.Values, Peer: netip.MustParseAddr("192.0.2.1")}
			want := keysOfRequest(t, p, live, &plan)
			recorded := plan.Record(live)
			logged, err := json.Marshal(recorded)
			path := p.PathForLog(c.path)
			if err != nil || strings.Contains(path+string(logged), "hunter2") || recorded.Attributes["unused"] != "for later" {
				t.Errorf("recorded %s %s (%v), want the unused attribute and no secret", path, logged, err)
			}
			got := keysOfRequest(t, p, &request.Request{Method: "POST", URI: path, Peer: live.Peer, Recorded: &recorded}, &plan)
			if len(want) != 1 || len(got) != 1 || got[0] != want[0] {
				t.Errorf("the recorded request has the keys %q, want the one key %q", got, want)
			}
		})
	}
}

func TestPathForLogHashesAPathThatAnExpressionReads(t *testing.T) {
	p := parseRecordedPolicy(t, `name: shop
attributes:
  token: { expr: "request.path.split('/')[1]", secret: true }
rules:
  all: { key: [token], limits: 1/1h }
`)
	if got := p.PathForLog("/hunter2/items"); !strings.HasPrefix(got, "/sha256:") || strings.Contains(got, "hunter2") {
		t.Errorf("PathForLog(/hunter2/items) = %q, want one hash", got)
	}
}

// A condition compares the items of a list, which its value alone does not give.
func TestRecordedRequestKeepsTheItemsOfAClaim(t *testing.T) {
	hash := &parseRecordedPolicy(t, recordedPolicy).Identity().Hash
	longList := `["staff","` + strings.Repeat("x", 2000) + `"]`
	for name, c := range map[string]struct{ options, groups, want string }{
		"several items":        {"", `["a","staff"]`, "staff"},
		"an item with a space": {"", `["former staff"]`, "former"},
		"no list":              {"", `"a staff"`, "rest"},
		"a long list":          {"", longList, "staff"},
		"lower":                {", lower: true", `["A","Staff"]`, "staff"},
		"secret":               {", secret: true", `["hunter2","staff"]`, "staff"},
	} {
		t.Run(name, func(t *testing.T) {
			staff, former := "staff", "former staff"
			if name == "secret" {
				staff, former = hash.Of([]byte(staff)), hash.Of([]byte(former))
			}
			p := policytest.ParseWithKeys(t, "name: api\n"+policytest.Issuer+fmt.Sprintf(`attributes: { groups: { claim: groups%s } }
key: [ip]
rules:
  staff:  { when: { groups: %q }, limits: 9/1m }
  former: { when: { groups: %q }, limits: 9/1m }
  rest:   { match: otherwise, limits: 9/1m }
`, c.options, staff, former))
			var plan Plan
			live := policytest.NewRequest(t, "GET /", policytest.BearerWith(t, `{"groups":`+c.groups+`}`))
			keysOfRequest(t, p, live, &plan)
			logged, err := json.Marshal(plan.Record(live))
			if err != nil || strings.Contains(string(logged), "hunter2") {
				t.Fatalf("recorded %s (%v), want no secret", logged, err)
			}
			replayed := &request.Request{Method: "GET", URI: "/", Peer: live.Peer}
			if err := json.Unmarshal(logged, &replayed.Recorded); err != nil {
				t.Fatal(err)
			}
			want := "ip=192.0.2.1: " + c.want + " 9/1m"
			policytest.WantPlan(t, p, live, want)
			policytest.WantPlan(t, p, replayed, want)
		})
	}
}

// An attribute that is only the input of an expression or a table is not recorded. A tenant must be,
// or a replay would take all requests for one tenant's.
func TestRecordedRequestHasTheSameTenant(t *testing.T) {
	p := parseRecordedPolicy(t, `name: shop
attributes:
  tenant: { header: X-Tenant }
  weight: { expr: "tenant == 'acme' ? '3' : '1'" }
rules:
  capacity: { key: everyone, limits: 9/1s, fair: { by: tenant, weight: weight } }
`)
	var plan Plan
	header := http.Header{"X-Tenant": {"acme"}}
	live := &request.Request{Method: "GET", URI: "/", Header: header.Values, Peer: netip.MustParseAddr("192.0.2.1")}
	keysOfRequest(t, p, live, &plan)
	recorded := plan.Record(live)
	keysOfRequest(t, p, &request.Request{Method: "GET", URI: "/", Peer: live.Peer, Recorded: &recorded}, &plan)
	if got := plan.Checks[0].Tenant; string(got.Name) != "tenant=acme" || got.Weight != 3 {
		t.Errorf("the recorded request is from %s with weight %d, want tenant=acme with weight 3", got.Name, got.Weight)
	}
}

func TestPathForLogHashesTokens(t *testing.T) {
	p := policytest.Parse(t, byAddress+`attributes: { shop: { path: shop } }
exempt: "/join/{invite_token}"
rules:
  login: { match: ["/l/{token}", /verify/step1], limits: 5/1m }
  shops: { match: "/share/{shop}/", key: [shop], limits: 5/1m }
`)
	const random, id = "Zk3J9x_Q7mPaL2vB8nR4tYw6-uE1sD5gH0cXiO", "550e8400-e29b-41d4-a716-446655440000"
	for route, token := range map[string]string{
		"/reset/%s": "TOKEN", "/api/password-reset/%s/": id, "/reset/MQ/%s/": "c1a2b3-9f8e7d", "/verifyEmail/%s": "48213",
		"/invites/%s.json": "a1b2c3", "/files/%s": random, "/l/%s": "word", "/join/%s": "word",
	} {
		path, want := fmt.Sprintf(route, token), fmt.Sprintf(route, HashSecret(nil, []byte(token)))
		if got := p.PathForLog(path); got != want || p.PathForLog(got) != want {
			t.Errorf("PathForLog(%q) = %q, want %q, also when it is applied twice", path, got, want)
		}
	}
	for _, path := range []string{
		"/", "/orders/1234567890", "/orders/" + id, "/charges/pi_3MtwBwLkdIwHu7ix28a3tqPa", "/reset/confirm", "/invites/42",
		"/blog/Top-10-Things-To-Do-In-Paris-This-Summer", "/assets/app-4f3c2b1a.js", "/presets/12345", "/verify/step1",
		"/share/shop123/items", "/grpc.health.v1.Health/Check", "/google.cloud.secretmanager.v1beta2.SecretManagerService/GetSecret",
	} {
		if got := p.PathForLog(path); got != path {
			t.Errorf("PathForLog(%q) = %q, want it unchanged", path, got)
		}
	}
}
