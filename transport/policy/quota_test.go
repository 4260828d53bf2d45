package policy_test

import (
	"testing"
	"time"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// A limit that comes with the request is cached per COUNT.
func TestQuotaAllocatesNothing(t *testing.T) {
	p := policytest.Parse(t, "name: p\nattributes: { quota: { header: X-Quota } }\nrules: { a: { key: [ip], limits: { from: quota, at_most: 500/1s token_bucket burst=1000, else: 5/1s token_bucket } } }\n")
	r, plan := policytest.NewRequest(t, "GET /", "X-Quota: 50"), new(Plan)
	if n := testing.AllocsPerRun(100, func() {
		if err := p.Plan(r, policytest.Now, plan); err != nil {
			t.Fatal(err)
		}
	}); n > 0 {
		t.Errorf("%v allocations, want 0", n)
	}
	if l := plan.Checks[0].Limits[0]; l.Text != "50/1s token_bucket burst=100" {
		t.Errorf("limit = %s, want 50/1s token_bucket burst=100", l.Text)
	}
}

// An integration that cannot enforce a concurrency limit can still enforce one of 0.
func TestAQuotaOfZeroSlotsDeniesWithoutTheResponse(t *testing.T) {
	p := policytest.Parse(t, perAddress+`attributes: { quota: { header: X-Quota } }
rules: { jobs: { limits: { from: quota, at_most: 9 concurrent max=1m, else: 2 concurrent max=1m } } }
`)
	trial := newTrial(p, policytest.Now)
	if err := trial.Ask(policytest.NewRequest(t, "GET /", "X-Quota: 0"), time.UnixMicro(int64(policytest.Now))); err != nil || trial.Answer.Allowed {
		t.Errorf("a request with a quota of 0 got status %d and error %v, want a denial", trial.Answer.Status, err)
	}
}

// A customer's ID can be a number. It must not stand in for a limit or a weight that cannot be read.
func TestAnUnreadableValueIsNotThatOfAnotherAttribute(t *testing.T) {
	p, problems := policytest.LoadNamedTable(`name: p
client_ip: { trusted_proxies: [0.0.0.0/0] }
tables: { plans: plans.csv }
attributes:
  customer: { header: X-Customer }
  plan:     { header: X-Plan }
  calls:    { table: plans, by: plan, column: calls }
rules:
  calls:    { key: [customer], limits: { from: calls, at_most: 100000/1h, else: 10/1h } }
  capacity: { match: /shared, key: [everyone], limits: 900/1s, fair: { by: customer, weight: calls } }
`, "plans.csv", "plan,calls\nfree,10\npro,50\n")
	if p == nil {
		t.Fatal(problems)
	}
	for name, c := range map[string]struct {
		plans  []string
		limit  string
		weight uint16
	}{
		"one plan":     {[]string{"X-Plan: pro"}, "50/1h", 50},
		"no plan":      {nil, "10/1h", 1},
		"unknown plan": {[]string{"X-Plan: gold"}, "10/1h", 1},
		"two plans":    {[]string{"X-Plan: free", "X-Plan: pro"}, "10/1h", 1},
	} {
		var plan Plan
		if err := p.Plan(policytest.NewRequest(t, "GET /shared", append(c.plans, "X-Customer: 42")...), policytest.Now, &plan); err != nil {
			t.Fatal(err)
		}
		if limit, weight := plan.Checks[0].Limits[0].Text, plan.Checks[1].Tenant.Weight; limit != c.limit || weight != c.weight {
			t.Errorf("with %s, customer 42 has the limit %s and the weight %d, want %s and %d", name, limit, weight, c.limit, c.weight)
		}
	}
}
