package policy_test

import (
	"compress/gzip"
	"io"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const byAddress = "name: api\nclient_ip: { trusted_proxies: [] }\nkey: [ip]\n"

// wantRules checks which rules count each request, given their names with spaces between them.
func wantRules(t *testing.T, policy string, want map[string]string, more ...string) {
	t.Helper()
	p := policytest.Parse(t, byAddress+policy)
	for line, rules := range want {
		if got := rulesOf(t, p, policytest.NewRequest(t, line, more...)); got != rules {
			t.Errorf("%s with %q counts under %q, want %q, in:\n%s", line, more, got, rules, policy)
		}
	}
}

func rulesOf(t *testing.T, p *Policy, r *request.Request) string {
	t.Helper()
	var plan Plan
	if err := p.Plan(r, policytest.Now, &plan); err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, c := range plan.Checks {
		for _, l := range c.Limits {
			names = append(names, l.Rule)
		}
	}
	return strings.Join(names, " ")
}

func TestARuleCountsEverySpellingOnce(t *testing.T) {
	for pattern, c := range map[string]struct{ counted, spared string }{
		"POST /password/reset": {
			`/Password/Reset /password/reset/ /password/reset.json /password/reset.js /PASSWORD/reset.a%2Eb/ /index.php/password/reset
			/index.phppassword/reset /index%2Ephp/Password/reset.json /password/index.php/reset /index.php%2Fpassword/reset`,
			"/password/resets /password/reset-all.json /password.json/reset /password/reset.json/x /password/reset. /index.html/password/reset",
		},
		"POST /signup/":     {"/signup /Signup /signup.json /index.php/signup /SIGNUP/x", "/signups /signup.json/x"},
		"POST /signup/{$}":  {"/signup /signup.json", "/signup/x"},
		"POST /gpt-4":       {"/gpt-4.json /GPT-4", "/gpt-4.1 /gpt-4.1-mini /gpt-4.1.json"},
		"POST /login":       {"/login.1", ""},
		"POST /keys":        {"/Keys /%E2%84%AAeys", "/+eys"},
		"POST /{$}":         {"/index.php /index.php/", "/index.html /.json"},
		"POST /{id}:run":    {"/7:RUN", "/7:run.json"},
		"GET /app":          {"/app.json /app.csv /APP", "/app.js /app.CSS /app.min.js /app.js.map /app.png /apple"},
		"GET /index.php/a/": {"/index.php/a/x /Index.php/a", "/a/logo.png"},
	} {
		method, _, _ := strings.Cut(pattern, " ")
		want := map[string]string{}
		for path := range strings.FieldsSeq(c.counted) {
			want[method+" "+path] = "a"
		}
		for path := range strings.FieldsSeq(c.spared) {
			want[method+" "+path] = ""
		}
		wantRules(t, `rules: { a: { match: "`+pattern+`", limits: 5/1m } }`, want)
	}
	const listed = `rules: { a: { match: [/login, "/login.{format}", /index.php/login], limits: 5/1m } }`
	wantRules(t, listed, map[string]string{"POST /login.json": "a", "POST /index.php/login": "a", "POST /Login?_method=PUT": "a"})
	wantRules(t, `rules: { a: { when: 'request.path == "/login"', limits: 5/1m } }`, map[string]string{"POST /index.php/login": "a"})
}

func TestASpellingOnlyAddsLimits(t *testing.T) {
	const rules = `exempt: [GET /healthz, /static/, /index.php/status]
rules:
  free:  { match: /free, limits: unlimited }
  wide:  { match: /wide, limits: 1000/1m }
  php:   { match: /index.php/own, limits: 1000/1m }
  files: { match: /files/, exempt: /files/open, limits: 9/1m }
  rest:  { match: otherwise, limits: 3/1m }
`
	wantRules(t, rules, map[string]string{
		"GET /healthz": "", "GET /HEALTHZ": "rest", "GET /healthz.json": "rest", "GET /index.php/healthz": "rest",
		"GET /static/a": "", "GET /static": "rest", "GET /static/index.php": "",
		"GET /free": "", "GET /Free": "rest", "GET /free.json": "rest", "GET /index.php/free": "rest",
		"GET /wide": "wide", "GET /Wide": "wide rest", "GET /wide.json": "wide rest", "GET /index.php/wide": "wide rest",
		"GET /files/open": "", "GET /files/Open": "files", "GET /files": "files rest",
		"GET /index.php/status": "", "GET /index.php/own": "php",
	})
	wantRules(t, "ignore_case: true\n"+rules, map[string]string{"GET /HEALTHZ": "", "GET /Wide": "wide", "GET /Wide.json": "wide rest"})
	wantRules(t, "ignore_case: false\n"+rules, map[string]string{"GET /HEALTHZ": "rest", "GET /Wide": "rest", "GET /wide.json": "wide rest"})
}

const namedRoutes = `rules:
  detail: { match: /users/, limits: 2/1h }
  list:   { match: "GET,POST /users", limits: 100/1h }
  report: { match: GET /report, limits: 2/1h }
  csv:    { match: /report.csv, limits: 5/1h }
`

func TestANamedRouteIsNoSpellingOfAnother(t *testing.T) {
	wantRules(t, namedRoutes, map[string]string{
		"GET /users": "list", "HEAD /users": "list", "POST /users": "list", "GET /report.csv": "csv", "GET /report": "report",
		"GET /users/": "detail list", "GET /Users": "detail list", "GET /users.json": "detail list", "PUT /users": "detail",
		"GET /index.php/users": "detail list", "GET /Report.csv": "report csv", "GET /users/7/../../report.csv": "detail report csv",
		"POST /users?_method=DELETE": "detail list", "POST /report.csv?_method=GET": "report csv",
	})
	wantRules(t, namedRoutes, map[string]string{"POST /report.csv": "report csv"}, urlencoded, "body _method=GET")
	wantRules(t, "method_override: false\n"+namedRoutes, map[string]string{"POST /users?_method=DELETE": "list"})
}

func TestOnlyARuleThatNamesAndCountsARequestTakesItFromALogin(t *testing.T) {
	for other, countsAsLogin := range map[string]bool{
		"match: /api/login.json":                    false,
		`match: "/{version}/login.json"`:            false,
		"match: /api/login.json, when: { user: ~ }": false,
		"match: /":                                               true,
		"match: /api/":                                           true,
		`match: "/api/{name}"`:                                   true,
		`match: "/api/{name}.json"`:                              true,
		`match: "/api/login.json/{rest...}"`:                     true,
		"match: GET /api/login.json":                             true,
		"match: other.test/api/login.json":                       true,
		"match: /api/login.json, shadow: true":                   true,
		"match: /api/login.json, when: { user: ann }":            true,
		"match: /api/login.json, when: { plan: pro }":            true,
		"match: /api/login.json, key: [user]":                    true,
		"match: /api/login.json, key: [plan]":                    true,
		"match: /api/login.json, exempt: [POST /api/login.json]": true,
	} {
		p := policytest.Parse(t, byAddress+`attributes: { user: { query: user }, plan: { query: plan } }
rules:
  login: { match: POST /api/login, limits: 5/15m }
  other: { limits: 9/1m, `+other+" }")
		r := policytest.NewRequest(t, "POST /api/login.json?plan=free&plan=pro")
		if got := rulesOf(t, p, r); strings.Contains(got, "login") != countsAsLogin {
			t.Errorf("beside { %s }, the request counts under %q, want login among them: %t", other, got, countsAsLogin)
		}
		p.SetShadows(func(l *transport.Limit) bool { return l.Rule == "other" })
		if got := rulesOf(t, p, r); !strings.Contains(got, "login") {
			t.Errorf("beside { %s } in shadow mode, the request counts under %q, want login among them", other, got)
		}
	}
}

func TestTheCostOfASpelling(t *testing.T) {
	for cost, want := range map[string]map[string]int64{
		"{ /cheap: 1, /dear: 50, /index.php/own: 2, default: 10 }": {
			"GET /cheap": 1, "GET /Cheap": 10, "GET /cheap.json": 10, "GET /index.php/cheap": 10, "GET /index.php/own": 2,
			"GET /Dear": 50, "GET /dear.json": 50, "GET /index.php/dear": 50,
		},
		`{ /: 2, /report: 40, /report.csv: 20, /Report: 5, /veo3: 30, "/{name}.xml": 3 }`: {
			"GET /report.csv": 20, "GET /Report": 5, "GET /report": 40, "GET /REPORT": 40, "GET /report.xml": 40, "GET /veo3.1": 2,
			"GET /index.php/report": 40,
		},
		"{ POST /cheap: 1, DELETE /dear: 50, default: 10 }": {"POST /cheap": 1, "POST /cheap?_method=PUT": 10, "POST /dear?_method=DELETE": 50},
		`{ expr: 'request.method == "GET" ? 1 : request.method == "POST" ? 10 : 50' }`: {
			"GET /": 1, "POST /?_method=GET": 10, "POST /?_method=DELETE": 50,
		},
	} {
		p := policytest.Parse(t, byAddress+"rules: { a: { limits: 100/1m, cost: "+cost+" } }")
		for line, hits := range want {
			var plan Plan
			if err := p.Plan(policytest.NewRequest(t, line), policytest.Now, &plan); err != nil || plan.Checks[0].Hits != hits {
				t.Errorf("with the cost %s, %s has the checks %+v and error %v, want %d hits", cost, line, plan.Checks, err, hits)
			}
		}
	}
}

func TestASpellingKeepsItsKey(t *testing.T) {
	p := policytest.Parse(t, byAddress+`attributes: { id: { path: id }, file: { path: file }, verb: { expr: request.method } }
rules:
  edit:  { match: "/items/{id}/edit", key: [id], limits: 5/1m }
  files: { match: "/files/{file...}", key: [file], limits: 5/1m }
  verbs: { match: /verbs, key: [verb], limits: 5/1m }
`)
	for line, want := range map[string]string{
		"GET /Items/aB/Edit.json":      "id=aB: edit 5/1m",
		"GET /index.php/items/aB/edit": "id=aB: edit 5/1m",
		"GET /files/index.php":         "file=index.php: files 5/1m",
		"GET /Files/index.php":         "file=index.php: files 5/1m",
		"POST /verbs?_method=INVENTED": "verb=POST: verbs 5/1m",
	} {
		policytest.WantPlan(t, p, policytest.NewRequest(t, line), want)
	}
}

func TestALogHidesASecretInEverySpelling(t *testing.T) {
	p := policytest.Parse(t, byAddress+`attributes: { token: { path: token, secret: true } }
rules: { a: { match: "/reset/{token}/confirm", key: [token], limits: 5/1m } }`)
	for _, path := range []string{"/Reset/hunter2/confirm", "/reset/hunter2/confirm.json", "/index.php/reset/hunter2/confirm"} {
		if got, want := p.PathForLog(path), strings.Replace(path, "hunter2", HashSecret(nil, []byte("hunter2")), 1); got != want {
			t.Errorf("PathForLog(%q) = %q, want %q", path, got, want)
		}
	}
}

const (
	urlencoded = "Content-Type: application/x-www-form-urlencoded"
	formRules  = `exempt: [POST /items/hook]
rules:
  erase:  { match: "DELETE /items/{id}", limits: 2/1m }
  create: { match: POST /items/, limits: 9/1m }
  rest:   { match: otherwise, limits: 99/1m }
`
)

func TestAFormOverridesTheMethod(t *testing.T) {
	const part = "--b\r\nContent-Disposition: form-data; name=\"_method\"\r\n\r\ndelete\r\n--b--\r\n"
	padded := func(size int) string {
		return "body _method=delete&a=" + strings.Repeat("x", size-len("_method=delete&a="))
	}
	gzipped := func(form string) string {
		var body strings.Builder
		w := gzip.NewWriter(&body)
		io.WriteString(w, form)
		w.Close()
		return "body " + body.String()
	}
	for want, requests := range map[string][][]string{
		"erase create": {
			{urlencoded, "body a=b&_method=delete"},
			{urlencoded, "body %5Fmethod=%44ELETE"},
			{urlencoded, "body _method=A&_method=B&_method=C&_method=D&_method=PUT&_method=DELETE"},
			{urlencoded + "; charset=utf-16", "body _method=delete"},
			{urlencoded, "Content-Encoding: gzip", "body _method=delete"},
			{"body _method=delete"},
			{"Content-Type: multipart/form-data; boundary=b", "body " + part},
			{urlencoded, padded(request.SmallBody)},
			{urlencoded, "body _method=delete%2Cdelete"},
			{urlencoded, "Content-Encoding: gzip", gzipped("_method=delete")},
			{urlencoded, "Content-Encoding: gzip", gzipped(strings.Repeat("a=b&", request.SmallBody) + "_method=delete")},
			{urlencoded, "Content-Encoding: br", "body anything"},
		},
		"create": {
			{urlencoded, "body payment_method=delete&note=_method%3Ddelete"},
			{urlencoded, "body _method=put"},
			{urlencoded, "Content-Encoding: gzip", gzipped("note=delete")},
			{"Content-Type: text/plain", "body _method=delete"},
			{urlencoded, padded(request.SmallBody + 1)},
		},
	} {
		for _, more := range requests {
			wantRules(t, formRules, map[string]string{"POST /items/7": want}, more...)
		}
	}
	deletion := []string{urlencoded, "body _method=delete"}
	wantRules(t, formRules, map[string]string{"POST /index.php/Items/7": "erase create rest", "PUT /items/7": "rest"}, deletion...)
	wantRules(t, "method_override: false\n"+formRules, map[string]string{"POST /items/7": "create"}, deletion...)
}

// A watchedBody notes whether a policy has opened it.
type watchedBody struct {
	length   int64
	isOpened bool
}

func (b *watchedBody) Length() int64 { return b.length }

func (b *watchedBody) Open() io.Reader {
	b.isOpened = true
	return strings.NewReader("a=b")
}

// Middleware needs a second call to send a body, and a stream may not end before its response begins.
func TestOtherBodiesAreNotReadForAMethod(t *testing.T) {
	p := policytest.Parse(t, byAddress+formRules)
	for _, c := range []struct {
		line, contentType string
		length            int64
		isOpened          bool
	}{
		{"POST /items/7", urlencoded, 3, true},
		{"POST /items/7", urlencoded, -1, true},
		{"POST /login", urlencoded, 3, false},
		{"POST /items/hook", urlencoded, 3, false},
		{"PUT /items/7", urlencoded, 3, false},
		{"POST /items/7", urlencoded, request.SmallBody + 1, false},
		{"POST /items/7", "Content-Type: application/json", 3, false},
		{"POST /items/7", "Content-Type: multipart/form-data; boundary=b", -1, false},
		{"POST /items/7", "Accept: */*", -1, false},
	} {
		body, r := &watchedBody{length: c.length}, policytest.NewRequest(t, c.line, c.contentType)
		r.Stream = body
		head, err := p.PlanHead(r, policytest.Now, new(Plan))
		if err != nil || head != HeadComplete || body.isOpened != c.isOpened {
			t.Errorf("%+v: PlanHead() = %v, %v and opened the body: %t", c, head, err, body.isOpened)
		}
	}
}

func TestAnItemWithItsOwnRuleIsNotBelowItself(t *testing.T) {
	const items = `rules:
  item:  { match: "GET /items/{id}", limits: 600/1m }
  below: { match: ["/items/{n}/", /items/search], limits: 10/1m }
  pages: { match: "GET /{section}/{page}", limits: 900/1m }
  files: { match: "/files/{name}/", limits: 10/1m }
`
	wantRules(t, items, map[string]string{
		"GET /items/7": "item pages", "GET /items/7/parts": "below", "GET /items/7/": "item below pages",
		"POST /items/7": "below", "GET /Items/7": "item below pages", "GET /items/search.json": "item below pages",
		"GET /files/a": "pages files",
	})
}

func TestABillMarksWhatASpellingOrAnUnclearMethodHasGiven(t *testing.T) {
	const erase = "{ match: DELETE /items/, limits: 9/1m }"
	const prices = "{ limits: 999/1m, cost: { GET /reports/: 100, POST /sms: 30, DELETE /items/: 5 } }"
	for _, c := range []struct {
		rule, line string
		more       []string
		want       lifetime.Cause
	}{
		{erase, "DELETE /items/7", nil, ""},
		{erase, "DELETE /Items/7", nil, lifetime.Spelling},
		{erase, "DELETE /index.php/items/7", nil, lifetime.Spelling},
		{erase, "POST /items/7?_method=DELETE", nil, ""},
		{erase, "POST /items/7", []string{urlencoded, "body _method=delete"}, ""},
		{erase, "POST /Items/7", []string{urlencoded, "body _method=delete"}, lifetime.Spelling},
		{erase, "POST /items/7", []string{"X-Http-Method: DELETE, DELETE"}, lifetime.CostUnreadable},
		{"{ limits: 9/1m }", "GET /index.php/items", nil, ""},
		{prices, "GET /reports/", nil, ""},
		{prices, "GET /index.php/other", nil, ""},
		{prices, "GET /reports", nil, lifetime.Spelling},
		{prices, "POST /sms.status", nil, lifetime.Spelling},
		{prices, "POST /items/7", []string{urlencoded, "body _method=delete"}, ""},
		{prices, "POST /items/7?_method=?", nil, lifetime.CostUnreadable},
	} {
		var plan Plan
		p := policytest.Parse(t, byAddress+"rules: { a: "+c.rule+" }")
		if err := p.Plan(policytest.NewRequest(t, c.line, c.more...), policytest.Now, &plan); err != nil || len(plan.Checks) != 1 {
			t.Fatalf("%+v: %d checks and the error %v, want one check", c, len(plan.Checks), err)
		}
		if got := plan.Assumptions().Of(0).Cause; got != c.want {
			t.Errorf("under %s, %s with %q has the cause %q, want %q", c.rule, c.line, c.more, got, c.want)
		}
	}
}
