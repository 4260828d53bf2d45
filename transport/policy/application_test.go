package policy_test

import (
	"net/netip"
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// shopPolicy gives customers their plan and billing day from a table.
const shopPolicy = `name: a
CLIENT_IP
tables: { customers: customers.csv }
attributes:
  customer: SOURCE
  plan: [{ table: customers, by: customer, column: plan }, { header: X-Plan }]
  day: { table: customers, by: customer, column: day }
  paying: { expr: plan == "pro" }
key: [customer, ip]
rules:
  free: { when: { paying: { not: true } }, limits: 5/1h }
  pro: { when: plan == "pro", limits: 50/month fixed_window, renews_on: day }
`

func loadShop(t *testing.T, clientIP, source string) *Policy {
	t.Helper()
	text := strings.NewReplacer("CLIENT_IP", clientIP, "SOURCE", source).Replace(shopPolicy)
	p, problems := policytest.LoadTable(text, "customer,plan,day\nann,pro,15\nbob,free,\n")
	if p == nil {
		t.Fatalf("%s does not load: %s", text, problems)
	}
	return p
}

// fromApplication returns a request as middleware with a callback sends it.
func fromApplication(t *testing.T, attributes map[string]string, more ...string) *request.Request {
	r := policytest.NewRequest(t, "GET /", more...)
	r.Edge, r.Attributes, r.Callback = true, attributes, &request.Callback{IsSilent: len(attributes) == 0}
	return r
}

func withCallback(t *testing.T, c request.Callback, line string, more ...string) *request.Request {
	r := policytest.NewRequest(t, line, more...)
	r.Edge, r.Attributes, r.Callback = true, map[string]string{}, &c
	return r
}

func leftOut(names ...string) request.Callback { return request.Callback{LeftOut: names} }

func undefined(names ...string) request.Callback { return request.Callback{Undefined: names} }

var clientIPSections = []string{"", "client_ip: { trusted_proxies: [] }", "client_ip: { trusted_proxies: [192.0.2.1] }"}

func TestSuppliedAttributeAndWhatFollowsFromItAreTrusted(t *testing.T) {
	for _, clientIP := range clientIPSections {
		for _, source := range []string{"{ header: X-Customer }", "{ application: true }"} {
			p := loadShop(t, clientIP, source)
			for _, header := range []string{"X-Other: 1", "X-Customer: bob"} {
				policytest.WantPlan(t, p, fromApplication(t, map[string]string{"customer": "ann"}, header), "customer=ann: pro 50/month fixed_window renews_on=15")
			}
			policytest.WantPlan(t, p, fromApplication(t, map[string]string{"customer": "bob"}, "X-Customer: ann"), "customer=bob: free 5/1h")
		}
	}
}

func TestVisitorCannotNameACustomer(t *testing.T) {
	const visitor = "ip=192.0.2.1: free 5/1h"
	for _, clientIP := range clientIPSections {
		for _, source := range []string{"{ header: X-Customer }", `{ expr: 'request.headers["x-customer"]' }`, "{ application: true }"} {
			p := loadShop(t, clientIP, source)
			policytest.WantPlan(t, p, fromApplication(t, map[string]string{"customer": ""}, "X-Customer: ann"), visitor)
			policytest.WantPlan(t, p, fromApplication(t, map[string]string{}, "X-Customer: ann"), visitor)
			policytest.WantPlan(t, p, withCallback(t, leftOut("customer"), "GET /", "X-Customer: ann"), visitor)
			policytest.WantPlan(t, p, withCallback(t, undefined("customer"), "GET /", "X-Customer: ann", "X-Customer: bob"), visitor)
		}
	}
}

func TestTableAppliesWhereTheCallbackHasNoValue(t *testing.T) {
	for _, clientIP := range clientIPSections {
		p := loadShop(t, clientIP, "{ application: true }")
		for _, c := range []request.Callback{leftOut("plan"), undefined("plan")} {
			for customer, want := range map[string]string{"ann": "pro 50/month fixed_window renews_on=15", "new": "free 5/1h"} {
				r := withCallback(t, c, "GET /", "X-Plan: pro")
				r.Attributes["customer"] = customer
				policytest.WantPlan(t, p, r, "customer="+customer+": "+want)
			}
		}
	}
}

func TestVisitorCannotNameACustomerThroughATable(t *testing.T) {
	for _, clientIP := range clientIPSections {
		p, problems := policytest.LoadTable("name: a\n"+clientIP+`
tables: { customers: customers.csv }
attributes: { user: { header: X-User }, org: { table: customers, by: user, column: org } }
rules: { all: { key: [org, ip], limits: 5/1h } }
`, "user,org\nann,red\n")
		if p == nil {
			t.Fatal(problems)
		}
		for _, c := range []request.Callback{leftOut("org"), undefined("org")} {
			policytest.WantPlan(t, p, withCallback(t, c, "GET /", "X-User: ann", "from 192.0.2.2"), "ip=192.0.2.2: all 5/1h")
			if p.TrustsPeer(policytest.NewRequest(t, "GET /").Peer) { // the gateway vouches for the user
				policytest.WantPlan(t, p, withCallback(t, c, "GET /", "X-User: ann"), "org=red: all 5/1h")
			}
		}
	}
}

// oneBlock blocks a key with one attribute.
type oneBlock struct{ attribute, value string }

func (b oneBlock) Attributes() map[string][][]string {
	return map[string][][]string{b.attribute: {{b.attribute}}}
}

func (b oneBlock) Blocked(key []byte) bool { return string(key) == b.attribute+"="+b.value }

func TestBlockSeesAnIgnoredHeader(t *testing.T) {
	p := loadShop(t, clientIPSections[2], "{ header: X-Customer }")
	p.SetBlocks(oneBlock{"customer", "bob"})
	for customer, want := range map[string]string{"bob": "customer=bob", "ann": ""} {
		var plan Plan
		if err := p.Plan(fromApplication(t, map[string]string{}, "X-Customer: "+customer), policytest.Now, &plan); err != nil {
			t.Fatal(err)
		}
		if got := string(plan.Checks[0].Address); got != want || policytest.PlanText(&plan) != "ip=192.0.2.1: free 5/1h" {
			t.Errorf("%s is planned as %s, and blocked by %q; want a visitor that is blocked by %q", customer, policytest.PlanText(&plan), got, want)
		}
	}
}

// A callback that knows only sessions leaves other callers to the policy. An undefined name is its own.
func TestSourcesThatClientsChoose(t *testing.T) {
	for _, source := range []string{"{ json: user }", "{ query: user }", "{ header: X-Api-Key, secret: false }", `{ expr: 'request.query["user"]' }`} {
		p := policytest.Parse(t, "name: a\nattributes: { user: "+source+" }\nrules: { all: { key: [user, ip], limits: 3/1h } }\n")
		sent := []string{"X-Api-Key: ann", "Content-Type: application/json", `body {"user":"ann"}`}
		policytest.WantPlan(t, p, withCallback(t, leftOut("user"), "POST /?user=ann", sent...), "user=ann: all 3/1h")
		policytest.WantPlan(t, p, withCallback(t, undefined("user"), "POST /?user=ann", sent...), "ip=192.0.2.1: all 3/1h")
	}
}

// Once the callback has returned a name, the headers of other attributes count as they do without one.
func TestOtherHeadersStillIdentifyTheCaller(t *testing.T) {
	for _, clientIP := range clientIPSections {
		p := policytest.Parse(t, "name: a\n"+clientIP+`
attributes: { user: { header: X-User }, tenant: { header: X-Tenant } }
rules: { all: { key: [tenant], limits: 5/1h } }
`)
		want := "ip=192.0.2.1: all 5/1h"
		if p.TrustsPeer(netip.MustParseAddr("192.0.2.1")) {
			want = "tenant=a: all 5/1h"
		}
		policytest.WantPlan(t, p, withCallback(t, leftOut("user"), "GET /", "X-Tenant: a"), want)
		policytest.WantPlan(t, p, fromApplication(t, map[string]string{"user": "ann"}, "X-Tenant: a"), want)
	}
}

func TestApplicationAttributeIsNeverRead(t *testing.T) {
	p := loadShop(t, clientIPSections[2], "{ application: true }")
	r := policytest.NewRequest(t, "POST /?customer=ann", "Customer: ann", "X-Customer: ann", "Cookie: customer=ann", `body {"customer":"ann"}`)
	policytest.WantPlan(t, p, r, "ip=192.0.2.1: free 5/1h")
}

func TestGatewayAndCallbackTogether(t *testing.T) {
	const pro = "pro 50/month fixed_window"
	byHeader := loadShop(t, clientIPSections[2], "{ header: X-Customer }")
	policytest.WantPlan(t, byHeader, fromApplication(t, map[string]string{"language": "en"}, "X-Customer: bob"), "customer=bob: free 5/1h")
	policytest.WantPlan(t, byHeader, fromApplication(t, map[string]string{"customer": "new"}, "X-Plan: pro"), "customer=new: "+pro)
	// The callback may be responsible for the plan too, unless the policy says which attributes are its own.
	policytest.WantPlan(t, byHeader, fromApplication(t, map[string]string{}, "X-Plan: pro"), "ip=192.0.2.1: free 5/1h, "+pro)
	declared := loadShop(t, clientIPSections[2], "{ application: true }")
	policytest.WantPlan(t, declared, fromApplication(t, map[string]string{}, "X-Plan: pro"), "ip=192.0.2.1: "+pro)
}

// An ignored header lifts no limit and lowers no cost, and credentials still identify their caller.
func TestCallbackFreesNothing(t *testing.T) {
	p := policytest.Parse(t, `name: a
attributes:
  device: { header: X-Device }
  api_key: { header: X-Api-Key, secret: false }
  batch: { header: X-Batch }
rules:
  devices: { key: [device], limits: 5/1h }
  keys: { key: [api_key], limits: 500/1h, cost: { expr: int(batch) } }
`)
	policytest.WantPlan(t, p, fromApplication(t, map[string]string{}), "")
	policytest.WantPlan(t, p, fromApplication(t, map[string]string{}, "X-Device: 7"), "device=?: devices 5/1h")
	policytest.WantPlan(t, p, fromApplication(t, map[string]string{"device": ""}, "X-Device: 7"), "")
	var plan Plan
	if err := p.Plan(fromApplication(t, map[string]string{}, "X-Api-Key: k", "X-Batch: 40"), policytest.Now, &plan); err != nil {
		t.Fatal(err)
	}
	if got := policytest.PlanText(&plan); got != "api_key=k: keys 500/1h" || plan.Checks[0].Hits != 40 {
		t.Errorf("a batch of 40 is planned as %s with the checks %+v, want 40 hits of api_key=k", got, plan.Checks)
	}
}

func TestCallbackWarnings(t *testing.T) {
	byHeader, declared := loadShop(t, clientIPSections[2], "{ header: X-Customer }"), loadShop(t, clientIPSections[2], "{ application: true }")
	for _, c := range []struct {
		policy  *Policy
		request *request.Request
		want    string
	}{
		{byHeader, policytest.NewRequest(t, "GET /", "X-Customer: ann"), ""},
		{byHeader, fromApplication(t, map[string]string{}), ""},
		{byHeader, fromApplication(t, map[string]string{}, "X-Customer: ann"), "does not accept the header X-Customer"},
		{byHeader, fromApplication(t, map[string]string{}, "X-Plan: pro"), "does not accept the header X-Plan"},
		{byHeader, fromApplication(t, map[string]string{"customer": "ann"}), "declare customer: { application: true }"},
		{declared, fromApplication(t, map[string]string{"customer": "ann"}, "X-Customer: bob"), ""},
		{declared, policytest.NewRequest(t, "GET /"), "the middleware sends no attributes"},
		{declared, fromApplication(t, map[string]string{"customerId": "ann"}), "check their spelling"},
		{declared, fromApplication(t, map[string]string{"plan": "pro", "ip": "192.0.2.9"}), ""},
		{declared, fromApplication(t, map[string]string{"customer": "", "language": "en"}), ""},
		{byHeader, withCallback(t, undefined("customer", "plan"), "GET /"), ""},
		{loadShop(t, "", "{ json: customer }"), withCallback(t, undefined("customer"), "GET /"), "does not read customer from the request"},
	} {
		policytest.WantMessage(t, c.policy.CallbackWarning(c.request), c.want)
	}
}

func TestMessagesApplication(t *testing.T) {
	policy := func(source string) string {
		return "name: a\nclient_ip: { trusted_proxies: [] }\nattributes: { user: " + source + " }\nrules: { x: { key: [user, ip], limits: 5/1m } }\n"
	}
	const notTrue = ` attribute "user": application must be true; the application supplies the value under the attribute's name | user: { application: true }`
	runMessages(t, []messageCase{
		{"declared", policy("{ application: true }"), nil},
		{"with flags", policy("{ application: true, secret: true, lower: true }"), nil},
		{"false", policy("{ application: false }"), []string{"3:36+5" + notTrue}},
		{"a name", policy("{ application: user_id }"), []string{"3:36+7" + notTrue}},
		{"with a fallback", policy("[{ application: true }, { header: X }]"), []string{
			`3:22+1 attribute "user": application cannot be combined with other sources, because only the application supplies the value | ` +
				"define a second attribute for the other source, and list both in the key",
		}},
	})
}
