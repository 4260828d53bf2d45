package server

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

// inCode sends the check of a limit in code, and checks that the response has all of want.
func (x *site) inCode(rule, key, limit string, want ...string) {
	x.t.Helper()
	whole, _ := json.Marshal(string(caller.AppendOfRule(nil, "code", rule, []byte(key))))
	x.direct(fmt.Sprintf(`"key":%s,"limits":[%q]`, whole, limit), want...)
}

func TestCommandsFindACallerInCodeByItsValue(t *testing.T) {
	type sent struct{ rule, key string }
	x := newBareSite(t)
	long := strings.Repeat("x", 200)
	for typed, c := range map[string]struct{ caller, other sent }{
		"bob@example.com":   {sent{"login", "key=bob@example.com"}, sent{"login", "key=bob"}},
		`Ann "A" Lee`:       {sent{"login", `key="Ann \"A\" Lee"`}, sent{"login", "key=Ann"}},
		"key=user=44":       {sent{"login", `key="user=44"`}, sent{"login", "key=44"}},
		`"a*"`:              {sent{"login", `key="a*"`}, sent{"login", "key=ab"}},
		long:                {sent{"login", codekey.Of(long)}, sent{"login", codekey.Of(long + "x")}},
		"2001:db8:0:1ff::9": {sent{"api", "ip=2001:db8:0:100::/56"}, sent{"api", "ip=2001:db8:0:200::/56"}},
		"2001:db8:7:1ff::9": {sent{"wide", "ip=2001:db8:7::/48"}, sent{"login", "ip=2001:db8:7:1fe::/64"}},
		"org/7":             {sent{"7/login/1/1/hour", "key=org"}, sent{"70/login/1/1/hour", "key=org"}},
		"team/a b/c":        {sent{"a%20b/c//login/1/1/hour", "key=team"}, sent{"a%20b/c/export", "key=team"}},
	} {
		check := func(s sent, want string) {
			t.Helper()
			x.inCode(s.rule, s.key, "1/1w", want)
		}
		body := fmt.Sprintf(`{"key":%q}`, typed)
		x.order("PUT /v1/blocks", body, "200 ")
		check(c.caller, deniedCheck)
		check(c.other, allowedCheck)
		x.order("DELETE /v1/blocks", body, "200 ")
		check(c.caller, allowedCheck)
		x.explain(typed, `"allowed":false,"spent":1`)
		x.order("PUT /v1/reset", body, "200 ")
		check(c.caller, allowedCheck)
		override := fmt.Sprintf(`{"key":%q,"rule":"code/%s","limits":["9/1w"]}`, typed, c.caller.rule)
		x.order("PUT /v1/overrides", override, `"before":"1/1w","after":"9/1w"`, "not overruled")
		check(c.caller, `"limit":9,"remaining":7`)
		check(c.other, deniedCheck)
	}
}

func TestABareValueThatMayBeASecretIsStoredAsHashes(t *testing.T) {
	x := newSite(t, `attributes: { token: { header: X-Token, secret: true }, user: { header: X-User } }
rules: { all: { match: /a, key: [token, user], limits: 9/1h } }`, "")
	x.order("PUT /v1/blocks", `{"key":"hunter 2"}`, "200 ", "not hunter")
	x.order("GET /v1/steering", "", "not hunter", "not unmatched")
	x.isDenied("GET /a", "X-Token: hunter 2")
	x.inCode("login", `key="hunter 2"`, "9/1h", deniedCheck)
	x.direct(`"key":"hunter 2","limits":["9/1h"]`, deniedCheck)
	x.isDenied("GET /uncounted", "X-User: hunter 2")
	x.passes(1, 1, "GET /a", "X-User: hunter")
	x.order("DELETE /v1/blocks", `{"key":"hunter 2"}`, "200 ")
	x.order("GET /v1/steering", "", `"total":0`)

	// Traffic shows that it is no secret, but the second change still replaces the first.
	x.order("PUT /v1/overrides", `{"key":"ann","limits":["1/1h"]}`, "200 ", "not ann")
	x.passes(1, 2, "GET /a", "X-User: ann")
	x.order("PUT /v1/overrides", `{"key":"user=ann","limits":["3/1h"]}`, "replaces the permanent override 1/1h")
	x.passes(2, 3, "GET /a", "X-User: ann")

	x.order("PUT /v1/blocks", `{"key":"bad:*"}`, "200 ", "not sha256", "leaves out the secret attribute token")
	x.direct(`"key":"bad:1","limits":["9/1h"]`, deniedCheck)
}

func TestABlockForDirectChecksSparesOtherCallers(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: 1/1h } }", "")
	x.order("PUT /v1/blocks", `{"key":"42","policy":"(direct)"}`, "200 ")
	x.direct(`"key":"42","limits":["9/1h"]`, deniedCheck)
	x.inCode("login", "key=42", "9/1h", allowedCheck)
	x.passes(1, 1, "GET /", "X-User: 42")
}

func TestARuleInCodeNeedsNoRequestBeforeItsOverride(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: 1/1h } }", "")
	x.order("PUT /v1/overrides", `{"key":"42","rule":"login","limits":["7/1h"]}`, "400 ", "code/login")
	x.order("PUT /v1/overrides", `{"key":"42","rule":"code/login","limits":["7/1h"]}`, "200 ", "no node knows")
	x.order("PUT /v1/overrides", `{"key":"42","limits":["8/1h"]}`, `"overruled":true`, "--policy code --rule login")
	x.inCode("login", "key=42", "1/1h", `"limit":7`)
	x.inCode("all", "key=42", "1/1h", `"limit":8`)
	x.order("PUT /v1/overrides", `{"key":"42","rule":"all","limits":["9/1h"]}`, "specify the rule code/all", "not overruled", "not key=42")
}

func TestExplainFollowsALimitInCodeBack(t *testing.T) {
	x := newBareSite(t)
	for _, limit := range []string{"5/1h", "9/1h", "5/1h"} {
		x.inCode("login", "key=ann", limit, allowedCheck)
		x.explain("ann", `"limit":"`+limit+`"`)
	}
}

func TestABareValueSaysWhichPoliciesItMisses(t *testing.T) {
	x := newSite(t, "attributes: { user: { header: X-User } }\nrules: { all: { key: [user+ip], limits: 1/1h } }", "")
	x.order("PUT /v1/overrides", `{"key":"ann","limits":["9/1h"]}`, "leaves out the policies")
	x.direct(`"key":"\u0001web\u001fall\u001fuser=ann","limits":["5/1h"]`, allowedCheck)
	x.order("PUT /v1/blocks", `{"key":"ann"}`, "which only middleware loads")
	x.order("PUT /v1/blocks", `{"key":"key=ann"}`, "200 ", "not leaves out")
}

func newSiteWithPlans(t *testing.T) *site {
	return newSite(t, `tables: { customers: customers.csv }
attributes:
  api_key: { header: X-Key, secret: true }
  customer: { table: customers, by: api_key, column: customer }
  plan: { table: customers, by: api_key, column: plan }
rules: { all: { key: [customer], limits: 9/1h } }`, "api_key,customer,plan\nleaked,acme,free\nspare,acme,free\nother,globex,pro\n")
}

func TestABlockOfAListedSecretReachesEveryCheck(t *testing.T) {
	x := newSiteWithPlans(t)
	check := func(secret, want string) {
		t.Helper()
		x.inCode("export", "key="+secret, "9/1h", want)
		x.direct(fmt.Sprintf(`"key":%q,"limits":["9/1h"]`, secret), want)
	}
	x.order("PUT /v1/overrides", `{"key":"leaked","limits":["99/1h"]}`, "400 ", "customer=acme")
	x.order("PUT /v1/blocks", `{"key":"leaked"}`, "200 ", "not leaked")
	x.order("GET /v1/steering", "", "not leaked", "not unmatched")
	x.isDenied("GET /", "X-Key: leaked")
	check("leaked", deniedCheck)
	check("spare", allowedCheck)
	x.order("DELETE /v1/blocks", `{"key":"leaked"}`, "200 ", "not stays for")
	x.order("GET /v1/steering", "", `"total":0`)
	check("leaked", allowedCheck)
	x.order("PUT /v1/reset", `{"key":"leaked"}`, "400 ", "stint reset customer=acme", "leaves out limits in code")
}

func TestARemovalByAttributeNamesWhatABareValueLeaves(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: 1/1h } }", "")
	for route, limits := range map[string]string{"/v1/blocks": "", "/v1/overrides": `,"limits":["9/1h"]`} {
		x.order("PUT "+route, `{"key":"42"`+limits+`}`, "200 ")
		x.order("DELETE "+route, `{"key":"user=42"}`, "200 ", "stays for key=42")
		x.order("DELETE "+route, `{"key":"42"}`, "200 ", "not stays for")
		x.order("PUT "+route, `{"key":"user=42"`+limits+`}`, "200 ")
		x.order("DELETE "+route, `{"key":"user=42"}`, "200 ", "not stays for")
		x.order("GET /v1/steering", "", `"total":0`)
	}
}

func TestAChangeNamesABlockOfTheCallersPlan(t *testing.T) {
	x := newSiteWithPlans(t)
	x.order("PUT /v1/blocks", `{"key":"plan=free"}`, "200 ")
	x.order("PUT /v1/overrides", `{"key":"customer=acme","limits":["99/1h"]}`, "still blocked by plan=free")
	x.order("PUT /v1/reset", `{"key":"customer=acme"}`, "still blocked by plan=free")
	x.isDenied("GET /", "X-Key: spare")
	x.order("PUT /v1/overrides", `{"key":"customer=globex","limits":["99/1h"]}`, "200 ", "not still blocked")
	x.order("DELETE /v1/blocks", `{"key":"plan=free"}`, "200 ", "not still blocked")
}
