package policy_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/transport"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const suspendedByClaim = `name: api
client_ip: { trusted_proxies: [] }
jwt:
  - { issuer: id, audience: api, jwks_file: jwks.json }
  - { issuer: id, audience: api, jwks_file: jwks.json, cookie: session }
  - { issuer: down, audience: api, jwks_url: "https://id.test/keys" }
attributes: { user: { claim: sub }, plan: { claim: plan } }
%s
rules:
  suspended: { match: /api/, when: { plan: suspended }, key: [user, ip], limits: blocked }
  api:       { match: /api/, key: [user, ip], limits: 2/1m }
  pay:       { match: /api/pay, key: [user, ip], limits: 1/1m, failure_mode: deny }
  login:     { match: /login, key: ip, limits: 1/1m, failure_mode: deny }
`

func TestAMissingKeyFollowsTheFailureMode(t *testing.T) {
	const allow, deny = transport.Allow, transport.Deny
	tokens := map[string]string{
		"an unknown kid": policytest.SignedToken(t, policytest.ForgersKey, "k2", `{"sub":"ann"}`),
		"no keys":        policytest.SignedToken(t, policytest.IssuersKey, "k1", `{"iss":"down","sub":"ann"}`),
	}
	for _, c := range []struct {
		setting, request string
		door, want       transport.Mode // want is 0 for no error
	}{
		{"", "GET /api/items", allow, allow},
		{"", "GET /api/items", deny, deny},
		{"failure_mode: allow", "GET /api/items", deny, allow},
		{"failure_mode: deny", "GET /api/items", allow, deny},
		{"failure_mode: allow", "GET /api/pay", allow, deny},
		{"failure_mode: deny", "GET /login", deny, 0},
	} {
		p := policytest.ParseWithKeys(t, fmt.Sprintf(suspendedByClaim, c.setting))
		var anonymous, plan Plan
		if err := p.Plan(policytest.NewRequest(t, c.request), policytest.Now, &anonymous); err != nil {
			t.Fatal(err)
		}
		for name, token := range tokens {
			var got transport.Mode
			if err := p.Plan(policytest.NewRequest(t, c.request, "Authorization: Bearer "+token), policytest.Now, &plan); err != nil {
				got = FailureMode(err, c.door)
			}
			if got != c.want || policytest.PlanText(&plan) != policytest.PlanText(&anonymous) {
				t.Errorf("%s, %+v: the mode is %v and the plan %s, want the plan without a token: %s",
					name, c, got, policytest.PlanText(&plan), policytest.PlanText(&anonymous))
			}
		}
	}
}

// A suspended user hides a valid token behind a second one, and adds an invented kid elsewhere.
func TestAnInventedKeyDoesNotClearUnclearClaims(t *testing.T) {
	p := policytest.ParseWithKeys(t, fmt.Sprintf(suspendedByClaim, ""))
	r := policytest.NewRequest(t, "GET /api/items", policytest.BearerWith(t, `{"plan":"suspended"}`)+" a.b.c", "Cookie: session="+policytest.SignedToken(t, policytest.ForgersKey, "k2", `{}`))
	var plan Plan
	if err := p.Plan(r, policytest.Now, &plan); err != nil || len(plan.Checks) == 0 || !hasBlocked(plan.Checks[0].Limits) {
		t.Errorf("planned %s (%v), want the rule suspended", policytest.PlanText(&plan), err)
	}
}

func TestABlockedRuleSeesEveryValidToken(t *testing.T) {
	p := policytest.ParseWithKeys(t, fmt.Sprintf(suspendedByClaim, ""))
	isBlocked := func(c transport.Check) bool { return hasBlocked(c.Limits) }
	for _, c := range []struct {
		request, cookie string
		want            bool
	}{
		{"GET /api/items", policytest.SignedToken(t, policytest.IssuersKey, "k1", `{"sub":"sue","plan":"suspended"}`), true},
		{"GET /login", policytest.SignedToken(t, policytest.IssuersKey, "k1", `{"sub":"sue","plan":"suspended"}`), false},
		{"GET /api/items", policytest.SignedToken(t, policytest.ForgersKey, "k1", `{"sub":"sue","plan":"suspended"}`), false},
		{"GET /api/items", policytest.SignedToken(t, policytest.IssuersKey, "k1", `{"sub":"sue","plan":"pro"}`), false},
	} {
		var plan Plan
		r := policytest.NewRequest(t, c.request, policytest.BearerWith(t, `{"sub":"ann","plan":"free"}`), "Cookie: session="+c.cookie)
		if err := p.Plan(r, policytest.Now, &plan); err != nil || slices.ContainsFunc(plan.Checks, isBlocked) != c.want {
			t.Errorf("%+v: planned %s (%v)", c, policytest.PlanText(&plan), err)
		}
	}
}

func hasBlocked(limits []transport.Limit) bool {
	return slices.ContainsFunc(limits, func(l transport.Limit) bool { return l.Text == transport.Blocked })
}
