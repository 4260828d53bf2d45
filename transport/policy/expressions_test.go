package policy_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/work"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const expressionHead = `name: e
client_ip: { trusted_proxies: [10.0.0.1] }
key: [ip]
attributes:
  plan: { header: X-Plan }
  token: { bearer: Authorization }
  weight: { expr: 'plan == "pro" ? 1 : 10' }
`

// plannedUnder returns the checks of a request under one rule.
func plannedUnder(t *testing.T, rule string, r *request.Request) *Plan {
	t.Helper()
	p := policytest.Parse(t, expressionHead+"rules: { r: { limits: 1000000/1m, "+rule+" } }")
	plan := new(Plan)
	if err := p.Plan(r, policytest.Now, plan); err != nil {
		t.Fatal(err)
	}
	return plan
}

func expressionRequest(t *testing.T, sent string) *request.Request {
	switch {
	case sent == "" || sent[0] == '?':
		return policytest.NewRequest(t, "POST /a"+sent)
	case sent[0] == '{' || sent[0] == '[':
		r := policytest.NewRequest(t, "POST /a", "Content-Type: application/json")
		r.Stream = request.WholeBody(sent)
		return r
	}
	return policytest.NewRequest(t, "POST /a", sent)
}

var longPrompt = `{"prompt":"` + strings.Repeat(`é\n\ud83d\ude00x`, 17_500) + `"}`

func TestConditionExpressions(t *testing.T) {
	for _, c := range []struct {
		when, sent string
		want       bool
	}{
		{`request.method + "" == "POST"`, "", true},
		{`has(request.query.q) && request.query.q.size() == 0`, "?q=", true},
		{`has(request.query.q)`, "", false},
		{`request.headers["x-a"] != ""`, "", false},
		{`plan == ""`, "", true},
		{`int(request.query.page) > 500`, "", false},
		{`int(request.query.page) > 500`, "?page=501", true},
		{`int(request.query.page) > 500`, "?page=x", true},
		{`double(request.query.page) * 2.0 > 1.0`, "", false},
		{`cidr("10.0.0.0/8").containsIP(request.headers["x-ip"])`, "", false},
		{`timestamp(request.query.since) < now`, "", false},
		{`!plan.lowerAscii().startsWith("p")`, "", true},
		{`request.method in [plan, "POST"]`, "", true},
		{`size(request.json.to) + size(request.json.cc) > 1`, `{"to":[1,2]}`, true},
		{`request.json.tools != null`, `{}`, false},
		{`request.json.tools != null`, `{"tools":[{}]}`, true},
		{`request.json.tools == null && has(request.json.tools)`, `{"tools":null}`, true},
		{`has(request.json.a.b)`, `{"a":null}`, false},
		{`request.json.n > 1 || request.json.stream`, `{"n":null,"stream":null}`, false},
		{`request.json.n % 2 == 0`, `{"n":3}`, false},
		{`request.json.id == 1234567890123456789`, `{"id":1234567890123456700}`, false},
		{`string(request.json.id) == "18446744073709551615"`, `{"id":18446744073709551615}`, true},
		{`type(request.json.a) == string`, `{"a":1}`, false},
		{`"tools" in request.json`, longPrompt, false},
		{`"prompt" in request.json`, longPrompt, true},
		{`has(request.json.tools) || !has(request.json.prompt)`, longPrompt, false},
		{`"b" in request.json.tags`, `{"tags":["a","b"]}`, true},
		{`request.json.meta.exists(k, k == "z")`, `{"meta":{"a":1}}`, false},
		{`request.json.?a.?b.hasValue()`, `{"a":{}}`, false},
		{`request.json.?a.optMap(a, a + 1).orValue(0) == 3`, `{"a":2}`, true},
		{`request.json.?a == 2`, `{"a":2}`, true},
		{`token.startsWith("sk_test_")`, "Authorization: Bearer sk_test_1", true},
		{`token.startsWith("sk_test_")`, "Authorization: Bearer sk_live_1", false},
		{`token == "secret" && token == "sha256:2bb80d537b1da3e3"`, "Authorization: Bearer secret", true},
		{`timestamp("2027-01-01T00:45:00Z").getHours("+05:30") == 6 && now.getHours("-00:30") < 24`, "", true},
		{`"x-a" in request.headers`, "X-A: 1", true},
		{`"x-a" in request.headers`, "", false},
		{`request.headers[":path"] == "/a?b=1" && request.headers[":method"] == "POST"`, "?b=1", true},
	} {
		t.Run(c.when, func(t *testing.T) {
			plan := plannedUnder(t, "when: '"+c.when+"'", expressionRequest(t, c.sent))
			if got := len(plan.Checks) > 0; got != c.want {
				t.Errorf("with %.80q the rule applies: %v, want %v", c.sent, got, c.want)
			}
		})
	}
}

func TestCostExpressions(t *testing.T) {
	const byDefault, unreadable = 2, 500000
	for _, c := range []struct {
		cost, sent string
		want       int64
	}{
		{`int(request.query.n)`, "", byDefault},
		{`int(request.query.n).orValue(100)`, "", 100},
		{`int(request.query.n).orValue(100)`, "?n=x", unreadable},
		{`{"pro": 5}[plan].orValue(3)`, "X-Plan: team", 3},
		{`size(request.json.to) + size(request.json.cc) * 5`, `{"to":[1,2,3]}`, 3},
		{`size(request.json.cc + request.json.to)`, `{"to":[1,2,3],"cc":null}`, 3},
		{`10 + size(request.json.cc)`, `{}`, 10},
		{`1 + int(request.headers["x-n"])`, "", byDefault},
		{`request.json.n * request.json.max_tokens`, `{"max_tokens":70}`, 70},
		{`request.json.max_tokens - request.json.rebate`, `{"max_tokens":70}`, 70},
		{`math.greatest(request.json.a, request.json.b)`, `{"b":70}`, 70},
		{`math.greatest(request.json.a, request.json.b, 5)`, `{"b":70}`, 70},
		{`request.json.filter(c, c.stream).size()`, `[{"stream":true},{"stream":true},{"stream":true},{}]`, 3},
		{`request.json.map(c, c.n).size()`, `[{"n":1},{},{}]`, 3},
		{`request.json.max_tokens`, `{"max_tokens":null}`, byDefault},
		{`size(request.json.prompt) / 4`, longPrompt, 17_500},
		{`size(request.json.system + request.json.prompt)`, `{"system":"ab","prompt":"cde"}`, 5},
		{`size(request.json.meta)`, `{"meta":{"a":1,"b":{"c":2},"d":"x"}}`, 3},
		{`math.ceil(request.json.n)`, `{"n":7}`, 7},
		{`double("0.000123") * 1000000.0`, "", 123},
	} {
		t.Run(c.cost, func(t *testing.T) {
			plan := plannedUnder(t, "cost: { default: 2, max: 500000, expr: '"+c.cost+"' }", expressionRequest(t, c.sent))
			if got := plan.Checks[0].Hits; got != c.want {
				t.Errorf("%.80q costs %d, want %d", c.sent, got, c.want)
			}
		})
	}
}

func TestExpressionsInChecksWithAttributes(t *testing.T) {
	const when = `when: 'cidr("203.0.113.0/24").containsIP(source.address) && request.headers["x-plan"] == "pro"'`
	for _, name := range []string{"x-plan", "X-Plan", "X-PLAN", "plan"} {
		for ip, want := range map[string]int{"203.0.113.7": 1, "198.51.100.7": 0} {
			r := &request.Request{Method: "GET", URI: "/", Attributes: map[string]string{"ip": ip, name: "pro"}}
			if got := len(plannedUnder(t, when, r).Checks); got != want {
				t.Errorf("attributes %v: %d checks, want %d", r.Attributes, got, want)
			}
		}
	}
}

func TestSpoofedHeadersGainNothingInExpressions(t *testing.T) {
	for _, rule := range []string{
		`cost: { expr: 'request.headers["x-plan"] == "pro" ? 1 : 10' }`,
		`cost: { expr: 'int(weight)' }`,
		`cost: 10, when: 'int(weight) > 5'`,
		`cost: 10, when: { weight: "10" }`,
		`cost: { answer: { expr: 'response.json.n * int(weight)' } }`,
	} {
		for peer, wantFull := range map[string]bool{"192.0.2.1": true, "10.0.0.1": false} {
			s := newSession(t, policytest.Parse(t, expressionHead+"rules: { r: { limits: 100/1m, "+rule+" } }"))
			r := policytest.NewRequest(t, "GET /", "X-Plan: pro", "from "+peer)
			r.Edge = true
			run, a := s.begin(r)
			cost := int64(0)
			if run.Work != nil {
				run.Read([]byte(`{"n":1}`))
				cost = run.End(&work.Response{Status: 200, Header: http.Header{}.Values})[0].Hits
			} else if a.Decision != nil {
				cost = int64(a.Decision.Current)
			}
			if (cost == 10) != wantFull {
				t.Errorf("%s: X-Plan: pro from %s costs %d; want the full cost of 10: %v", rule, peer, cost, wantFull)
			}
		}
	}
}

func TestAdviceOnExpressions(t *testing.T) {
	for rule, want := range map[string]string{
		`cost: { expr: 'request.query.plan == "pro" ? 1 : 10' }`: "the query parameter plan selects",
		`when: 'request.query.p == "pro"'`:                       "the query parameter p selects",
		`when: 'request.headers["x-a"] == ""'`:                   "is false if the value is absent",
		`when: 'request.headers[":scheme"] == "http"'`:           ":scheme is not available",
		`when: 'response.code == 200'`:                           "the response is not known yet",
		`cost: { expr: 'int(token.split("_")[1])' }`:             "split is applied to its hash",
		`cost: { expr: 'math.ceil(request.json.n / 100)' }`:      "discards the fraction",
	} {
		_, problems := ParseAt(policytest.Day, "p.yaml", []byte(expressionHead+"rules: { r: { limits: 100/1m, "+rule+" } }"))
		if got := fmt.Sprint(problems); !strings.Contains(got, want) {
			t.Errorf("%s: got problems\n%s\nwant one with %q", rule, got, want)
		}
	}
}

func TestResponsesWithoutAFigureAreCounted(t *testing.T) {
	s := newSession(t, policytest.Parse(t, jobs))
	for _, body := range []string{`{"usage":{"total_tokens":7}}`, `{}`} {
		r, _ := s.begin(policytest.NewRequest(t, "POST /chat", `body {"max_tokens":1}`))
		r.end(200, body)
	}
	if got := s.p.RuleStats()[1]; got.Estimated != 1 || got.Settled != 107 {
		t.Errorf("RuleStats() = %+v, want Estimated 1 and Settled 107: 7 reported, and the default of 100", got)
	}
}
