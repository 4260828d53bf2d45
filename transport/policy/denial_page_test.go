package policy_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const acceptOfFirefox = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"

// denialFor returns the response of a policy with one rule and this `denied`.
func denialFor(t *testing.T, denied, accept string, d transport.Decision) (http.Header, string) {
	t.Helper()
	p := policytest.Parse(t, "name: p\nkey: [ip]\nrules: { all: { limits: 5/1m } }\ndenied: "+denied)
	r := policytest.NewRequest(t, "GET /", "Accept: "+accept)
	var plan Plan
	if err := p.Plan(r, policytest.Now, &plan); err != nil {
		t.Fatal(err)
	}
	plan.Protocol = response.ProtocolOf(r)
	var a response.Answer
	p.Render(&plan, []transport.Decision{d}, policytest.Now, &a)
	header := http.Header{}
	for _, h := range a.Headers {
		header.Add(h.Name, h.Value)
	}
	return header, string(a.Body)
}

func TestOnlyBrowsersGetTheDefaultPage(t *testing.T) {
	const page, problem = "text/html; charset=utf-8", "application/problem+json"
	for _, c := range []struct{ name, denied, accept, want string }{
		{"a browser", "{}", acceptOfFirefox, page},
		{"only HTML", "{}", "text/html", page},
		{"HTML second", "{}", "application/json;q=0.5, text/html", page},
		{"curl", "{}", "*/*", problem},
		{"axios", "{}", "application/json, text/plain, */*", problem},
		{"HTML and JSON alike", "{}", "text/html, application/json", problem},
		{"Java", "{}", "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2", problem},
		{"another status", "{ status: 503 }", acceptOfFirefox, page},
		{"an own body", `{ body: '{"error":1}' }`, acceptOfFirefox, "application/json"},
		{"an own type", "{ headers: { Content-Type: application/json } }", acceptOfFirefox, "application/json"},
		{"an own alternative", "{ accept: { application/xml: { body: <no/> } } }", acceptOfFirefox, "application/xml"},
		{"the page turned off", "{ accept: { text/html: ~ } }", acceptOfFirefox, problem},
	} {
		header, body := denialFor(t, c.denied, c.accept, deniedBy(0, 5, time.Minute))
		if got := header.Values("Content-Type"); len(got) != 1 || got[0] != c.want || strings.HasPrefix(body, "<!doctype") != (c.want == page) {
			t.Errorf("%s: got %q with the body %s, want %s", c.name, got, body, c.want)
		}
	}
}

func TestTheDefaultPageSaysHowLongToWait(t *testing.T) {
	never := deniedBy(0, 5, 0)
	never.Never = true
	for _, c := range []struct {
		denied   string
		decision transport.Decision
		want     string
	}{
		{"{}", deniedBy(0, 5, time.Millisecond), "Please try again in 1 second."},
		{"{}", deniedBy(0, 5, 119*time.Second), "Please try again in 119 seconds."},
		{"{}", deniedBy(0, 5, 120*time.Second), "Please try again in 2 minutes."},
		{"{}", deniedBy(0, 5, 841*time.Second), "Please try again in 15 minutes."},
		{"{}", deniedBy(0, 5, 47*time.Hour), "Please try again in 47 hours."},
		{"{}", deniedBy(0, 5, 49*time.Hour), "Please try again in 3 days."},
		{"{ headers: { Retry-After: ~ } }", deniedBy(0, 5, time.Minute), "Please try again later."},
		{"{}", never, "This request is not allowed. Waiting will not help."},
		{"{}", undecided(false), "Please try again in a moment."},
	} {
		if _, body := denialFor(t, c.denied, acceptOfFirefox, c.decision); !strings.Contains(body, "<p>"+c.want+"</p>") {
			t.Errorf("denied: %s, after %+v: got %s, want %q", c.denied, c.decision, body, c.want)
		}
	}
}

func TestADenialIsNotCachedUnlessThePolicySaysSo(t *testing.T) {
	for _, c := range []struct{ denied, wantCaching, wantVary string }{
		{"{}", "no-store", ""},
		{"{ status: 404 }", "no-store", ""},
		{"{ body: no }", "no-store", ""},
		{"{ body: no, headers: { Cache-Control: no-store } }", "no-store", ""},
		{"{ body: no, headers: { Cache-Control: ~ } }", "", ""},
		{"{ accept: { text/html: { body: no } } }", "no-store", "Accept"},
		{"{ accept: { text/html: { body: no, headers: { Cache-Control: ~ } } } }", "", "Accept"},
		{"{ accept: { text/html: { body: no, headers: { Cache-Control: private } } } }", "private", "Accept"},
		{"{ headers: { cache-control: max-age=5 } }", "max-age=5", "Accept"},
		{"{ headers: { Cache-Control: ~ } }", "", "Accept"},
	} {
		for _, decision := range []transport.Decision{deniedBy(0, 5, time.Minute), undecided(false)} {
			header, _ := denialFor(t, c.denied, acceptOfFirefox, decision)
			if caching := strings.Join(header.Values("Cache-Control"), ", "); caching != c.wantCaching || header.Get("Vary") != c.wantVary {
				t.Errorf("denied: %s: got %v, want Cache-Control %q and Vary %q", c.denied, header, c.wantCaching, c.wantVary)
			}
		}
	}
}

func TestLimitsWithOneWindowHaveDistinctNames(t *testing.T) {
	p := policytest.Parse(t, `name: p
key: [ip]
rules: { api: { limits: [30/1m, 500/1h, 10/1m token_bucket burst=20] } }
headers: { RateLimit-Policy: "${ratelimit_policy}" }`)
	got := mustRender(t, p, policytest.NewRequest(t, "GET /"), policytest.Now, deniedBy(2, 20, time.Second))
	for _, want := range []string{`RateLimit-Policy: "api-1m";q=30;w=60, "api-1h";q=500;w=3600, "api-1m-2";q=10;w=60`, `"violated-policies":["api-1m-2"]`} {
		if !strings.Contains(got, want) {
			t.Errorf("got\n%s\nwant %s", got, want)
		}
	}
	p = policytest.Parse(t, "name: p\nkey: [ip]\nrules: { api: { limits: [30/1m, 10/1m token_bucket burst=20] } }")
	if got := mustRender(t, p, policytest.NewRequest(t, "GET /"), policytest.Now, deniedBy(1, 20, time.Second)); !strings.Contains(got, `["api-1m"]`) {
		t.Errorf("without those headers, got\n%s\nwant the name api-1m", got)
	}
}
