package server

import (
	"testing"
)

const byUser = "attributes: { user: { header: X-User } }\nkey: [user]\n"

func TestAnOverrideKeepsTheUnitOfItsRule(t *testing.T) {
	x := newSite(t, behindGateway+byUser+`rules:
  all: { limits: 3/1h requests, cost: 500, overrides: [{ key: { user: file }, limits: 10/1h }] }`, "")
	x.passes(3, 5, "GET /", "X-User: b")
	x.order("PUT /v1/overrides", `{"key":"user=b","limits":["10/1h"]}`, "200 ")
	x.passes(7, 20, "GET /", "X-User: b")
	x.passes(10, 20, "GET /", "X-User: file")
}

func TestAnOverrideLeavesALoginAlone(t *testing.T) {
	x := newSite(t, byUser+`rules:
  all: { limits: 9/1h }
  login: { match: POST /login, limits: 5/15m }
  signup: { match: POST /signup, limits: 2/1h, lockout: 1h }`, "")
	x.order("PUT /v1/overrides", `{"key":"user=b","limits":["1000/15m"]}`, "400 ", "name the rule with --rule")
	for user, limit := range map[string]string{"a": "1000/1h", "b": "1000/1d", "c": "unlimited"} {
		x.passes(2, 3, "POST /signup", "X-User: "+user)
		x.order("PUT /v1/overrides", `{"key":"user=`+user+`","limits":["`+limit+`"]}`, "200 ", `does not change rule \"login\"`)
		x.passes(5, 20, "POST /login", "X-User: "+user)
		x.passes(20, 20, "GET /", "X-User: "+user)
		x.explain("user="+user, `"locked_out":true`)
	}
	x.order("PUT /v1/overrides", `{"key":"user=a","rule":"login","limits":["8/15m"]}`, "200 ")
	x.passes(3, 20, "POST /login", "X-User: a")
}

func TestAnOverrideLiftsAQuotaOnlyIfItIsToldTo(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: [2/1h, 5/month fixed_window] } }", "")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["9/1h"],"keep_others":false}`, "200 ")
	x.passes(9, 12, "GET /", "X-User: a")

	x.order("PUT /v1/overrides", `{"key":"user=b","limits":["9/1d"]}`, "400 ", "--keep-others", "--replace-all")
	x.order("PUT /v1/overrides", `{"key":"user=b","limits":["9/1h"]}`, "200 ")
	x.passes(5, 12, "GET /", "X-User: b")
	x.explain("user=b", `"limit":"9/1h","allowed":true,"spent":5`, `"limit":"5/month fixed_window","allowed":false`)
	x.order("GET /v1/steering", "", `"limits":["9/1h"],"keep_others":true`)
}

func TestAnOverrideSaysWhenItStartsANewCount(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: 3/360d fixed_window } }", "")
	set := func(user, limit string, want ...string) {
		t.Helper()
		x.order("PUT /v1/overrides", `{"key":"user=`+user+`","limits":["`+limit+`"]}`, want...)
	}
	for _, user := range []string{"a", "b", "c"} {
		x.passes(3, 4, "GET /", "X-User: "+user)
	}
	set("a", "5/360d sliding_window", `5/360d starts a new count in rule \"all\", because 3/360d fixed_window has another algorithm`)
	x.passes(5, 9, "GET /", "X-User: a")
	set("a", "6/360d", "200 ", "not new count") // it continues the counter of the first override
	x.passes(1, 9, "GET /", "X-User: a")

	set("b", "5/360d", "200 ", "not new count")
	x.passes(2, 9, "GET /", "X-User: b")

	set("c", "5/1h", `5/1h starts a new count in rule \"all\", which has no limit with this window`)
	x.passes(5, 9, "GET /", "X-User: c")
}

func TestAnOverrideInTheFileKeepsConcurrencyLimits(t *testing.T) {
	x := newSite(t, behindGateway+byUser+`rules:
  all:
    limits: [2/1h, 3 concurrent max=5m]
    overrides:
      - { key: { user: a }, limits: 9/1h }
      - { key: { user: b }, limits: [9/1h, 7 concurrent max=5m] }
quota_page: /quota`, "")
	x.order("PUT /v1/overrides", `{"key":"user=c","limits":["9/1h"]}`, "200 ")
	for user, want := range map[string]string{"a": "3 concurrent", "b": "7 concurrent", "c": "3 concurrent"} {
		x.has("the quota page of "+user, x.request("GET /quota", "X-User: "+user).Body.String(), `"9/1h"`, want)
	}
}

func TestEndingALockoutKeepsWhatIsSpent(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: 5/month fixed_window, lockout: 1h } }", "")
	x.passes(5, 7, "GET /", "X-User: a")
	x.order("DELETE /v1/blocks", `{"key":"user=a"}`, "200 ", "has used up 5/month")
	x.explain("user=a", `"spent":5`, "not locked_out")
	x.passes(0, 1, "GET /", "X-User: a")
	x.explain("user=a", `"locked_out":true`)

	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["8/month fixed_window"]}`, "200 ")
	x.passes(3, 9, "GET /", "X-User: a")
}

func TestResetAndUnblockEndTheLockoutOfAProgram(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: 5/1h } }", "")
	lockOut := func() {
		for range 3 {
			allowed(t, x.s, "account:7", "2/1h lockout=1d")
		}
	}
	lockOut()
	x.order("PUT /v1/reset", `{"key":"account:7","limits":["2/1h"]}`, "200 ")
	if !allowed(t, x.s, "account:7", "2/1h lockout=1d") {
		t.Error("the key is locked out after a reset")
	}
	lockOut()
	x.order("DELETE /v1/blocks", `{"key":"account:7","limits":["2/1h"]}`, "200 ")
	x.order("GET /v1/explain?key=account:7&limit=2/1h+lockout%3D1d", "", `"spent":2`, "not locked_out")
}

func TestAHigherQuotaEndsALockout(t *testing.T) {
	x := newSite(t, behindGateway+`attributes: { user: { header: X-User }, quota: { header: X-Quota } }
rules: { all: { key: [user], limits: { from: quota, at_most: 100/1h, else: 1/1h }, lockout: 1d } }
`, "")
	x.passes(3, 5, "GET /", "X-User: a", "X-Quota: 3")
	x.explain("user=a,quota=3", `"locked_out":true`)
	x.passes(4, 9, "GET /", "X-User: a", "X-Quota: 7")
	x.explain("user=a,quota=7", `"locked_out":true`)
	x.order("DELETE /v1/blocks", `{"key":"user=a"}`, "200 ")
	x.explain("user=a,quota=7", "not locked_out")
}

func TestOperatorsSeeAndEndTheLockoutsOfShadowRules(t *testing.T) {
	x := newSite(t, byUser+"rules: { trial: { limits: 2/1h, lockout: 1d, shadow: true } }", "")
	for _, end := range []string{"DELETE /v1/blocks", "PUT /v1/reset"} {
		x.passes(3, 3, "GET /", "X-User: a")
		x.explain("user=a", `"shadow":true,"allowed":false`, `"locked_out":true`)
		x.order(end, `{"key":"user=a"}`, "200 ")
		x.explain("user=a", "not locked_out")
	}
}

func TestAQuotaOfZeroDoesNotLowerTheCostUnderAnOverride(t *testing.T) {
	x := newSite(t, `attributes: { quota: { header: X-Quota } }
rules: { all: { key: [ip], limits: { from: quota, at_most: 100/1h, else: 10/1h }, cost: 5 } }
`, "")
	x.order("PUT /v1/overrides", `{"key":"203.0.113.6","limits":["20/1h"]}`, "200 ")
	x.passes(4, 6, "GET /", "from 203.0.113.6", "X-Quota: 0")
}
