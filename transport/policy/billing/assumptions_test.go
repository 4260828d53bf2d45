package billing_test

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/work"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

const withPrices = `name: t
tables: { prices: prices.csv, tiers: tiers.csv, deals: deals.csv, keys: keys.csv, modes: modes.csv, llms: llms.csv }
attributes:
  model:    [{ query: model }, { json: model }]
  tier:     { query: tier }
  customer: { header: X-Customer }
  price:    { table: prices, by: model, column: price }
  guessed:  { expr: 'price.orValue("9")' }
  listed:   [{ table: prices, by: model, column: price }, { expr: '"9"' }]
  factor:   { table: tiers, by: tier, column: factor }
  discount: { table: deals, by: customer, column: factor }
  api_key:  [{ header: X-Api-Key }, { query: key }]
  rebate:   { table: keys, by: api_key, column: factor }
  mode:     { expr: tier.lowerAscii() }
  by_mode:  { table: modes, by: mode, column: factor }
  llm:      { query: model }
  by_llm:   { table: llms, by: llm, column: price }
rules:
  api: { key: [ip], limits: 9000/1h, cost: COST }
`

func withCost(t *testing.T, cost string) *policy.Policy {
	t.Helper()
	policies, problems := policy.ParseAll(time.Now(), []yamlfile.File{
		{Name: "a.yaml", Src: []byte(strings.Replace(withPrices, "COST", cost, 1))},
		{Name: "prices.csv", Src: []byte("model,price\nsmall,2\nusual,\n")},
		{Name: "tiers.csv", Src: []byte("tier,factor\nfast,2\n")},
		{Name: "modes.csv", Src: []byte("mode,factor\nfast,2\n")},
		{Name: "llms.csv", Src: []byte("llm,price\nsmall,2\n")},
		{Name: "deals.csv", Src: []byte("customer,factor\nacme,0.5\n")},
		{Name: "keys.csv", Src: []byte("api_key,factor\nk,0.5\n")},
	})
	if problems.Err() {
		t.Fatal(problems)
	}
	return policies[0]
}

// planOf plans a request. job is 0 for an integration that sees no response.
func planOf(t *testing.T, p *policy.Policy, uri string, job bucket.JobID) *policy.Plan {
	t.Helper()
	plan := &policy.Plan{Job: job}
	if err := p.Plan(&request.Request{Method: "POST", URI: uri, Peer: netip.MustParseAddr("192.0.2.1")}, 0, plan); err != nil {
		t.Fatal(err)
	}
	return plan
}

func TestWhichCostsAreAssumed(t *testing.T) {
	perToken := func(price string) string { return "{ answer: { expr: 'response.tokens.total * " + price + "' } }" }
	const price, seen, unseen = `double(price.orValue("9"))`, 1, 0
	const perRequest, perUnit = "{ expr: '" + price + " * 100' }", "{ answer: { expr: 'response.json.usage.total_tokens * " + price + "' } }"
	const factor = `double(factor.orValue("1"))`
	var exact lifetime.Assumption
	newModel := lifetime.PriceUnknown.About(`model "new" in the table prices`)
	noModel := lifetime.PriceUnknown.About("a request without a clear model")
	for _, c := range []struct {
		cost, query string
		job         bucket.JobID
		times       int64
		want        lifetime.Assumption
	}{
		{"5", "", unseen, 1, exact},
		{"{ query: n, default: 20 }", "", unseen, 1, exact},
		{"{ query: n, max: 50 }", "n=900", unseen, 1, exact},
		{"{ query: n, max: 50 }", "n=all", unseen, 1, lifetime.CostUnreadable.About("")},
		{"{ query: n, max: 50 }, outcomes: 200", "n=all", seen, 1, lifetime.CostUnreadable.About("")},
		{"{ query: n, max: 50 }, outcomes: 201", "n=all", seen, 1, exact},
		{"{ query: n, max: 50, answer: { json: usage.total_tokens } }", "n=all", seen, 1, exact},
		{"{ expr: request.size }", "", unseen, 1, lifetime.CostUnreadable.About("")},
		{perToken("2"), "", unseen, 1, lifetime.ResponseUnseen.About("")},
		{perToken("2"), "", unseen, 700, exact},
		{"{ default: 9, answer: { size: KB } }", "", unseen, 2, lifetime.ResponseUnseen.About("")},
		{perToken(price), "model=small", seen, 1, exact},
		{perToken(price), "model=usual", seen, 1, exact},
		{perToken(price), "model=new", seen, 1, newModel},
		{perToken(price), "", seen, 1, noModel},
		{perToken(price), "model=small&model=large", seen, 1, noModel},
		{perToken(`double(price.orValue("0"))`), "model=new", seen, 1, newModel},
		{perToken("double(price)"), "model=new", seen, 1, newModel},
		{perToken("double(guessed)"), "model=new", seen, 1, newModel},
		{perToken("double(listed)"), "model=new", seen, 1, exact},
		{perToken(price + ` * double(factor.orValue("1"))`), "model=small", seen, 1, exact},
		{perToken(`double(listed) * double(factor.orValue("1"))`), "model=new", seen, 1, exact},
		{"{ answer: { expr: 'response.json.usage.total_tokens * " + factor + "' } }", "tier=new", seen, 1, exact},
		{perToken(factor), "", seen, 1, exact},
		{perToken(factor), "tier=new", seen, 1, lifetime.PriceUnknown.About(`tier "new" in the table tiers`)},
		{perToken(factor + " * " + price), "", seen, 1, noModel},
		{perToken(`double(by_mode.orValue("1"))`), "", seen, 1, exact},
		{"{ expr: '" + factor + "' }", "tier=new", seen, 1, exact},
		{"{ max: 50, expr: '" + factor + "' }", "tier=fast&tier=new", seen, 1, lifetime.CostUnreadable.About("")},
		{`{ expr: 'double(by_llm.orValue("9"))' }`, "model=new", seen, 1, lifetime.PriceUnknown.About(`llm "new" in the table llms`)},
		{perToken(`double(discount.orValue("1"))`), "", seen, 1, exact},
		{perToken(`double(rebate.orValue("1"))`), "key=unlisted", seen, 1, exact},
		{perToken("double(listed)"), "model=small&model=large", seen, 1, noModel},
		{perToken("double(listed)"), "", seen, 1, exact},
		{perRequest, "model=new", seen, 1, newModel},
		{perRequest, "model=new", unseen, 1, newModel},
		{perRequest + ", outcomes: 200", "model=new", seen, 1, newModel},
		{perRequest, "model=small", seen, 1, exact},
		{perRequest, "model=usual", seen, 1, exact},
		{perRequest, "", seen, 1, exact},
		{"{ expr: double(listed) }", "model=new", seen, 1, exact},
		{`{ expr: 'double(price.orValue("1"))' }`, "model=new", unseen, 700, newModel},
		{`{ expr: 'request.method == "POST" ? 2.0 : double(price)' }`, "model=new", seen, 1, exact},
		{perUnit, "model=new", seen, 1, newModel},
		{perUnit, "model=small", seen, 1, exact},
		{perUnit, "model=small&model=large", seen, 1, noModel},
		{"3, outcomes: 2xx", "", unseen, 1, lifetime.StatusUnseen.About("api")},
		{"1, outcomes: 2xx", "", unseen, 5, lifetime.StatusUnseen.About("api")},
		{"3, outcomes: 2xx", "", seen, 1, exact},
	} {
		plan := planOf(t, withCost(t, c.cost), "/?"+c.query, c.job)
		plan.Times(c.times)
		got := plan.Assumptions()
		if w := plan.Work(make([]transport.Decision, 1)); w != nil {
			w.Read([]byte(`{"usage":{"total_tokens":10}}`))
			w.End(&work.Response{Status: 200, Ending: lifetime.Answered})
			w.FillAssumptions(&got)
		}
		if got.Of(0) != c.want {
			t.Errorf("got %+v, want %+v", got.Of(0), c)
		}
	}
}

func TestACostFromAnUnseenBodyIsAssumed(t *testing.T) {
	header := http.Header{}.Values
	for _, cost := range []string{
		"{ json: n, default: 2, max: 10 }", "{ form: n }", "{ expr: size(request.json.input) * 15 }",
		`{ expr: 'double(price.orValue("15")) * 100' }`, "{ expr: double(listed) }",
	} {
		p := withCost(t, cost)
		given := map[string]string{"n": "8", "input": `"text"`, "model": "small"}
		for name, c := range map[string]struct {
			request request.Request
			want    lifetime.Cause
		}{
			"behind nginx":       {request.Request{Method: "POST", Header: header}, lifetime.BodyUnseen},
			"with only its size": {request.Request{Method: "POST", Header: header, ContentLength: 9, HasContentLength: true}, lifetime.BodyUnseen},
			"as a descriptor":    {request.Request{Descriptor: []request.Entry{{Name: "user", Value: "ann"}}}, lifetime.BodyUnseen},
			"with GET":           {request.Request{Method: "GET", Header: header}, ""},
			"with an empty body": {request.Request{Method: "POST", Header: header, HasContentLength: true}, ""},
			"without the field":  {request.Request{Method: "POST", Header: header, Body: []byte("{}")}, ""},
			"with named values":  {request.Request{Method: "POST", Header: header, Attributes: given}, ""},
			"from a client":      {request.Request{Method: "POST"}, ""},
		} {
			c.request.URI, c.request.Peer = "/", netip.MustParseAddr("192.0.2.1")
			var plan policy.Plan
			err := p.Plan(&c.request, 0, &plan)
			if got := plan.Assumptions().Of(0).Cause; err != nil || got != c.want {
				t.Errorf("the cost %s of a request %s has the cause %q and the error %v, want %q", cost, name, got, err, c.want)
			}
		}
	}
}

// With two checks, a request that one rule denies would hold hits of the other for a moment.
func TestAnUnseenStatusDoesNotDivideACheck(t *testing.T) {
	p := withCost(t, `1 }
  api-ok: { key: [ip], limits: 5/1m, outcomes: 2xx }
  login: { key: [ip], limits: 5/1m, outcomes: 401`)
	plan := planOf(t, p, "/", 0)
	if got := plan.Assumptions().Of(0); len(plan.Checks) != 1 || !got.Spares("api") || got.Spares("api-ok") || got.Spares("login") {
		t.Errorf("got %d checks and %+v, want one check that is exact only under api", len(plan.Checks), got)
	}
}

func TestACostThatDependsOnAMissingCountIsAssumed(t *testing.T) {
	const (
		priced = "{ expr: 3 * response.tokens.input + 15 * response.tokens.output }"
		even   = "{ expr: 2 * response.tokens.input + 2 * response.tokens.output }"
		total  = "{ expr: response.tokens.total }"
		output = "{ expr: response.tokens.output }"
		listed = "{ json: [usage.prompt_tokens, usage.input_tokens, usage.completion_tokens, usage.cache_read_input_tokens] }"
		fields = "{ expr: 3 * response.json.usage.prompt_tokens.orValue(0) + 15 * response.json.usage.completion_tokens }"
		chat   = `"choices":[{"message":{"content":"Hello"}}],`
	)
	const exact, assumed = false, true
	for _, c := range []struct {
		cost, before, usage string
		hits                int64
		isAssumed           bool
	}{
		{priced, chat, `"prompt_tokens":1000,"completion_tokens":200,"total_tokens":1200`, 6000, exact},
		{priced, chat, `"prompt_tokens":1000,"completion_tokens":null,"total_tokens":1200`, 6000, exact},
		{priced, chat, `"completion_tokens":200,"total_tokens":1200`, 6000, exact},
		{priced, chat, `"prompt_tokens":0,"completion_tokens":200`, 3000, exact},
		{priced, chat, `"total_tokens":1200`, 18000, assumed},
		{priced, chat, `"prompt_tokens":0,"completion_tokens":0,"total_tokens":1200`, 18000, assumed},
		{priced, chat, `"completion_tokens":200`, 3000, assumed},
		{priced, chat, `"prompt_tokens":null,"completion_tokens":200`, 3000, assumed},
		{priced, chat, `"prompt_tokens":1000,"total_tokens":1000`, 3000, assumed},
		{priced, "", `"prompt_tokens":1000,"total_tokens":1000`, 3000, exact},
		{priced, `"object":"list",`, `"total_tokens":1000`, 3000, exact},
		{even, chat, `"total_tokens":1200`, 2400, exact},
		{total, chat, `"total_tokens":1200`, 1200, exact},
		{"{ json: usage.total_tokens }", chat, `"total_tokens":1200`, 1200, exact},
		{total, chat, `"completion_tokens":200`, 200, assumed},
		{output, chat, `"completion_tokens":200`, 200, exact},
		{listed, chat, `"prompt_tokens":1000,"completion_tokens":200`, 1200, exact},
		{listed, "", `"prompt_tokens":1000,"total_tokens":1000`, 1000, exact},
		{listed, chat, `"prompt_tokens":1000`, 1000, assumed},
		{listed, chat, `"completion_tokens":200,"total_tokens":1200`, 200, assumed},
		{fields, chat, `"prompt_tokens":1000,"completion_tokens":200`, 6000, exact},
		{fields, chat, `"prompt_tokens":null,"completion_tokens":200`, 3000, assumed},
	} {
		w := planOf(t, withCost(t, "{ answer: "+c.cost+" }"), "/", 1).Work(make([]transport.Decision, 1))
		w.Read([]byte("{" + c.before + `"usage":{` + c.usage + "}}"))
		w.End(&work.Response{Status: 200, Ending: lifetime.Answered})
		got := w.Reservations()[0].Result
		if got.Cost != c.hits || got.IsEstimate != c.isAssumed || got.Assumption.Exists() != c.isAssumed {
			t.Errorf("got %+v, want %+v", got, c)
		}
	}
}

func TestARuleThatAnUnseenValueHasChosenIsAssumed(t *testing.T) {
	const head = `name: t
key: [ip]
attributes: { model: [{ query: model }, { json: model }], tier: { json: tier } }
`
	const large = "large: { match: POST /chat, when: { model: large }, limits: 900/1h, cost: 15 }"
	const others = "rules: { " + large + ", small: { when: { model: { not: large } }, limits: 900/2h }, all: { limits: 900/3h } }"
	const otherwise = "rules: { " + large + ", small: { match: otherwise, limits: 900/2h } }"
	var exact lifetime.Assumption
	small := lifetime.BodyUnseen.About("small")
	for _, c := range []struct {
		rules, request, body string
		want                 lifetime.Assumption // of the last check
	}{
		{others, "POST /chat", "", small},
		{others, "POST /chat", "{}", exact},
		{others, "POST /chat?model=mini", "", exact},
		{others, "GET /chat", "", exact},
		{others, "POST /chat", `{"model":"large","model":"mini"}`, lifetime.CostUnreadable.About("small")},
		{others, "POST /chat?model=mini&model=nano", "{}", exact},
		{otherwise, "POST /chat", "", small},
		{otherwise, "POST /upload", "", exact},
		{strings.Replace(otherwise, "{ model: large }", "{ model: large, tier: fast }", 1), "POST /chat", "", small},
		{"rules: { small: { limits: 9/1h, exempt: [{ model: free }] } }", "POST /chat", "", small},
		{"exempt: [{ model: free }]\nrules: { small: { limits: 9/1h } }", "POST /chat", "", small},
		{"rules: { small: { when: { model: ~ }, limits: 9/1h }, ok: { limits: 9/2h, outcomes: 2xx } }", "POST /chat", "", lifetime.StatusUnseen.About("ok, small")},
	} {
		plan := planWithBody(t, head+c.rules, c.request, c.body, 0)
		if got := plan.Assumptions().Of(len(plan.Checks) - 1); got != c.want {
			t.Errorf("got %+v, want %+v", got, c)
		}
	}

	const metered = "rules: { small: { when: { model: ~ }, limits: 900/1h, cost: { answer: { json: cost } } } }"
	for response, want := range map[string]lifetime.Assumption{`{"cost":5}`: small, "{}": {Cause: lifetime.BodyUnseen}} {
		w := planWithBody(t, head+metered, "POST /chat", "", 1).Work(make([]transport.Decision, 1))
		w.Read([]byte(response))
		w.End(&work.Response{Status: 200, Ending: lifetime.Answered})
		if got := w.Reservations()[0].Assumption; got != want {
			t.Errorf("after the response %s, the assumption is %+v, want %+v", response, got, want)
		}
	}
}

// planWithBody plans a request such as "POST /chat". An empty body is one that the gateway has not forwarded.
func planWithBody(t *testing.T, source, line, body string, job bucket.JobID) *policy.Plan {
	t.Helper()
	policies, problems := policy.ParseAll(time.Now(), []yamlfile.File{{Name: "a.yaml", Src: []byte(source)}})
	if problems.Err() {
		t.Fatal(problems)
	}
	r := &request.Request{Header: http.Header{"Content-Type": {"application/json"}}.Values, Peer: netip.MustParseAddr("192.0.2.1")}
	r.Method, r.URI, _ = strings.Cut(line, " ")
	if body != "" {
		r.Body = []byte(body)
	}
	plan := &policy.Plan{Job: job}
	if err := policies[0].Plan(r, 0, plan); err != nil {
		t.Fatal(err)
	}
	return plan
}
