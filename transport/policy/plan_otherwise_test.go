package policy_test

import (
	"slices"
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const quotaAndRest = `attributes: { customer: [{ header: X-Customer }, { json: customer }] }
rules:
  quota:
    key: [customer]
    limits: 1000/1d
    exempt: /docs
    overrides: [{ key: { customer: big }, limits: unlimited }]
  rest: { match: otherwise, key: [ip], limits: 3/1m }
`

func TestARuleThatSkipsARequestLeavesItToOtherwise(t *testing.T) {
	wantRules(t, quotaAndRest, map[string]string{"GET /": "rest", "GET /docs": ""})
	wantRules(t, quotaAndRest, map[string]string{"GET /": "quota"}, "X-Customer: acme")
	wantRules(t, quotaAndRest, map[string]string{"GET /": ""}, "X-Customer: big")
	wantRules(t, quotaAndRest, map[string]string{"GET /": "quota rest"}, "X-Customer: acme", "X-Customer: other")

	forged := policytest.NewRequest(t, "GET /", "X-Customer: invented")
	forged.Edge = true
	ofGateway := strings.Replace(quotaAndRest, ", { json: customer }", "", 1)
	if got := rulesOf(t, policytest.Parse(t, byAddress+ofGateway), forged); !strings.HasSuffix(got, "rest") {
		t.Errorf("a client that sets the gateway's header counts under %q, want rest too", got)
	}
}

func TestOtherwiseWaitsForAKeyInALargeBody(t *testing.T) {
	p := policytest.Parse(t, byAddress+quotaAndRest)
	r := policytest.NewRequest(t, "POST /", "Content-Type: application/json")
	r.Stream = request.WholeBody(`{"customer":"acme","text":"` + strings.Repeat("x", request.SmallBody) + `"}`)
	var plan Plan
	if head, err := p.PlanHead(r, policytest.Now, &plan); err != nil || head != HeadPartial || len(plan.Checks) > 0 {
		t.Errorf("PlanHead() = %v, %v with the checks %q, want a partial plan without any", head, err, policytest.PlanText(&plan))
	}
	policytest.WantPlan(t, p, r, "customer=acme: quota 1000/1d")
}

func TestViewsShowOtherwiseToCallersThatARuleSkips(t *testing.T) {
	p := policytest.Parse(t, byAddress+quotaAndRest)
	for caller, want := range map[string][]string{"ip=192.0.2.1": {"rest"}, "customer=acme,ip=192.0.2.1": {"quota"}} {
		var got []string
		for _, peek := range policytest.PeeksOf(p, caller, policytest.Now) {
			got = append(got, peek.Limits[0].Rule)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s is shown the rules %q, want %q", caller, got, want)
		}
	}
}

func TestARuleForAllRequestsLeavesOtherwiseAlone(t *testing.T) {
	const start = `attributes:
  user: { header: X-User }
  who: [{ header: X-User }, { ip: 24/48 }]
  verb: { expr: request.method }
  address: { expr: source.address }
  section: { expr: 'request.path == "/a" ? "a" : ""' }
rules:
  rest: { match: otherwise, key: [ip], limits: 3/1m }
  added: `
	for _, rule := range []string{
		"{ key: [ip], limits: 10/1m, outcomes: 404, lockout: 1d }",
		"{ key: everyone, limits: 10/1m }",
		"{ key: [user, ip], limits: 10/1m }",
		"{ key: [who], limits: 10/1m }",
		"{ key: [verb+ip], limits: 10/1m }",
		"{ key: [address], limits: 10/1m }",
		"{ match: /, key: [ip], limits: 10/1m }",
	} {
		r := policytest.NewRequest(t, "GET /a", "X-User: ann")
		if got := rulesOf(t, policytest.Parse(t, byAddress+start+rule), r); !strings.Contains(got, "rest") || !strings.Contains(got, "added") {
			t.Errorf("beside %s, a request counts under %q, want both rules", rule, got)
		}
	}
	wantRules(t, start+"{ key: [ip], limits: 10/1m, exempt: /a }", map[string]string{"GET /a": "rest"})

	for _, selecting := range []string{
		"{ key: [user], limits: 10/1m }",
		"{ key: [user+ip], limits: 10/1m }",
		"{ key: [section], limits: 10/1m }",
		"{ match: GET /, key: [ip], limits: 10/1m }",
		"{ when: { user: ann }, key: [ip], limits: 10/1m }",
	} {
		wantRules(t, start+selecting, map[string]string{"GET /a": "added"}, "X-User: ann")
	}
}
