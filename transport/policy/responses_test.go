package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/describe"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const limitsByWindow = head + `
key: [ip]
rules:
  all: { limits: [5/1m, 100/1h] }
  login: { match: /login, limits: 3/1m }
  trial: { limits: 1/1h, shadow: true }
  files: { match: /files, limits: 7/month fixed_window }
`

func TestHeadersForEachWindow(t *testing.T) {
	p := policytest.Parse(t, limitsByWindow+`
headers:
  X-RateLimit-Limit-Minute: ${limit/1m}
  X-RateLimit-Remaining-Minute: ${remaining/1m}
  X-RateLimit-Limit-Hour: ${limit/60m}
  X-RateLimit-Remaining-Hour: ${remaining/1h}
  X-Month: ${remaining/month} of ${limit/month}, again at ${reset_time/month}
`)
	s := newSession(t, p)
	for _, c := range []struct{ request, want string }{
		{"/", "5 4 100 99 -"},
		{"/login", "3 2 100 98 -"}, // the limit that may deny next
		{"/files", "5 2 100 97 6 of 7, again at 2021-03-01T00:00:00.000Z"},
	} {
		a := s.send(1, policytest.NewRequest(t, "GET "+c.request))
		got := strings.Join([]string{headerOf(a, "X-RateLimit-Limit-Minute"), headerOf(a, "X-RateLimit-Remaining-Minute"),
			headerOf(a, "X-RateLimit-Limit-Hour"), headerOf(a, "X-RateLimit-Remaining-Hour"), headerOf(a, "X-Month")}, " ")
		if got != c.want {
			t.Errorf("%s: %s, want %s", c.request, got, c.want)
		}
	}
	s.send(2, policytest.NewRequest(t, "GET /"))
	if a := s.send(1, policytest.NewRequest(t, "GET /")); a.Allowed || headerOf(a, "X-RateLimit-Remaining-Minute") != "0" || headerOf(a, "X-RateLimit-Remaining-Hour") != "95" {
		t.Errorf("got %s\nwant a denial with 0 remaining per minute and 95 per hour", describe.Response(a))
	}
	// If the holder has not sent the state of every limit, only that of the deciding one is known.
	got := mustRender(t, p, policytest.NewRequest(t, "GET /"), policytest.Now, deniedBy(1, 100, 90*time.Second))
	if !strings.Contains(got, "\nX-RateLimit-Remaining-Hour: 0\n") || strings.Contains(got, "Minute") {
		t.Errorf("got %s\nwant only the hourly headers, with 0 remaining", got)
	}
}

func TestRetryAfterAsDate(t *testing.T) {
	p := policytest.Parse(t, head+"key: [ip]\nrules: { r: { limits: 5/1m } }\ndenied: { headers: { Retry-After: \"${retry_after_date}\" } }\n")
	for _, c := range []struct {
		d    transport.Decision
		want string
	}{
		{deniedBy(0, 5, 30*time.Second), "Mon, 01 Feb 2021 16:28:51 GMT"},
		{deniedBy(0, 5, 30*time.Second+time.Microsecond), "Mon, 01 Feb 2021 16:28:52 GMT"},
		{undecided(false), "Mon, 01 Feb 2021 16:28:22 GMT"},
	} {
		if got := mustRender(t, p, policytest.NewRequest(t, "GET /"), policytest.Now, c.d); !strings.Contains(got, "\nRetry-After: "+c.want+"\n") {
			t.Errorf("want %s:\n%s", c.want, got)
		}
	}
}

func TestDenialForGRPC(t *testing.T) {
	p := policytest.Parse(t, head+`
key: [ip]
rules:
  web: { match: /web, limits: 5/1m }
  rpc: { match: /shop.Cart/, limits: 5/1m, denied: { status: 200, headers: { grpc-status: 8, grpc-message: "5 a minute" } } }
denied: { body: '{"error": "slow down"}' }
`)
	for _, c := range []struct {
		uri  string
		d    transport.Decision
		want string
	}{
		{"/web", deniedBy(0, 5, 9*time.Second), "429 Too Many Requests\nX-RateLimit-Limit: 5\nX-RateLimit-Remaining: 0\nX-RateLimit-Reset: 1612196910\nRetry-After: 9\nCache-Control: no-store\nContent-Type: application/json\n\n{\"error\": \"slow down\"}\n"},
		{"/shop.Cart/Add", deniedBy(0, 5, 9*time.Second), "200 OK\nX-RateLimit-Limit: 5\nX-RateLimit-Remaining: 0\nX-RateLimit-Reset: 1612196910\nRetry-After: 9\ngrpc-status: 8\ngrpc-message: 5 a minute\nContent-Type: application/grpc\n"},
		{"/shop.Cart/Add", undecided(false), "200 OK\nRetry-After: 1\ngrpc-status: 14\ngrpc-message: 5 a minute\nContent-Type: application/grpc\n"},
	} {
		if got := mustRender(t, p, policytest.NewRequest(t, "POST "+c.uri), policytest.Now, c.d); got != "HTTP/1.1 "+c.want {
			t.Errorf("%s:\n%s\nwant\n%s", c.uri, got, c.want)
		}
	}
}

func TestCORS(t *testing.T) {
	policy := func(denied string) *Policy {
		return policytest.Parse(t, head+"key: [ip]\nrules: { r: { limits: 5/1m } }\nheaders: { X-Left: \"${remaining}\" }\ndenied: { "+denied+" }\n")
	}
	const always = "Access-Control-Expose-Headers: X-Left, Retry-After\n"
	listed := `cors: [https://app.example.com, "https://*.example.org", "http://localhost:3000"]`
	for _, c := range []struct{ denied, origin, want string }{
		{listed, "https://app.example.com", "Vary: Origin\n" + always + "Access-Control-Allow-Origin: https://app.example.com\nAccess-Control-Allow-Credentials: true\n"},
		{listed, "https://a.b.example.org", "Vary: Origin\n" + always + "Access-Control-Allow-Origin: https://a.b.example.org\nAccess-Control-Allow-Credentials: true\n"},
		{listed, "http://localhost:3000", "Vary: Origin\n" + always + "Access-Control-Allow-Origin: http://localhost:3000\nAccess-Control-Allow-Credentials: true\n"},
		{listed, "https://example.org", "Vary: Origin\n" + always},
		{listed, "https://.example.org", "Vary: Origin\n" + always},
		{listed, "https://x/.example.org", "Vary: Origin\n" + always},
		{listed, "https://x\r\nA: b.example.org", "Vary: Origin\n" + always},
		{listed, "http://app.example.com", "Vary: Origin\n" + always},
		{listed, "", "Vary: Origin\n" + always},
		{`cors: "*"`, "https://other.example", "Access-Control-Allow-Origin: *\n" + always},
		{`cors: https://app.example.com, headers: { Vary: Accept }`, "", "Vary: Accept, Origin\n" + always},
		{`cors: []`, "https://app.example.com", ""},
	} {
		r := policytest.NewRequest(t, "GET /")
		if c.origin != "" {
			r = policytest.NewRequest(t, "GET /", "Origin: "+c.origin)
		}
		got := mustRender(t, policy(c.denied), r, policytest.Now, deniedBy(0, 5, 9*time.Second))
		_, got, _ = strings.Cut(got, "Retry-After: 9\n")
		got, _, _ = strings.Cut(got, "Cache-Control:")
		if got != c.want {
			t.Errorf("%s from %q:\n%swant\n%s", c.denied, c.origin, got, c.want)
		}
		if got := mustRender(t, policy(c.denied), r, policytest.Now, allowedBy(0, 5, 4, 0)); got != "HTTP/1.1 200 OK\nX-Left: 4\n" {
			t.Errorf("an allowed request has CORS headers, want them left to the backend: %s", got)
		}
	}
	// The native API names the origin as an attribute.
	r := &request.Request{Method: "GET", URI: "/", Attributes: map[string]string{"ip": "192.0.2.1", "origin": "https://app.example.com"}}
	if got := mustRender(t, policy(listed), r, policytest.Now, undecided(false)); !strings.Contains(got, "503 Service Unavailable") || !strings.Contains(got, "Allow-Origin: https://app.example.com\n") {
		t.Errorf("no node could decide:\n%s", got)
	}
}

func TestMessagesSense(t *testing.T) {
	ok := top + "rules:\n" + rest
	retry := "Retry-After: ${retry_after}, or ${retry_after_date}"
	runMessages(t, []messageCase{
		{"a moment as seconds", ok + "denied: { headers: { Retry-After: \"${reset_unix}\" } }\n",
			[]string{"7:36+13 Retry-After: ${reset_unix} is a Unix timestamp, but clients read it as seconds to wait: more than 50 years | " + retry}},
		{"a count as seconds", ok + "headers: { Retry-After: \"${limit}\" }\n", []string{"7:26+8 Retry-After: ${limit} is neither seconds nor an HTTP date | " + retry}},
		{"another form of date", ok + "headers: { Retry-After: \"${reset_time}\" }\n", []string{"7:26+13 Retry-After: ${reset_time} is neither seconds nor an HTTP date | " + retry}},
		{"seconds with a unit", ok + "headers: { Retry-After: \"${retry_after}s\" }\n",
			[]string{`7:26+15 warning: Retry-After: clients cannot parse "30s": it must be a number of seconds or an HTTP date | ` + retry}},
		{"good ones", ok + "headers: { Retry-After: 60, A: \"${reset}\" }\ndenied: { headers: { Retry-After: \"${reset}\" } }\n", nil},
		{"the two headers of the draft", ok + "headers: { RateLimit: \"${ratelimit_policy}\", RateLimit-Policy: \"${ratelimit}\" }\n", []string{
			"7:24+19 RateLimit: ${ratelimit_policy} belongs in the other RateLimit header | ${ratelimit}",
			"7:65+12 RateLimit-Policy: ${ratelimit} belongs in the other RateLimit header | ${ratelimit_policy}"}},
		{"a window that no limit has", ok + "headers: { X-Hour: \"${remaining/1h}\" }\n", []string{"7:21+15 ${remaining/1h}: no limit has this window | windows in this policy: 1m"}},
		{"a window in a body", ok + "denied: { body: \"${remaining/1m} left\" }\n",
			[]string{"7:18+15 ${remaining/1m} can only be used in a header, which is omitted when that limit did not count the request"}},
		{"grpc", ok + "denied: { headers: { grpc-status: RESOURCE_EXHAUSTED } }\n",
			[]string{`7:35+18 grpc-status "RESOURCE_EXHAUSTED": must be a number from 1 to 16; 8 is RESOURCE_EXHAUSTED | grpc-status: 8`}},
		{"grpc with another status", ok + "denied: { headers: { grpc-status: 8 } }\n",
			[]string{`7:11+7 warning: gRPC clients read grpc-status only with status 200 | status: 200`}},
		{"grpc with a body", ok + "denied: { status: 200, headers: { grpc-status: 8 }, body: no }\n",
			[]string{`7:53+4 a gRPC denial cannot have a body | headers: { grpc-message: too many requests }`}},
		{"grpc that loses its status", ok + "  x: { limits: 5/1m, denied: { headers: { grpc-status: ~ } } }\ndenied: { status: 200, headers: { grpc-status: 8 } }\n",
			[]string{`7:32+7 status 200 is only for gRPC clients, and requires a grpc-status header | status: 429`}},
		{"letters that Latin-1 has not", ok + "denied: { headers: { Content-Type: text/html }, body: \"<p>Слишком\" }\n",
			[]string{`7:49+4 warning: many clients decode text/html as Latin-1, which garbles the body's non-ASCII characters | Content-Type: text/html; charset=utf-8`}},
		{"origins", ok + "denied: { cors: [app.example.com, https://app.example.com/, https://App.example.com:443, \"null\", https://ü.example, web] }\n", []string{
			`7:18+15 cors "app.example.com": an origin must include a scheme | https://app.example.com`,
			`7:35+24 cors "https://app.example.com/": browsers send this origin in a different form | https://app.example.com`,
			`7:61+27 cors "https://App.example.com:443": browsers send this origin in a different form | https://app.example.com`,
			`7:91+4 cors "null": any page can send this origin | use "*" to allow every origin`,
			`7:98+17 cors "https://ü.example": not a valid origin; write international domain names in Punycode (xn--…) | https://app.example.com`,
			`7:117+3 cors "web": not a valid origin | https://app.example.com`}},
		{"every origin and one", ok + "denied: { cors: [\"*\", https://a.example] }\n", []string{`7:11+4 cors: * allows every origin and cannot be combined with other origins | cors: "*"`}},
		{"cors and its header", ok + "denied: { cors: \"*\", headers: { Access-Control-Allow-Origin: \"*\" } }\n",
			[]string{`7:22+7 cors already sends Access-Control-Allow-Origin, so headers cannot also set it | remove the header`}},
		{"a list as an origin", ok + "denied: { headers: { Access-Control-Allow-Origin: \"https://a.example, https://b.example\" } }\n",
			[]string{`7:52+36 warning: Access-Control-Allow-Origin: browsers accept a single origin or *, not a list | denied: { cors: [https://app.example.com, https://www.example.com] }`}},
	})
}

func TestManualHasEveryTemplateValue(t *testing.T) {
	page := string(policytest.ReadFile(t, "../../docs/reference/responses.md"))
	for _, name := range response.ValueNames() {
		if !strings.Contains(page, "`${"+name+"}`") {
			t.Errorf("the page does not have ${%s}", name)
		}
	}
}
