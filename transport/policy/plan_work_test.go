package policy_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/work"
	"github.com/stint-limiter/stint/transport/testing/fake"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const byIP = head + "key: [ip]"

const jobs = byIP + `
rules:
  login:   { match: POST /login, limits: 3/15m, outcomes: [401, 403] }
  chat:    { match: POST /chat, limits: [1000/1m, 5/1m requests], outcomes: { not: 5xx }, cost: { json: max_tokens, default: 100, max: 500, answer: { json: usage.total_tokens } } }
  exports: { match: POST /exports, limits: 2 concurrent max=30s }
  all:     { limits: 100/1m }
`

// A running request has its work, and the time at which it was sent.
type running struct {
	*work.Work
	s *session
}

// begin sends a request through an integration that sees responses.
func (s *session) begin(r *request.Request) (running, *response.Answer) {
	s.t.Helper()
	plan, answer := &Plan{Job: s.nextJob()}, new(response.Answer)
	if err := s.p.Plan(r, s.m.Now, plan); err != nil {
		s.t.Fatal(err)
	}
	checks := transport.Request{Checks: plan.Checks}
	fake.CheckGroup(s.m, &checks)
	s.p.Render(plan, checks.Decisions, s.m.Now, answer)
	if !answer.Allowed {
		return running{s: s}, answer
	}
	return running{plan.Work(checks.Decisions), s}, answer
}

func (s *session) nextJob() bucket.JobID {
	s.jobs++
	return bucket.NewJobID(fmt.Append(nil, "request ", s.jobs))
}

// end completes the request. The header X-Cost has the cost, if there is one.
func (r running) end(status int, body string) {
	r.s.t.Helper()
	for i := range len(body) { // a response may arrive in chunks of any size
		r.Read([]byte(body[i : i+1]))
	}
	for _, c := range r.End(&work.Response{Status: status, Header: http.Header{}.Values}) {
		if err := c.Valid(); err != nil {
			r.s.t.Errorf("settling is not valid: %v", err)
		}
		r.s.m.Check(&transport.Request{Checks: []transport.Check{c}})
	}
}

// spent returns what counts under the limits of one rule, such as "3/15m 1".
func (s *session) spent(rule string) string {
	var all []string
	for _, c := range policytest.PeeksOf(s.p, "192.0.2.1", s.m.Now) {
		if c.Limits[0].Rule == rule {
			r := transport.Request{Checks: []transport.Check{c}}
			s.m.Check(&r)
			all = append(all, fmt.Sprint(c.Limits[0].Text, " ", r.Decisions[0].Current))
		}
	}
	return strings.Join(all, ", ")
}

func (s *session) wantSpent(rule, want string) {
	s.t.Helper()
	if got := s.spent(rule); got != want {
		s.t.Errorf("%s: %s; want %s", rule, got, want)
	}
}

// Only failed logins count. One that could exceed the limit is denied before the API sees it, even
// while others are in flight.
func TestOnlyFailuresCount(t *testing.T) {
	s := newSession(t, policytest.Parse(t, jobs))
	login := policytest.NewRequest(t, "POST /login")
	for range 10 {
		r, _ := s.begin(login)
		r.end(200, "")
	}
	s.wantSpent("login", "3/15m 0")
	first, _ := s.begin(login)
	second, _ := s.begin(login)
	third, _ := s.begin(login)
	if _, a := s.begin(login); a.Allowed || a.Rule != "login" {
		t.Errorf("a fourth login was sent to the API while three have no answer: %+v", a)
	}
	first.end(401, "")
	second.end(403, "")
	third.end(302, "")
	s.wantSpent("login", "3/15m 2")
	s.wantSpent("all", "100/1m 13") // it counts every outcome, and no denied request
	again, _ := s.begin(login)
	again.end(401, "")
	if _, a := s.begin(login); a.Allowed {
		t.Error("a login after three failures was allowed")
	}
}

// The request gives an estimate, and the response the final cost. An API error costs nothing under
// any limit of the rule.
func TestCostFromResponse(t *testing.T) {
	for _, x := range []struct {
		request, reserved string
		status            int
		answer, settled   string
	}{
		{`{"max_tokens":300}`, "300", 200, `{"id":"a","usage":{"prompt_tokens":5,"total_tokens":42}}`, "42"},
		{`{}`, "100", 200, `{"usage":{"total_tokens":812}}`, "812"},
		{`{"max_tokens":9999}`, "500", 200, `{"usage":{"total_tokens":5000}}`, "5000"}, // max bounds the estimate only
		{`{}`, "100", 200, `{"usage":{}}`, "100"},
		{`{}`, "100", 200, `no JSON at all`, "100"},
		{`{}`, "100", 400, ``, "0"},
		{`{}`, "100", 200, `{"usage":{"total_tokens":0}}`, "0"},
	} {
		s := newSession(t, policytest.Parse(t, jobs))
		r, _ := s.begin(policytest.NewRequest(t, "POST /chat", "body "+x.request))
		s.wantSpent("chat", "1000/1m "+x.reserved+", 5/1m requests 1")
		r.end(x.status, x.answer)
		s.wantSpent("chat", "1000/1m "+x.settled+", 5/1m requests 1")
	}
	s := newSession(t, policytest.Parse(t, jobs))
	r, _ := s.begin(policytest.NewRequest(t, "POST /chat"))
	r.end(502, `{"usage":{"total_tokens":812}}`)
	s.wantSpent("chat", "1000/1m 0, 5/1m requests 0")
	s.wantSpent("all", "100/1m 1")
}

// A request that another key denies is refunded its reservation and its concurrency slot.
func TestADeniedRequestReservesNothing(t *testing.T) {
	s := newSession(t, policytest.Parse(t, byIP+`
rules:
  exports: { key: [ip], limits: [2 concurrent max=30s, 5/1m requests], cost: { answer: { header: X-Cost } } }
  user:    { key: [user], limits: 1/1m }
`))
	r := policytest.NewRequest(t, "POST /exports", "X-User-Id: 7")
	s.begin(r)
	if _, a := s.begin(r); a.Allowed || a.Rule != "user" {
		t.Fatalf("got %+v, want a denial by rule user", a)
	}
	s.wantSpent("exports", "2 concurrent max=30s 1, 5/1m requests 1")
}

// A concurrency slot is released when the request ends, or after max unless it is renewed.
func TestConcurrencyLimits(t *testing.T) {
	s := newSession(t, policytest.Parse(t, jobs))
	export := policytest.NewRequest(t, "POST /exports")
	first, _ := s.begin(export)
	second, _ := s.begin(export)
	_, a := s.begin(export)
	if a.Allowed || a.Rule != "exports" || headerOf(a, "Retry-After") != "1" {
		t.Fatalf("a third export: got %+v, want a denial by exports with Retry-After 1", a)
	}
	first.end(200, "")
	third, a := s.begin(export)
	if !a.Allowed {
		t.Fatal("no concurrency slot was free after an export had ended")
	}
	if third.RenewEvery() != 10*time.Second {
		t.Errorf("RenewEvery() = %v, want 10s", third.RenewEvery())
	}
	for range 5 {
		s.wait(10 * time.Second)
		s.m.Check(&transport.Request{Checks: third.Renewals()})
	}
	s.wantSpent("exports", "2 concurrent max=30s 1")
	r := transport.Request{Checks: second.Renewals()}
	s.m.Check(&r)
	if r.Decisions[0].Allowed {
		t.Error("an expired concurrency slot was renewed")
	}
	if stats := s.p.RuleStats()[2]; stats.Running != 2 || stats.Reserved != 3 || stats.Settled != 1 {
		t.Errorf("stats = %+v, want 2 running, 3 reserved, 1 settled", stats)
	}
}

// What depends only on the status is settled when the response starts. Concurrency slots and costs
// in the body are settled at the end.
func TestSettlingWhenTheResponseStarts(t *testing.T) {
	s := newSession(t, policytest.Parse(t, byIP+`
rules:
  exports: { match: POST /exports, limits: [5/1h, 2 concurrent max=5m, 9/1h requests], outcomes: { not: 5xx } }
  chat:    { match: POST /chat, limits: 1000/1h, outcomes: { not: 5xx }, cost: { default: 100, answer: { header: X-Cost } } }
`))
	answered := func(r running, status int) {
		t.Helper()
		checks := r.Respond(&work.Response{Status: status})
		for i := range checks {
			if err := checks[i].Valid(); err != nil {
				t.Errorf("settling is not valid: %v", err)
			}
		}
		s.m.Check(&transport.Request{Checks: checks})
	}
	good, _ := s.begin(policytest.NewRequest(t, "POST /exports"))
	bad, _ := s.begin(policytest.NewRequest(t, "POST /exports"))
	answered(good, 200)
	answered(bad, 502)
	s.wantSpent("exports", "5/1h 1, 2 concurrent max=5m 2, 9/1h requests 1")
	s.wait(2 * time.Minute) // nodes have forgotten by then that the hits are settled
	good.end(200, "")
	bad.end(502, "")
	s.wantSpent("exports", "5/1h 1, 2 concurrent max=5m 0, 9/1h requests 1")
	chat, _ := s.begin(policytest.NewRequest(t, "POST /chat"))
	answered(chat, 200)
	failed, _ := s.begin(policytest.NewRequest(t, "POST /chat"))
	answered(failed, 500)
	s.wantSpent("chat", "1000/1h 100")
	for _, stats := range s.p.RuleStats() {
		if stats.Rule == "exports" && (stats.Running != 0 || stats.Reserved != 2 || stats.Settled != 1) {
			t.Errorf("stats = %+v, want 0 running, 2 reserved, 1 settled", stats)
		}
	}
}

// Only concurrency limits are renewed. A client sends each rule's limits separately, and nodes
// refuse to renew other limits.
func TestOnlyConcurrencyLimitsAreRenewed(t *testing.T) {
	s := newSession(t, policytest.Parse(t, byIP+"\nrules: { exports: { limits: [50/1d, 2 concurrent max=30s] } }\n"))
	r, _ := s.begin(policytest.NewRequest(t, "GET /"))
	all := r.Renewals()
	if len(all) != 1 || all[0].Valid() != nil || len(all[0].Limits) != 1 || all[0].Limits[0].Text != "2 concurrent max=30s" {
		t.Errorf("Renewals() = %+v, want one valid check with only the concurrency limit", all)
	}
}

// A changed policy settles what the old one has reserved, and nothing else.
func TestSettlingSurvivesAReload(t *testing.T) {
	s := newSession(t, policytest.Parse(t, jobs))
	chat, _ := s.begin(policytest.NewRequest(t, "POST /chat"))
	export, _ := s.begin(policytest.NewRequest(t, "POST /exports"))
	old := s.p
	s.p = policytest.Parse(t, byIP+"\nrules: { all: { limits: 100/1m } }\n")
	other, _ := s.begin(policytest.NewRequest(t, "POST /chat"))
	if other.Work != nil {
		t.Error("the new policy reserves something")
	}
	chat.end(200, `{"usage":{"total_tokens":7}}`)
	export.end(200, "")
	s.p = old
	s.wantSpent("chat", "1000/1m 7, 5/1m requests 1")
	s.wantSpent("exports", "2 concurrent max=30s 0")
}

// Rules of one key that are settled differently, or cost different hits, have a check each, and
// each check an id of its own.
func TestChecksOfOneKeyHaveDifferentIDs(t *testing.T) {
	p := policytest.Parse(t, byIP+`
rules:
  a: { limits: 10/1m, outcomes: 401 }
  b: { limits: 10/2m, outcomes: 401, cost: 2 }
  c: { limits: 10/3m, outcomes: 4xx }
  d: { limits: 10/4m, outcomes: 401 }
  e: { limits: 10/5m }
`)
	plan := Plan{Job: 5}
	if err := p.Plan(policytest.NewRequest(t, "GET /"), policytest.Now, &plan); err != nil {
		t.Fatal(err)
	}
	if got := policytest.PlanText(&plan); got != "ip=192.0.2.1: a 10/1m, d 10/4m; ip=192.0.2.1: b 10/2m; ip=192.0.2.1: c 10/3m; ip=192.0.2.1: e 10/5m" {
		t.Errorf("plan = %s, want separate checks for a with d, b, c and e", got)
	}
	seen := map[bucket.JobID]bool{}
	for i, c := range plan.Checks {
		if err := c.Valid(); err != nil || seen[c.Job] || (c.Op == bucket.Reserve) != (i < 3) {
			t.Errorf("check %d: op %v, job %x, %v; want a valid check with a unique job, reserving only in the first three", i, c.Op, c.Job, err)
		}
		seen[c.Job] = true
	}
	s := newSession(t, p)
	r, _ := s.begin(policytest.NewRequest(t, "GET /"))
	s.wantSpent("b", "10/2m 2")
	r.end(404, "")
	for rule, want := range map[string]string{"a": "10/1m 0", "b": "10/2m 0", "c": "10/3m 1", "d": "10/4m 0", "e": "10/5m 1"} {
		s.wantSpent(rule, want)
	}
}

// An integration that does not see responses counts estimates and every outcome. failure_mode
// decides concurrency limits.
func TestIntegrationsWithoutResponses(t *testing.T) {
	for _, x := range []struct {
		rule   string
		checks string
		denies bool
		err    error
	}{
		{"limits: 5/1m, outcomes: 401", "ip=192.0.2.1: x 5/1m", false, nil},
		{"limits: 2 concurrent max=5m", "", false, ErrConcurrency},
		{"limits: [2 concurrent max=5m, 5/1m]", "ip=192.0.2.1: x 5/1m", false, ErrConcurrency},
		{"limits: 2 concurrent max=5m, failure_mode: deny", "", true, ErrConcurrency},
		{"limits: 2 concurrent max=5m, failure_mode: allow", "", false, nil},
		{"limits: 2 concurrent max=5m, shadow: true, failure_mode: deny", "", false, nil},
	} {
		p := policytest.Parse(t, byIP+"\nrules: { x: { "+x.rule+" } }\n")
		var plan Plan
		err := p.Plan(policytest.NewRequest(t, "GET /"), policytest.Now, &plan)
		if !errors.Is(err, x.err) || policytest.PlanText(&plan) != x.checks || FailureMode(err, transport.Allow).Allows() == x.denies {
			t.Errorf("%s: Plan() = %v, %q; want %v, %q, failing closed: %v", x.rule, err, policytest.PlanText(&plan), x.err, x.checks, x.denies)
		}
		for _, c := range plan.Checks {
			if err := c.Valid(); err != nil || c.Op != bucket.Ask {
				t.Errorf("%s: op %v, %v; want a valid check without a reservation", x.rule, c.Op, err)
			}
		}
	}
}

// Plans do not allocate, with or without a Job.
func TestPlansWithAJobAllocateNothing(t *testing.T) {
	plain := policytest.Parse(t, byIP+"\nrules: { all: { limits: 100/1m }, login: { match: POST /login, limits: 5/15m } }\n")
	r := policytest.NewRequest(t, "POST /login")
	for _, p := range []*Policy{plain, policytest.Parse(t, jobs)} {
		plan := Plan{Job: 7}
		n := testing.AllocsPerRun(100, func() {
			if err := p.Plan(r, policytest.Now, &plan); err != nil {
				t.Fatal(err)
			}
		})
		if n > 0 {
			t.Errorf("%v allocations, want 0", n)
		}
	}
	plan := Plan{Job: 7}
	plain.Plan(r, policytest.Now, &plan)
	decisions := make([]transport.Decision, len(plan.Checks))
	if n := testing.AllocsPerRun(100, func() {
		if plan.Work(decisions) != nil {
			t.Fatal("there is something to settle")
		}
	}); n > 0 {
		t.Errorf("%v allocations to find that there is nothing to settle", n)
	}
}
