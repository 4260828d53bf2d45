package middleware

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// answerWith responds with a status, and with the names and values of headers.
func answerWith(status int, header ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(header); i += 2 {
			w.Header().Set(header[i], header[i+1])
		}
		w.WriteHeader(status)
	}
}

// passing sends a request some times, and returns how many have passed the limits. A body may follow the target.
func passing(limit func(http.Handler) http.Handler, api http.Handler, line string, times int) (passed int) {
	method, target, _ := strings.Cut(line, " ")
	target, body, _ := strings.Cut(target, " ")
	for range times {
		w := httptest.NewRecorder()
		limit(api).ServeHTTP(w, httptest.NewRequest(method, target, strings.NewReader(body)))
		if w.Code != http.StatusTooManyRequests {
			passed++
		}
	}
	return passed
}

func TestASpellingIsFreeOnlyIfTheResponseShowsAnotherRoute(t *testing.T) {
	const login, download = "match: POST /login, limits: 3/1h", "match: /download/, limits: 3/1h"
	const free, counted = 10, 3
	for name, c := range map[string]struct {
		rule, line string
		api        http.HandlerFunc
		want       int
	}{
		"FastAPI adds a slash":   {"match: POST /signup/, limits: 3/1d", "POST /signup?a=b%20c", answerWith(307, "Location", "http://example.com/signup/?a=b+c"), free},
		"Django adds a slash":    {"match: /signup/, limits: 3/1d requests", "POST /signup", answerWith(301, "Location", "/signup/"), free},
		"the same with a body":   {"match: POST /signup/, limits: 3/1d", "POST /signup a=b", answerWith(307, "Location", "/signup/"), free},
		"Go adds a slash":        {"match: /v1/docs/, limits: 3/1d", "GET /v1/docs", answerWith(301, "Location", "docs/"), free},
		"a guess in a header":    {login, "POST /Login", answerWith(404), counted},
		"no such method":         {login, "POST /login.json", answerWith(405), free},
		"a quota for successes":  {login + ", outcomes: 2xx", "POST /Login", answerWith(405), free},
		"served":                 {login, "POST /Login", answerWith(200), counted},
		"a wrong password":       {login, "POST /Login", answerWith(302, "Location", "/login"), counted},
		"the same with 303":      {login, "POST /Login", answerWith(303, "Location", "/login"), counted},
		"the same with 307":      {login, "POST /Login", answerWith(307, "Location", "/login?error=1"), counted},
		"a right password":       {login, "POST /Login", answerWith(307, "Location", "/home"), counted},
		"a wrong code":           {"match: /verify, limits: 3/1h", "GET /Verify?code=1", answerWith(302, "Location", "/verify"), counted},
		"a code in the query":    {"match: POST /verify, limits: 3/1h", "POST /Verify?code=1", answerWith(404), counted},
		"a code in the body":     {"match: POST /verify, limits: 3/1h", "POST /Verify code=1", answerWith(404), counted},
		"a download from a CDN":  {download, "GET /Download/a.pdf", answerWith(307, "Location", "https://cdn.example.com/download/a.pdf"), counted},
		"the same on this host":  {download, "GET /Download/a.pdf", answerWith(307, "Location", "/files/a.pdf"), counted},
		"the same beside it":     {"match: /avatar, limits: 3/1h", "GET /Avatar", answerWith(307, "Location", "/avatar.png"), counted},
		"back to the Referer":    {"match: /verify, limits: 3/1h", "GET /Verify?code=1", answerWith(302, "Location", "/verify?code=1"), counted},
		"a rule for 307":         {login + ", outcomes: [200, 302, 307]", "POST /Login", answerWith(307, "Location", "/login"), counted},
		"a 307 with a lockout":   {login + ", lockout: 1h", "POST /Login", answerWith(307, "Location", "/login"), counted},
		"a wrong token":          {`match: "/reset/{token}", limits: 3/1h`, "GET /Reset/guess", answerWith(404), counted},
		"the same below a route": {"match: /reset/, limits: 3/1h", "GET /Reset/guess", answerWith(404), counted},
		"a rule for 404":         {login + ", outcomes: 4xx", "POST /Login", answerWith(404), counted},
		"a rule for failures":    {login + ", outcomes: { not: 302 }", "POST /Login", answerWith(404), counted},
		"a rule with a lockout":  {login + ", lockout: 1h", "POST /Login", answerWith(404), counted},
		"an exact redirect":      {login, "POST /login", answerWith(307, "Location", "/login/"), counted},
		"an exact 404":           {login, "POST /login", answerWith(404), counted},
		"a price that goes back": {"limits: 100/1h, cost: { GET /reports/: 30 }", "GET /reports", answerWith(405), free},
		"a price for a guess":    {"limits: 100/1h, cost: { GET /reports/: 30 }", "GET /reports", answerWith(404), counted},
		"a price that stays":     {"limits: 100/1h, cost: { GET /reports/: 30 }", "GET /reports", answerWith(200), counted},

		"Rails takes any format": {"match: GET /search, limits: 3/1h", "GET /search.css", answerWith(200, "Content-Type", "application/json"), counted},
		"the same as a map":      {"match: GET /search, limits: 3/1h", "GET /search.map", answerWith(200, "Content-Type", "application/json"), counted},
		"an image as a script":   {"match: GET /chart, limits: 3/1h", "GET /chart.js", answerWith(200, "Content-Type", "image/png"), counted},
		"a price as an asset":    {"limits: 90/1h, cost: { GET /search: 30 }", "GET /search.css", answerWith(200, "Content-Type", "text/html"), counted},
		"a blocked route":        {"match: /admin, limits: blocked, denied: { status: 429 }", "GET /admin.css", answerWith(200, "Content-Type", "text/html"), 1},
	} {
		limit := New(newNode(), parsed(t, "{ a: { "+c.rule+" } }"))
		if got := passing(limit, c.api, c.line, 10); got != c.want {
			t.Errorf("%s: under { %s }, %d of 10 times %s pass, want %d", name, c.rule, got, c.line, c.want)
		}
	}
}

func TestAStaticFileHasNothingToDoWithItsNamesake(t *testing.T) {
	for _, rule := range []string{"match: /app, limits: 2/1h", "match: /app, limits: [2/month fixed_window, 1 concurrent max=1m], lockout: 1h"} {
		for line, api := range map[string]http.HandlerFunc{
			"GET /app.js":     answerWith(200, "Content-Type", "text/javascript; charset=utf-8"),
			"GET /app.min.js": answerWith(304),
			"GET /app.js.map": answerWith(200, "Content-Type", "application/json"),
			"HEAD /app.CSS":   answerWith(200, "Content-Type", "text/css"),
			"GET /app.woff2":  answerWith(200, "Content-Type", "application/octet-stream"),
			"GET /app.webp":   answerWith(200, "Content-Type", "text/plain", "Last-Modified", "Sat, 09 Jan 2027 12:00:00 GMT"),
			"GET /app.map":    answerWith(200, "Content-Type", "application/json", "Accept-Ranges", "bytes"),
			"GET /app.png":    answerWith(404, "Content-Type", "text/html"),
			"GET /app.svg":    answerWith(302, "Location", "/login"),
		} {
			limit := New(newNode(), parsed(t, "{ a: { "+rule+" } }"))
			before, pages, after := passing(limit, api, line, 5), passing(limit, answerWith(200), "GET /app", 5), passing(limit, api, line, 5)
			if before != 5 || pages != 2 || after != 5 {
				t.Errorf("under { %s }, %s passes %d of 5 times, then /app %d, then it again %d, want 5, 2 and 5", rule, line, before, pages, after)
			}
		}
	}
}

func TestAFallbackPageLimitsNoStaticFile(t *testing.T) {
	page, script := answerWith(200, "Content-Type", "text/html"), answerWith(200, "Content-Type", "text/javascript")

	limit := New(newNode(), parsed(t, "{ a: { match: /app, limits: 3/1h } }"))
	passing(limit, page, "GET /app.png", 1)
	passing(limit, page, "GET /app", 5)
	if got := passing(limit, script, "GET /app.js", 5); got != 5 {
		t.Errorf("after a page at /app.png, /app.js passes %d of 5 times, want 5", got)
	}

	limit = New(newNode(), parsed(t, "{ a: { match: /app, limits: 3/1h } }"))
	passing(limit, page, "GET /app.js", 1) // as during a deployment
	passing(limit, script, "GET /app.js", 1)
	passing(limit, page, "GET /app", 5)
	if got := passing(limit, script, "GET /app.js", 5); got != 5 {
		t.Errorf("once /app.js is a script again, it passes %d of 5 times, want 5", got)
	}

	limit = New(newNode(), parsed(t, "{ a: { match: /app, limits: 3/1h } }"))
	passing(limit, page, "GET /app.js", 2)
	passing(limit, answerWith(304), "GET /app.js", 1)
	passing(limit, page, "GET /app", 5)
	if got := passing(limit, page, "GET /app.js", 5); got != 0 {
		t.Errorf("after a 304, the route is served %d times as /app.js beyond its limit, want 0", got)
	}
}

func TestAnotherRouteResetsNoCounter(t *testing.T) {
	limit := New(newNode(), parsed(t, "{ a: { match: /login/, limits: 3/1h, outcomes: { count: 401, clear: [200, 3xx] } } }"))
	passing(limit, answerWith(401), "POST /login/", 2)
	passing(limit, answerWith(307, "Location", "/login/"), "POST /login", 1)
	passing(limit, answerWith(200, "Content-Type", "text/css"), "GET /login.css", 1)
	passing(limit, answerWith(200, "Content-Type", "text/html"), "POST /Login/", 1) // a catch-all
	if got := passing(limit, answerWith(401), "POST /login/", 5); got != 1 {
		t.Errorf("%d more wrong passwords pass, want 1", got)
	}
}
