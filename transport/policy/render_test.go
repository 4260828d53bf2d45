package policy_test

import (
	"encoding/json"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/describe"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const head = `
name: p
attributes: { user: { header: X-User-Id } }
`

const twoKeys = head + `
rules:
  mine: { key: [user], limits: [10/1m, 100/1h] }
  all: { key: [ip], limits: 50/1m, denied: { status: 403, headers: { X-Why: "${rule}" }, body: "no ${limit}" } }
headers: { X-Limit: "${limit} ${remaining} ${reset} ${rule}" }
`

func TestRenderAllowed(t *testing.T) {
	p := policytest.Parse(t, twoKeys)
	r := policytest.NewRequest(t, "GET /", "X-User-Id: 42")
	for _, x := range []struct {
		name string
		d    []transport.Decision
		want string
	}{
		{"the least remaining", []transport.Decision{allowedBy(1, 100, 7, time.Minute), allowedBy(0, 50, 3, time.Second)}, "50 3 1 all"},
		{"ties to the later reset", []transport.Decision{allowedBy(1, 100, 3, time.Minute), allowedBy(0, 50, 3, time.Second)}, "100 3 60 mine"},
		{"what nobody decided does not show", []transport.Decision{allowedBy(0, 10, 7, 10*time.Second), undecided(true)}, "10 7 10 mine"},
	} {
		want := "HTTP/1.1 200 OK\nX-Limit: " + x.want + "\n"
		if got := mustRender(t, p, r, policytest.Now, x.d...); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", x.name, got, want)
		}
	}
	if got := mustRender(t, p, r, policytest.Now, undecided(true), undecided(true)); got != "HTTP/1.1 200 OK\n" {
		t.Errorf("failing open: got\n%s\nwant 200 without headers", got)
	}
}

func TestRenderDenied(t *testing.T) {
	p := policytest.Parse(t, twoKeys)
	r := policytest.NewRequest(t, "GET /", "X-User-Id: 42")
	mine := `HTTP/1.1 429 Too Many Requests
X-Limit: 100 0 90 mine
Retry-After: 90
Cache-Control: no-store
Content-Type: application/problem+json

{"type":"https://iana.org/assignments/http-problem-types#quota-exceeded","title":"Request cannot be satisfied as assigned quota has been exceeded","status":429,"violated-policies":[NAMES]}
`
	all := "HTTP/1.1 403 Forbidden\nX-Limit: 50 0 20 all\nRetry-After: 20\nX-Why: all\nCache-Control: no-store\nContent-Type: text/plain; charset=utf-8\n\nno 50\n"
	never := deniedBy(0, 50, 0)
	never.Never = true
	for _, x := range []struct {
		name string
		d    []transport.Decision
		want string
	}{
		{"one denies", []transport.Decision{deniedBy(1, 100, 90*time.Second), allowedBy(0, 50, 0, time.Hour)}, strings.Replace(mine, "NAMES", `"mine-1h"`, 1)},
		{"the longest wait", []transport.Decision{deniedBy(1, 100, 90*time.Second), deniedBy(0, 50, 20*time.Second)}, strings.Replace(mine, "NAMES", `"mine-1h","all"`, 1)},
		{"the other denies", []transport.Decision{allowedBy(1, 100, 1, 0), deniedBy(0, 50, 20*time.Second)}, all},
		{"never is the longest, and says no time", []transport.Decision{deniedBy(1, 100, 90*time.Second), never}, "HTTP/1.1 403 Forbidden\nX-Limit: 50 0 0 all\nX-Why: all\nCache-Control: no-store\nContent-Type: text/plain; charset=utf-8\n\nno 50\n"},
		{"a real denial beats what nobody decided", []transport.Decision{undecided(false), deniedBy(0, 50, 20*time.Second)}, all},
	} {
		if got := mustRender(t, p, r, policytest.Now, x.d...); got != x.want {
			t.Errorf("%s:\n%s\nwant\n%s", x.name, got, x.want)
		}
	}
}

// A request that costs more than its limit gets an explanation, and no retry time.
func TestRenderCostsTooMuch(t *testing.T) {
	for name, c := range map[string]struct{ denied, headers, body string }{
		"the default answer": {"", "Cache-Control: no-store\nContent-Type: application/problem+json", ""},
		"a body with a time": {`{ headers: { Retry-After: 5, X-At: "${retry_after_date}", X-Why: quota }, body: '{"wait":${retry_after}}' }`, "X-Why: quota\nCache-Control: no-store\nContent-Type: application/problem+json", ""},
		"milliseconds":       {`{ headers: { retry-after-ms: "${retry_after_ms}" } }`, "Cache-Control: no-store\nContent-Type: application/problem+json", ""},
		"its type, too":      {`{ headers: { Content-Type: text/html }, body: "<p>${retry_after}" }`, "Cache-Control: no-store\nContent-Type: application/problem+json", ""},
		"a body without one": {`{ body: '{"limit":${limit}}' }`, "Cache-Control: no-store\nContent-Type: application/json", `{"limit":30000}`},
	} {
		file := head + "\nkey: [ip]\nrules: { tokens: { limits: 30000/1m, cost: { header: X-Tokens, default: 1000 } }, old: { match: /old, limits: blocked } }\nheaders: {}\n"
		if c.denied != "" {
			file += "denied: " + c.denied + "\n"
		}
		s := newSession(t, policytest.Parse(t, file))
		if c.body == "" {
			c.body = `{"type":"https://iana.org/assignments/http-problem-types#quota-exceeded","title":"Request cannot be satisfied as assigned quota has been exceeded","status":429,` +
				`"detail":"the request costs 36055, and the limit allows 30000 at once: it will not pass later either","violated-policies":["tokens"]}`
		}
		want := "HTTP/1.1 429 Too Many Requests\n" + c.headers + "\n\n" + c.body + "\n"
		if got := string(describe.Response(s.send(1, policytest.NewRequest(t, "POST /v1/chat", "X-Tokens: 36055")))); got != want {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, want)
		}
		if a := s.send(1, policytest.NewRequest(t, "GET /old")); a.Allowed || strings.Contains(string(describe.Response(a)), "Retry-After") {
			t.Errorf("%s, blocked: got\n%s\nwant a denial without Retry-After", name, describe.Response(a))
		}
	}
}

func TestRenderUnavailable(t *testing.T) {
	p := policytest.Example(t, "web3market")
	want := `HTTP/1.1 503 Service Unavailable
Retry-After: 1
Access-Control-Allow-Origin: *
Access-Control-Expose-Headers: X-RateLimit-Limit, X-RateLimit-Remaining, Retry-After
Cache-Control: no-store
Content-Type: application/json

{
  "success": false,
  "error": "rate_limit_exceeded",
  "message": "Too many requests. Please try again later."
}
`
	r := policytest.NewRequest(t, "GET /verify")
	if got := mustRender(t, p, r, policytest.Now, undecided(false)); got != want {
		t.Errorf("failing closed: got\n%s\nwant\n%s", got, want)
	}
	if got := mustRender(t, p, r, policytest.Now, undecided(true)); got != "HTTP/1.1 200 OK\n" {
		t.Errorf("failing open: got\n%s\nwant 200 without headers", got)
	}
	full := undecided(false)
	full.Via = transport.ViaFull
	if got := mustRender(t, p, r, policytest.Now, full); got != want {
		t.Errorf("memory full: got\n%s\nwant\n%s", got, want)
	}
	p = policytest.Parse(t, head+`
rules: { r: { key: [ip], limits: 5/1m } }
headers: { X-L: "${limit}", X-Static: yes }
denied: { headers: { Retry-After: ~ } }
`)
	want = "HTTP/1.1 503 Service Unavailable\nX-Static: yes\nRetry-After: 1\nCache-Control: no-store\nContent-Type: application/problem+json\n\n" +
		`{"type":"about:blank","title":"Service Unavailable","status":503,"detail":"the rate limiter cannot decide on this request right now; try again shortly"}` + "\n"
	if got := mustRender(t, p, r, policytest.Now, undecided(false)); got != want {
		t.Errorf("the default body: got\n%s\nwant\n%s", got, want)
	}
}

func TestRenderNoRule(t *testing.T) {
	if got := mustRender(t, policytest.Example(t, "web3market"), policytest.NewRequest(t, "GET /other"), policytest.Now); got != "HTTP/1.1 200 OK\n" {
		t.Errorf("got\n%s\nwant 200 without headers", got)
	}
}

func TestRenderDefaults(t *testing.T) {
	p := policytest.Parse(t, head+"rules: { r: { key: [ip], limits: 5/1m } }\n")
	if got := mustRender(t, p, policytest.NewRequest(t, "GET /"), policytest.Now, allowedBy(0, 5, 4, 60*time.Second)); got != "HTTP/1.1 200 OK\nX-RateLimit-Limit: 5\nX-RateLimit-Remaining: 4\nX-RateLimit-Reset: 1612196961\n" {
		t.Errorf("got\n%s\nwant 200 with the default headers", got)
	}
	got := mustRender(t, p, policytest.NewRequest(t, "GET /"), policytest.Now, deniedBy(0, 5, 30*time.Second))
	top, body, _ := strings.Cut(got, "\n\n")
	if top != "HTTP/1.1 429 Too Many Requests\nX-RateLimit-Limit: 5\nX-RateLimit-Remaining: 0\nX-RateLimit-Reset: 1612196931\nRetry-After: 30\nCache-Control: no-store\nContent-Type: application/problem+json" {
		t.Errorf("got\n%s\nwant 429 with the default headers", top)
	}
	var b struct {
		Status   int
		Violated []string `json:"violated-policies"`
	}
	if err := json.Unmarshal([]byte(body), &b); err != nil || b.Status != 429 || len(b.Violated) != 1 || b.Violated[0] != "r" {
		t.Errorf("body = %s (%v), want status 429 and the violated rule r", body, err)
	}
}

func TestRenderHeadersAreLaidOver(t *testing.T) {
	p := policytest.Parse(t, head+`
rules:
  a: { match: /a, key: [ip], limits: 5/1m }
  b: { match: /b, key: [ip], limits: 5/1m, denied: { headers: { x-one: over, X-Two: ~, Content-Type: text/html }, body: "<p>" } }
  c: { match: /c, key: [ip], limits: 5/1m, denied: { headers: { Content-Type: ~ }, body: "c" } }
headers: { X-One: one, X-Two: two }
denied: { headers: { X-Three: three } }
`)
	for uri, want := range map[string]string{
		"/a": "X-One: one\nX-Two: two\nRetry-After: 9\nX-Three: three\nCache-Control: no-store\nContent-Type: application/problem+json\n\n{",
		"/b": "x-one: over\nRetry-After: 9\nX-Three: three\nContent-Type: text/html\nCache-Control: no-store\n\n<p>",
		"/c": "X-One: one\nX-Two: two\nRetry-After: 9\nX-Three: three\nCache-Control: no-store\n\nc",
	} {
		got := mustRender(t, p, policytest.NewRequest(t, "GET "+uri), policytest.Now, deniedBy(0, 5, 9*time.Second))
		if !strings.HasPrefix(got, "HTTP/1.1 429 Too Many Requests\n"+want) {
			t.Errorf("%s: got\n%s\nwant 429 with\n%s", uri, got, want)
		}
	}
	if got := mustRender(t, p, policytest.NewRequest(t, "GET /b"), policytest.Now, allowedBy(0, 5, 1, 0)); got != "HTTP/1.1 200 OK\nX-One: one\nX-Two: two\n" {
		t.Errorf("got\n%s\nwant 200 with only X-One and X-Two", got)
	}
}

func TestRenderShadow(t *testing.T) {
	p := policytest.Parse(t, head+`
rules:
  real: { key: [ip], limits: 5/1m }
  trial: { key: [ip], limits: 1/1m, shadow: true }
  quiet: { match: /q, key: [user], limits: 1/1m, shadow: true }
headers: { X: "${rule} ${remaining}", RateLimit-Policy: "${ratelimit_policy}" }
`)
	s := newSession(t, p)
	for i, want := range []string{"real 4", "real 3", "real 2", "real 1", "real 0"} {
		if a := s.send(1, policytest.NewRequest(t, "GET /")); headerOf(a, "X") != want || headerOf(a, "RateLimit-Policy") != `"real";q=5;w=60` {
			t.Errorf("request %d: got %s\nwant X: %s, and only the enforced rule's policy", i+1, describe.Response(a), want)
		}
	}
	if a := s.send(1, policytest.NewRequest(t, "GET /")); a.Allowed || a.Rule != "real" {
		t.Errorf("the sixth request: got %s\nwant a denial by rule real", describe.Response(a))
	}
	// Even if the holder reports a shadow limit as the deciding one, the response does not show it.
	if got := mustRender(t, p, policytest.NewRequest(t, "GET /"), policytest.Now, allowedBy(1, 1, 0, time.Minute)); got != "HTTP/1.1 200 OK\n" {
		t.Errorf("decided by a shadow limit: got %s\nwant 200 without headers", got)
	}
	// A key with only a shadow rule is never shown, however often it is used.
	s = newSession(t, policytest.Parse(t, head+"\nrules: { quiet: { match: /q, key: [user], limits: 1/1m, shadow: true } }\n"))
	if a := s.send(3, policytest.NewRequest(t, "GET /q", "X-User-Id: 1")); !a.Allowed || len(a.Headers) > 0 || a.By != nil {
		t.Errorf("only a shadow rule: got %s\nwant 200 without headers", describe.Response(a))
	}
}

func TestRenderFields(t *testing.T) {
	p := policytest.Parse(t, head+`
key: [ip]
rules:
  global: { limits: [10/1m, 100/1h] }
  items: { match: /items, limits: 3/1s }
  mine: { key: [user], limits: "4/1m token_bucket burst=9" }
headers: { RateLimit: "${ratelimit}", RateLimit-Policy: "${ratelimit_policy}" }
`)
	s := newSession(t, p)
	a := s.send(1, policytest.NewRequest(t, "GET /items", "X-User-Id: 42"))
	if got, want := headerOf(a, "RateLimit-Policy"), `"global-1m";q=10;w=60, "global-1h";q=100;w=3600, "items";q=3;w=1, "mine";q=4;w=60`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got, want := headerOf(a, "RateLimit"), `"global-1m";a=9;w=60;r=9;t=60, "global-1h";a=99;w=3600;r=99;t=3600, "items";a=2;w=1;r=2;t=1, "mine";a=8;w=15;r=8;t=15`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	// Only the state of the deciding limit is known, so the response has only that.
	got := mustRender(t, p, policytest.NewRequest(t, "GET /"), policytest.Now, deniedBy(1, 100, 90*time.Second))
	if !strings.Contains(got, "\nRateLimit: \"global-1h\";a=0;w=90;r=0;t=90\n") {
		t.Errorf("got %s\nwant only global-1h in RateLimit", got)
	}
	var plan Plan
	q := policytest.Example(t, "web3market")
	if err := q.Plan(policytest.NewRequest(t, "GET /verify"), policytest.Now, &plan); err != nil || plan.Checks[0].Each {
		t.Errorf("web3market asks for the state of every limit")
	}
}

// Times are never early and never late by a second. On a denial the reset and the retry are the
// same number.
func TestRenderRounding(t *testing.T) {
	p := policytest.Parse(t, head+`
rules: { r: { key: [ip], limits: 5/1m } }
headers: { X: "${reset} ${reset_unix} ${retry_after} ${reset_time}" }
`)
	r := rand.New(rand.NewPCG(5, 6))
	for range 5000 {
		now := policytest.Now + bucket.Instant(r.IntN(2e6))
		wait := time.Duration(1+r.IntN(60e6)) * time.Microsecond
		if r.IntN(4) == 0 {
			wait = wait.Round(time.Second) + time.Second
		}
		wait = min(wait, time.Minute)
		var plan Plan
		var a response.Answer
		if err := p.Plan(policytest.NewRequest(t, "GET /"), now, &plan); err != nil {
			t.Fatal(err)
		}
		p.Render(&plan, []transport.Decision{deniedBy(0, 5, wait)}, now, &a)
		f := strings.Fields(headerOf(&a, "X"))
		reset, _ := strconv.ParseInt(f[0], 10, 64)
		unix, _ := strconv.ParseInt(f[1], 10, 64)
		at := int64(now.Add(wait))
		if d := unix*1e6 - at; d < 0 || d >= 1e6 {
			t.Fatalf("now %d, %v: reset_unix %d is off by %d µs", now, wait, unix, d)
		}
		if d := int64(now) + reset*1e6 - at; d < 0 || d >= 1e6 || reset > 60 {
			t.Fatalf("now %d, %v: reset %d is off by %d µs", now, wait, reset, d)
		}
		if f[2] != f[0] {
			t.Fatalf("retry_after = %s, reset = %s; want them equal", f[2], f[0])
		}
		if f[3] != time.Unix(unix, 0).UTC().Format("2006-01-02T15:04:05.000Z") {
			t.Fatalf("reset_time = %s, want Unix time %d", f[3], unix)
		}
	}
	for _, x := range []struct {
		d    transport.Decision
		want string
	}{
		{allowedBy(0, 5, 4, 0), "0 1612196901 1 2021-02-01T16:28:21.000Z"},
		{allowedBy(0, 5, 0, 30*time.Second), "30 1612196931 30 2021-02-01T16:28:51.000Z"},
		{deniedBy(0, 5, 0), "0 1612196901 1 2021-02-01T16:28:21.000Z"},
		{deniedBy(0, 5, time.Microsecond), "1 1612196902 1 2021-02-01T16:28:22.000Z"},
	} {
		if got := mustRender(t, p, policytest.NewRequest(t, "GET /"), policytest.Now, x.d); !strings.Contains(got, "\nX: "+x.want+"\n") {
			t.Errorf("%+v: got\n%s\nwant X: %s", x.d.State, got, x.want)
		}
	}
}

func TestRenderAllocatesNothingTheSecondTime(t *testing.T) {
	p := policytest.Example(t, "web3market")
	var plan Plan
	var a response.Answer
	if err := p.Plan(policytest.NewRequest(t, "GET /verify"), policytest.Now, &plan); err != nil {
		t.Fatal(err)
	}
	denied, allowed := []transport.Decision{deniedBy(0, 120, 34*time.Second)}, []transport.Decision{allowedBy(0, 120, 87, time.Second)}
	p.Render(&plan, denied, policytest.Now, &a)
	kept := headerOf(&a, "Retry-After")
	p.Render(&plan, allowed, policytest.Now, &a)
	if a.Body != nil || !a.Allowed || a.Status != 200 || len(a.Headers) != 2 {
		t.Errorf("an answer used again: %s", describe.Response(&a))
	}
	if kept != "34" {
		t.Errorf("a header's value was overwritten: %q", kept)
	}
	p.Render(&plan, denied, policytest.Now, &a)
	want := string(describe.Response(&a))
	p.Render(&plan, denied, policytest.Now, &a)
	if got := string(describe.Response(&a)); got != want {
		t.Errorf("rendered again: got\n%s\nwant\n%s", got, want)
	}
	for name, d := range map[string][]transport.Decision{"denied": denied, "allowed": allowed} {
		if n := testing.AllocsPerRun(100, func() { p.Render(&plan, d, policytest.Now, &a) }); n > 2 {
			t.Errorf("%s: %v allocations, want at most 2", name, n)
		}
	}
}

func FuzzRender(f *testing.F) {
	f.Add(true, false, 0, uint32(5), uint32(4), int64(1e9), int64(0), uint8(0))
	f.Add(false, true, 0, uint32(5), uint32(4), int64(1e9), int64(0), uint8(0))
	f.Add(false, true, -1, uint32(5), uint32(0), int64(-1), int64(1<<62), uint8(5))
	p := policytest.Parse(f, twoKeys)
	f.Fuzz(func(t *testing.T, ok, never bool, by int, limit, remaining uint32, reset, retry int64, via uint8) {
		d := transport.Decision{Via: transport.Via(via)}
		d.Allowed = ok
		d.Never = never
		d.By = by
		d.State = bucket.State{Limit: limit, Remaining: remaining, Reset: time.Duration(reset), Retry: time.Duration(retry)}
		var plan Plan
		var a response.Answer
		if err := p.Plan(policytest.NewRequest(t, "GET /", "X-User-Id: 42"), policytest.Now, &plan); err != nil {
			t.Fatal(err)
		}
		p.Render(&plan, []transport.Decision{d, d}, policytest.Now, &a)
		if a.Allowed != ok {
			t.Fatalf("%+v: got %s\nwant the response to follow the decision", d, describe.Response(&a))
		}
		if !ok {
			after := headerOf(&a, "Retry-After")
			if n, err := strconv.Atoi(after); (err != nil || n < 1) && !(never && after == "-") {
				t.Fatalf("%+v: got %s\nwant a positive Retry-After", d, describe.Response(&a))
			}
		}
	})
}
