package watch_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/diagnosis/findings"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// plans returns a policy with a rule for one value of the plan, which comes from a source.
func plans(source, value string) string {
	return fmt.Sprintf(`attributes: { plan: %s }
key: [ip]
rules: { free: { when: { plan: { not: %s } }, limits: 1/1m }, paid: { when: { plan: %[2]s }, limits: 9/1m } }`, source, value)
}

// routes returns a policy with a rule for all requests, the rule own, and perhaps more.
func routes(match string, more ...string) string {
	return fmt.Sprintf("key: [ip]\nrules: { all: { limits: 9/1m }, own: { match: %s, limits: 1/1m }, %s }", match, strings.Join(more, ", "))
}

func keyFrom(source string) string {
	return "attributes: { id: " + source + " }\nrules: { all: { key: [id, ip], limits: 9/1m } }"
}

func exempting(entry string) string {
	return "exempt: [" + entry + "]\nrules: { all: { key: [ip], limits: 9/1m } }"
}

func withCustomers(rule string) string {
	return `tables: { customers: customers.csv }
attributes: { api_key: { header: X-Api-Key, secret: true }, plan: { table: customers, by: api_key, column: plan } }
rules: { all: { key: [ip], limits: 9/1m }, own: ` + rule + " }"
}

// Each mistake is followed by innocent traffic that looks like it.
func TestFindings(t *testing.T) {
	const (
		fromHeader = "{ header: X-Plan }"
		failures   = "rules: { login: { match: POST /login, key: [ip], outcomes: [401, 403], limits: 5/1m } }"
		anyFailure = "rules: { bad: { key: [ip], outcomes: 401, limits: 5/1m } }"
		proxied    = "client_ip: { trusted_proxies: [private] }\nrules: { all: { key: [ip], limits: 9/1m } }"
		paidRule   = "{ when: { plan: pro }, key: [api_key], limits: 9/1m }"
		none       = ""
	)
	// behind returns the requests of several programs. A developer has only the first three.
	behind := func(address string, more ...string) (traffic []string) {
		for i, agent := range []string{"curl", "Firefox", "kube-probe", "Safari"} {
			traffic = append(traffic, fmt.Sprintf("GET /%c | 7x | User-Agent: %s | from %s", 'a'+i, agent, address))
		}
		return append(traffic, more...)
	}
	unlistedKeys := func(status int) []string {
		return []string{fmt.Sprint("GET / | X-Api-Key: one | 10x | status ", status), fmt.Sprint("GET / | X-Api-Key: other | 10x | status ", status)}
	}
	const links = `links: { match: "GET /s/{token}", key: [link], limits: 9/1m }`
	withSecretPath := func(match string) string {
		return "attributes: { link: { path: token, secret: true } }\n" + routes(match, links)
	}
	twoModels := strings.Replace(plans("{ query: model }", "gpt-4o"), "rules: {", `rules: { dated: { when: { plan: "gpt-4o-*" }, limits: 9/1m },`, 1)
	for _, c := range []struct {
		policy  string
		traffic []string
		want    string // a part of the only finding
	}{
		{plans(fromHeader, "por"), []string{"GET / | X-Plan: pro", "GET / | X-Plan: free | 60x", "GET /"},
			"paid has never applied: plan was free (60%), absent (20%) or pro (20%), and never por."},
		{plans(fromHeader, "pro"), []string{"GET / | X-Plan: Pro"}, "plan was Pro (100%), and never pro"},
		{plans(fromHeader, "pro"), []string{"GET / | X-Plan: pro_monthly"}, "and never pro"},
		{plans(fromHeader, "[pro, enterprize]"), []string{"GET / | X-Plan: pro", "GET / | X-Plan: enterprise"}, "A condition never finds its value"},
		{plans(fromHeader, "por"), []string{"GET / | X-Plan: pro | from 192.0.2.1"}, "plan was never por, but had a similar value in 20 requests"},
		{plans(fromHeader, "por"), []string{"GET / | X-Plan: pro | 19x"}, none},
		{plans(fromHeader, "pro"), []string{"GET / | X-Plan: free", "GET / | X-Plan: trial", "GET /"}, none},
		{plans(fromHeader, "pro"), []string{"GET / | X-Plan: Pro", "GET / | X-Plan: pro | 3x"}, none},
		{plans(fromHeader, "[pro, pro_plus]"), []string{"GET / | X-Plan: pro_plus"}, none},
		{plans(fromHeader, "tier2"), []string{"GET / | X-Plan: tier1"}, none},
		{plans("{ query: model }", "small"), []string{"GET /?model=small-fast"}, none},
		{plans(fromHeader, "pro"), []string{"GET / | X-Plan: pro_trial", "GET / | X-Plan: promo"}, none},
		{plans("{ query: model }", "gpt-4o"), []string{"GET /?model=gpt-4o-2024-08-06"}, "plan was gpt-4o-2024-08-06 (100%), and never gpt-4o."},
		{plans("{ query: model }", "claude-sonnet-4"), []string{"GET /?model=claude-sonnet-4-20250514"}, "and never claude-sonnet-4."},
		{plans("{ query: model }", "claude-sonnet-4"), []string{"GET /?model=claude-sonnet-4-5"}, none},
		{plans("{ query: model }", "gpt-4o"), []string{"GET /?model=gpt-4o-mini", "GET /?model=gpt-4o-mini-2024-07-18"}, none},
		{twoModels, []string{"GET /?model=gpt-4o-2024-08-06"}, none},

		{plans("{ header: X-Pln }", "pro"), []string{"GET / | X-Plan: pro"}, "it comes from the header X-Pln, but 20 requests had the header X-Plan."},
		{plans(fromHeader, "pro"), []string{"GET / | X-Customer-Plan: pro"}, "the header X-Customer-Plan"},
		{plans("{ application: true }", "pro"), []string{"GET / | given Plan=pro"}, "had the attribute Plan"},
		{plans("{ application: true }", "pro"), []string{"GET /?plan=pro | X-Plan: pro"}, none},
		{keyFrom("{ header: Api-Key, secret: true }"), []string{"GET / | X-Api-Key: k"}, "had the header X-Api-Key"},
		{keyFrom("{ header: Api-Key, secret: true }"), []string{"GET / | Authorization: Bearer k"}, "had the header Authorization"},
		{keyFrom("{ header: X-Api-Key, secret: true }"), []string{"GET /?api_key=k"}, "had the query parameter api_key"},
		{keyFrom("{ bearer: Authorization }"), []string{"GET / | Authorization: Token k"}, "the header Authorization in another form"},
		{keyFrom("{ header: X-User }"), []string{"GET / | X-User-Id: 7"}, "had the header X-User-Id"},
		{keyFrom("{ cookie: sessionid }"), []string{"GET / | Cookie: a=b; session_id=7"}, "had the cookie session_id"},
		{keyFrom("{ json: email }"), []string{`POST / | body {"user": {"email": "a"}}`}, "had the JSON field user.email"},
		{keyFrom("{ json: user.email }"), []string{`POST / | body {"email": "a"}`}, "had the JSON field email"},
		{keyFrom("{ json: email }"), []string{`POST / | body {"email": null}`, `POST / | body {"email": ""}`, `POST / | body {"cc": [{"email": "a"}]}`}, none},
		{keyFrom("{ json: email }"), []string{`POST / | body {"sk_4eC39": {"email": "a"}}`}, none},
		{keyFrom("{ json: buyer.id }"), []string{`POST / | body {"product": {"id": 7}}`}, none},
		{keyFrom("{ header: shop_sid }"), []string{"GET / | Cookie: a=b; shop_sid=7"}, "but 20 requests had the cookie shop_sid."},
		{plans(fromHeader, "pro"), []string{"GET /signup?plan=pro | Cookie: plan=pro"}, none},
		{keyFrom("{ json: email }"), []string{`POST / | Content-Type: application/x-www-form-urlencoded | body email=a`}, "had the form field email"},
		{keyFrom("{ form: email }"), []string{`POST / | Content-Type: application/x-www-form-urlencoded | body username=a`}, "had the form field username"},
		{keyFrom("{ json: email }"), []string{`POST / | body {"note": "email", "text": "\"email\": a"}`}, none},
		{keyFrom("{ header: Api-Key, secret: true }"), []string{"GET / | X-Api-Key: k", "GET / | Api-Key: k | 3x"}, none},
		{keyFrom("{ header: X-Api-Key, secret: true }"), []string{"GET / | Idempotency-Key: k | Cookie: a=b"}, none},
		{keyFrom("{ header: X-Client-Id }"), []string{"GET / | X-Request-Id: 7 | Authorization: Bearer k"}, none},
		{keyFrom("{ header: X-Agent }"), []string{"GET / | User-Agent: curl"}, none},
		{keyFrom("{ query: page }"), []string{"GET /?per_page=5"}, none},
		{keyFrom("{ header: X-Api-Key, secret: true }, token: { bearer: Authorization }"), []string{"GET / | Authorization: Bearer k"}, none},

		{withCustomers(paidRule), unlistedKeys(200), "The table customers has never had the row: 20 requests looked up api_key in it."},
		{withCustomers(paidRule), append(unlistedKeys(200), "GET / | X-Api-Key: known | 1x"), none},
		{withCustomers(paidRule), append(unlistedKeys(401), "GET /"), none},
		{withCustomers(paidRule), append(unlistedKeys(401), unlistedKeys(0)...), none},
		{withCustomers(paidRule), []string{"GET / | X-Api-Key: other"}, none},
		{strings.Replace(withCustomers(paidRule), "customers.csv", "empty.csv", 1), unlistedKeys(200), none},
		{withCustomers("{ when: { plan: pro }, key: [ip], limits: blocked }"), unlistedKeys(200), none},

		{routes("POST /login"), []string{"POST /api/login"}, "own has never applied: no request matched POST /login, but POST /api/login had 20 requests."},
		{routes("POST /login", "api: { match: /api/, limits: 5/1m }"), []string{"POST /api/v1/login"}, "POST /api/v1/login had"},
		{routes("POST /login"), []string{"POST /shop/login", "GET /shop/items"}, "POST /shop/login had"},
		{routes("POST /api/login"), []string{"POST /login"}, "but POST /login had"},
		{routes(`"GET /v1/items/{id}"`), []string{"GET /api/v1/items/secret"}, "but GET /api/v1/items/{id} had"},
		{routes("GET /api/v1/projects"), []string{"GET /v1/projects"}, "but GET /v1/projects had"},
		{routes("GET /v2/projects"), []string{"GET /v1/projects", "GET /api/v1/projects"}, none},
		{routes("GET /api/v2/projects"), []string{"GET /api/v1/projects"}, none},
		{withSecretPath("POST /login"), []string{"POST /shop/login", "GET /shop/items"}, "POST /shop/login had"},
		{withSecretPath("/api/search"), []string{"GET /search", "GET /api/items"}, none},
		{routes("/api"), []string{"GET /api/items"}, "no request matched /api, but GET /api/items had"},
		{routes("/admin"), []string{"GET /admin/users/7"}, "GET /admin/users/… had"},
		{routes("POST /logn"), []string{"POST /login"}, "but POST /login had"},
		{routes("GET /login"), []string{"POST /login"}, "but POST /login had"},
		{routes("[POST /login, POST /singup]"), []string{"POST /login", "POST /signup"}, "The pattern POST /singup of own has never matched a route of your API"},
		{routes("api.example.com/items"), []string{"GET http://backend:8080/items"}, "but GET backend/items had"},
		{routes("api.exmaple.com/"), []string{"GET http://api.example.com/items"}, "but GET api.example.com/… had"},
		{exempting("GET /health"), []string{"GET /healthz"}, "The exemption GET /health has never matched"},
		{routes("POST /login"), []string{"POST /api/login", "POST /login | 3x"}, none},
		{routes("POST /login"), []string{"POST /api/login | status 404", "POST /api/login | status 0"}, none},
		{routes("POST /login"), []string{"POST /api/login | status 404", "POST /api/login"}, "POST /api/login had 20 requests"},
		{routes("POST /login"), []string{"GET /scan | status 404", "POST /api/login | status 0"}, "POST /api/login had 20 requests"},
		{routes("GET /search"), []string{"GET /users/search"}, none},
		{routes("GET /search"), []string{"GET /users/search", "GET /users/7", "GET /items"}, none},
		{routes("POST /cards"), []string{"POST /carts"}, none},
		{routes("POST /login", "api: { match: POST /api/login, limits: 5/1m }"), []string{"POST /api/login"}, none},
		{routes("POST /login"), []string{"GET /login", "POST /logout", "POST /admin/login"}, none},
		{routes("POST /exports"), []string{"GET /exports", "POST /projects/7/exports", "POST /exports/7/cancel"}, none},
		{routes("GET /items"), []string{"GET /items/7", "GET /items/recent"}, none},
		{routes("/search"), []string{"GET /api/users/search", "GET /api/items"}, none},
		{routes("/api/search"), []string{"GET /search", "GET /api/items"}, none},
		{routes("/v1/"), []string{"GET /v2/items"}, none},
		{routes(`"DELETE /items/{id}"`), []string{"PUT /items/7"}, none},
		{routes("admin.example.com/"), []string{"GET http://www.example.com/items"}, none},
		{routes("admin.example.com/login", "www: { match: www.example.com/, limits: 5/1m }"), []string{"POST http://www.example.com/login"}, none},

		{failures, []string{"POST /login | status 400", "POST /login | 60x"}, "its outcomes are 401 and 403, but 20 requests got 400."},
		{failures, []string{"POST /login | status 400", "POST /login | status 401 | 3x"}, none},
		{failures, []string{"POST /login", "POST /login | status 502", "POST /login | status 429"}, none},
		{anyFailure, []string{"POST /login | status 403"}, "got 403"},
		{anyFailure, []string{"POST /orders | status 400", "GET /items | 60x"}, none},
		{strings.Replace(anyFailure, "401", "500", 1), []string{"GET /items | status 502"}, none},
		{strings.Replace(anyFailure, "401", "404", 1), []string{"GET /items | status 401"}, none},

		{exempting("GET /"), []string{"GET /items", "POST /items"}, "The exemption GET / takes 50% of all requests, on routes such as GET /items."},
		{exempting("/api/"), []string{"GET /api/items"}, "The exemption /api/ takes 100%"},
		{exempting("/api/"), []string{"GET /api/items", "GET /items"}, none},
		{exempting("/public/"), []string{"GET /public/app.js"}, none},
		{exempting(`"GET /{rest...}"`), []string{"GET /items"}, none},
		{exempting("{ ip: 10.0.0.0/8 }"), behind("10.0.0.1"), "The exemption ip: 10.0.0.0/8 takes 100%"},
		{exempting("{ ip: 10.0.0.0/8 }"), append(behind("10.0.0.1")[:3], "GET /d | from 10.0.0.1"), none},
		{exempting("{ ip: 10.0.0.0/8 }"), behind("10.0.0.1", "GET /a | from 10.0.0.2"), none},
		{exempting("{ ip: 10.0.0.0/8 }"), behind("10.0.0.1", "GET /a"), none},
		{exempting("GET /"), []string{"GET /"}, none},
		{exempting("OPTIONS /"), []string{"OPTIONS /items", "OPTIONS /orders"}, none},
		{exempting("/static/, /healthz"), []string{"GET /static/app.js", "GET /static/site.css", "GET /healthz"}, none},

		{proxied, behind("127.0.0.1"), "ip has always been 127.0.0.1, in 28 requests."},
		{proxied, behind("127.0.0.1")[:3], none},
		{proxied, behind("10.0.0.1", "GET / | from 10.0.0.1 | X-Forwarded-For: 192.0.2.1 | 4x"), none},
		{proxied, behind("10.0.0.1 | X-Forwarded-For: 10.0.0.7"), none},
		{proxied, behind("10.0.0.1", "GET / | from 10.0.0.2"), none},
		{proxied, behind("192.0.2.1"), none},
	} {
		w := policytest.WatchRules(t, c.policy)
		for _, traffic := range c.traffic {
			w.Send(traffic)
		}
		if got := w.Findings(); !strings.Contains(got, c.want) || (got == "") != (c.want == none) || strings.Contains(got, "\n") {
			t.Errorf("%s\nafter %q has the findings\n%s\nwant only %q", c.policy, c.traffic, got, c.want)
		}
		before := subjects(w)
		if w.Scan(http.StatusNotFound); subjects(w) != before {
			t.Errorf("%s\nafter %q and a scanner has the findings\n%s\nwant those about %q", c.policy, c.traffic, w.Findings(), before)
		}
	}
}

const keycloak = `{"realm_access":{"roles":["offline_access","pro"]},"resource_access":{"account":{"roles":["view-profile"]}}}`

func TestTheItemsOfAListAreValues(t *testing.T) {
	w := policytest.Watch(t, policytest.ParseWithKeys(t, "name: p\njwt: { issuer: id, audience: api, jwks_file: jwks.json }\n"+plans("{ claim: realm_access.roles }", "por")))
	w.Send("GET / | " + policytest.BearerWith(t, keycloak))
	w.Send("GET / | 10x | " + policytest.BearerWith(t, `{"realm_access":{"roles":["offline_access"]}}`))
	w.Send("GET / | 10x")
	const want = "paid has never applied: plan was offline_access (75%), pro (50%) or absent (25%), and never por."
	if got := w.Findings(); got != want {
		t.Errorf("the findings are %q, want %q", got, want)
	}
}

func TestFindingsOfTokens(t *testing.T) {
	with := func(claims string) string { return "GET / | " + policytest.BearerWith(t, claims) }
	forged := "GET / | Authorization: Bearer " + policytest.SignedToken(t, policytest.ForgersKey, "k1", `{"plan":"pro"}`)
	for _, c := range []struct {
		claim   string
		traffic []string
		want    string
	}{
		{"plan", []string{with(`{"org":{"plan":"pro"}}`)}, "plan has never been present: it comes from the claim plan, but 20 requests had the claim org.plan."},
		{"org.plan", []string{with(`{"plan":"pro"}`)}, "plan has never been present: it comes from the claim org.plan, but 20 requests had the claim plan."},
		{"plan", []string{with(`{"https://example.com/plan":"pro"}`)},
			"plan has never been present: it comes from the claim plan, but 20 requests had the claim https://example.com/plan."},
		{"org.plan", []string{with(`{"org":{"plan":null,"name":"acme"}}`), with(`{"sub":"ann"}`)}, ""},

		{"realm_access.role", []string{with(keycloak)},
			"plan has never been present: it comes from the claim realm_access.role, but 20 requests had the claim realm_access.roles."},
		{"realm_access.roles", []string{with(keycloak)}, ""},

		{"plan", []string{with(`{"aud":"shop"}`)}, "No claim has ever been present: 20 requests had a token, but its aud is not an audience of the policy."},
		{"plan", []string{forged}, "No claim has ever been present: 20 requests had a token, but its signature does not match."},
		{"plan", []string{with(`{"aud":"shop"}`), with(`{"sub":"ann"}`) + " | 1x"}, ""},
		{"plan", []string{forged + " | status 401", forged + " | status 0"}, ""},
		{"plan", []string{with(`{"exp":1}`), "GET / | Authorization: Bearer opaque"}, ""},
	} {
		w := policytest.Watch(t, policytest.ParseWithKeys(t, "name: p\njwt: { issuer: id, audience: api, jwks_file: jwks.json }\n"+plans("{ claim: "+c.claim+" }", "pro")))
		for _, traffic := range c.traffic {
			w.Send(traffic)
		}
		if got := w.Findings(); got != c.want {
			t.Errorf("claim: %s after %q has the findings %q, want %q", c.claim, c.traffic, got, c.want)
		}
	}
}

// Each request comes from another address. Apart from those of the rare customers, which are 1 in 2,000, they suggest a mistake.
func TestWhatIsRareOnABusyAPIStillWorks(t *testing.T) {
	for _, c := range []struct{ policy, common, rare string }{
		{plans("{ header: X-Plan }", "pro"), "X-Plan: pro_monthly", "X-Plan: pro"},
		{keyFrom("{ header: X-Api-Key, secret: true }"), "Authorization: Bearer k", "X-Api-Key: k"},
	} {
		w := policytest.WatchRules(t, c.policy)
		var plan policy.Plan
		common, rare := policytest.NewRequest(t, "GET /", c.common), policytest.NewRequest(t, "GET /", c.rare)
		for i := range 20_000 {
			r := common
			if i%2000 == 1999 {
				r = rare
			} else if i == 1000 && w.Findings() == "" {
				t.Errorf("%s has no finding with only %s", c.policy, c.common)
			}
			r.Peer = netip.AddrFrom4([4]byte{198, 51, byte(i >> 8), byte(i)})
			_ = w.Plan(r, policytest.Now, &plan)
			plan.Count(0)
		}
		if got := w.Findings(); got != "" {
			t.Errorf("%s has the findings %q, want none, because some callers send %s", c.policy, got, c.rare)
		}
	}
}

func TestRequestsUnderNoRuleAreCounted(t *testing.T) {
	w := policytest.WatchRules(t, `exempt: GET /healthz
attributes: { plan: { header: X-Plan } }
key: [ip]
rules: { free: { when: { plan: free }, limits: 9/1m }, pro: { when: { plan: pro }, limits: unlimited } }`)
	for _, traffic := range []string{"GET / | X-Plan: free | 4x", "GET / | X-Plan: pro | 2x", "GET / | X-Plan: team | 3x", "GET /healthz | 1x"} {
		w.Send(traffic)
	}
	if r := w.Report(); r.Requests != 10 || r.Exempt != 1 || r.NoRule != 3 {
		t.Errorf("%d requests, %d exempt and %d under no rule; want 10, 1 and 3", r.Requests, r.Exempt, r.NoRule)
	}
}

func TestAReloadKeepsTheCountsOfTheSamePolicy(t *testing.T) {
	const rules = `exempt: GET /
attributes: { id: { bearer: Authorization } }
rules: { all: { key: [id, ip], limits: 9/1m }, login: { match: POST /login, key: [ip], limits: 1/1m } }`
	for edited, want := range map[string]struct{ requests, findings int }{
		rules:                   {40, 3},
		"# a comment\n" + rules: {40, 3},
		strings.Replace(rules, "9/1m", "8/1m", 1): {20, 0},
	} {
		w := policytest.WatchRules(t, rules)
		sendHalf := func() {
			w.Send("POST /api/login | Authorization: Token k | 10x")
			w.Send("GET /items | 10x")
		}
		sendHalf()
		reloaded := policytest.Parse(t, "name: p\nclient_ip: { trusted_proxies: [] }\n"+edited)
		reloaded.Watch(policytest.Day.Add(time.Hour), w.Policy)
		w.Policy = reloaded
		sendHalf()
		if r := w.Report(); int(r.Requests) != want.requests || len(r.Findings) != want.findings {
			t.Errorf("%s\nhas %d requests and the findings %q, want %+v", edited, r.Requests, w.Findings(), want)
		}
	}
}

func TestRulesAreCountedExactly(t *testing.T) {
	w := policytest.WatchRules(t, `exempt: GET /healthz
attributes: { user: { header: X-User }, plan: { header: X-Plan }, email: { json: email } }
rules:
  all: { key: [user, ip], limits: 9/1m }
  reset: { match: POST /reset, key: [email], limits: 1/1m }
  staff: { when: { plan: staff }, limits: unlimited }`)
	for _, traffic := range []string{"GET / | X-User: 7 | 6x", "POST /reset | 1x", "POST /reset | body { | 1x", "GET /healthz | 3x", "GET / | X-Plan: staff | 2x"} {
		w.Send(traffic)
	}
	report := w.Report()
	got := fmt.Sprintln(report.Requests, report.Exempt, report.NoRule)
	for _, r := range report.Rules {
		got += fmt.Sprintln(r.Rule, r.AppliesTo, r.Limits, r.Requests, r.CountedBy)
	}
	const want = `13 3 0
all every request [9/1m] 8 [{user 0.75} {ip 0.25}]
reset POST /reset [1/1m] 2 [{(no key) 0.5} {(unreadable) 0.5}]
staff plan is staff [unlimited] 2 [{(unlimited) 1}]
`
	if got != want {
		t.Errorf("the report is\n%swant\n%s", got, want)
	}
}

func TestAQuietRouteOfABusyAPIIsSampledWhole(t *testing.T) {
	w := policytest.WatchRules(t, routes("POST /login"))
	var plan policy.Plan
	busy, quiet := policytest.NewRequest(t, "GET /api/items/7"), policytest.NewRequest(t, "POST /api/login")
	for i := range 20_000 {
		r := busy
		if i%1000 == 999 {
			r = quiet
			r.Peer = netip.AddrFrom4([4]byte{198, 51, 100, byte(i / 1000)})
		}
		_ = w.Plan(r, policytest.Now, &plan)
		plan.Count(0)
	}
	if got := w.Findings(); !strings.Contains(got, "POST /api/login had 20 requests") {
		t.Errorf("the findings are %q, want one with all 20 requests", got)
	}
}

func TestReportsHaveNoSecretAndNoValueOfOneCaller(t *testing.T) {
	w := policytest.WatchRules(t, `attributes:
  token: { header: X-Api-Key, secret: true }
  raw: { header: X-Auth-Token }
  plan: { header: X-Plan }
  hook: { path: hook, secret: true }
key: [token, ip]
rules:
  staff: { when: { raw: hushone }, limits: 9/1m }
  paid: { when: { plan: pro }, limits: 9/1m }
  hooks: { match: "POST /hooks/{hook}", key: [hook], limits: 9/1m }`)
	w.Send("GET / | X-Auth-Token: hushtwo | X-Plan: free")
	w.Send("GET / | X-Api-Key: hushthree | X-Plan: hushfour") // one caller, from many addresses
	w.Send("POST /api/hooks/hushfive")
	text, _ := json.Marshal(w.Report())
	if got := string(text); strings.Contains(got, "hush") || !strings.Contains(got, `"free"`) || !strings.Contains(got, "POST /api/hooks/{hook}") {
		t.Errorf("the report is %s, want the plan free and the route, but nothing that begins with hush", got)
	}
}

// Each secret looks like a word, and its request misses the pattern that has it.
func TestRoutesHideOnlyWhatMayBeASecret(t *testing.T) {
	for _, c := range []struct{ pattern, request, want string }{
		{"GET /s/{token}", "GET /items", "GET /items"},
		{"GET /s/{token}", "GET /api/v1/items/recent", "GET /api/v1/items/*"},
		{"GET /s/{token}", "POST /s/hush", "POST /s/*"},
		{"GET /files/share/{token}", "GET /s/hush", "GET /s/*"},
		{"GET /api/s/{token}", "GET /share/hush/send", "GET /share/*/*"},
		{"GET /{token}/send", "POST /hush/send", "POST /*/*"},
		{"GET /api/{token...}", "POST /api/hush", "POST /api/*"},
	} {
		w := policytest.WatchRules(t, fmt.Sprintf("attributes: { link: { path: token, secret: true } }\n%s",
			routes("[/s, /api, /send]", fmt.Sprintf("links: { match: %q, key: [link], limits: 9/1m }", c.pattern))))
		w.Send(c.request)
		report := w.Report()
		_, counts := w.Evidence()
		if want := []findings.Route{{Route: c.want, Requests: 20}}; !slices.Equal(report.OtherRoutes, want) || strings.Contains(fmt.Sprint(report, counts), "hush") {
			t.Errorf("with %s, %s has the report %+v and the counts %+v; want the route %s, and no secret", c.pattern, c.request, report, counts, c.want)
		}
	}
}
