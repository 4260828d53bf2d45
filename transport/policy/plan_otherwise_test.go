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
