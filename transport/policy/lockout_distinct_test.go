package policy_test

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const remembering = `name: a
client_ip: { trusted_proxies: [private] }
attributes: { email: [{ json: email, lower: true, secret: true }] }
key: [ip]
rules:
  box:      { match: GET /box, limits: 3/5s, lockout: [1m, 1h] }
  accounts: { match: POST /accounts, limits: 2/1h distinct email }
  login:    { match: POST /login, limits: 3/1d, outcomes: { count: 401, clear: 2xx } }
`

func TestLockoutAndDistinctAreExplained(t *testing.T) {
	p := policytest.Parse(t, remembering)
	policytest.Diff(t, summary.Of(p), `  rule      applies to       counted by  limits
  box       GET /box         ip          3/5s lockout=1m/1h
  accounts  POST /accounts   ip          2/1h distinct; counts distinct values of email
  login     POST /login      ip          3/1d; counts only status 401; reset by status 2xx

  429 with Retry-After and an application/problem+json body; every response has X-RateLimit-Limit, X-RateLimit-Remaining, X-RateLimit-Reset
`)
}

// A caller that exceeds the limit is locked out for a minute, and the next time for an hour.
func TestLockoutOfARule(t *testing.T) {
	s := newSession(t, policytest.Parse(t, remembering))
	for _, want := range []string{"60", "3600", "3600"} {
		if a := s.admits(3, policytest.NewRequest(t, "GET /box")); headerOf(a, "Retry-After") != want {
			t.Errorf("the caller is told to wait %s s, not %s", headerOf(a, "Retry-After"), want)
		}
		s.wait(time.Duration(policytest.Atoi(t, want)) * time.Second)
	}
}

// Retrying one account is allowed. A third account is denied, but the first two still work.
func TestDistinctValues(t *testing.T) {
	s := newSession(t, policytest.Parse(t, remembering))
	try := func(email string) *response.Answer {
		return s.send(1, policytest.NewRequest(t, "POST /accounts", "Content-Type: application/json", `body {"email":"`+email+`"}`))
	}
	for _, email := range []string{"ann@example.com", "ann@example.com", "Ann@example.com", "bob@example.com", "ann@example.com"} {
		if a := try(email); !a.Allowed {
			t.Errorf("%s is denied, want it allowed", email)
		}
	}
	for _, email := range []string{"eve@example.com", ""} {
		if a := try(email); a.Allowed || a.Rule != "accounts" {
			t.Errorf("a third account, %q, is allowed", email)
		}
	}
	if a := try("bob@example.com"); !a.Allowed {
		t.Error("an account that was tried before is denied")
	}
}

// A successful login clears earlier failures.
func TestOutcomesThatClear(t *testing.T) {
	s := newSession(t, policytest.Parse(t, remembering))
	login := policytest.NewRequest(t, "POST /login")
	for range 4 {
		for range 2 {
			r, _ := s.begin(login)
			r.end(401, "")
		}
		s.wantSpent("login", "3/1d 2")
		r, a := s.begin(login)
		if !a.Allowed {
			t.Fatal("a right login is denied")
		}
		r.end(200, "")
		s.wantSpent("login", "3/1d 0")
	}
	for range 3 {
		r, _ := s.begin(login)
		r.end(401, "")
	}
	if _, a := s.begin(login); a.Allowed {
		t.Error("a login after three mistakes is allowed")
	}
}

func TestMessagesLockoutAndDistinct(t *testing.T) {
	one := func(rule string) string { return top + "rules:\n" + rest + "  x: { " + rule + " }\n" }
	runMessages(t, []messageCase{
		{"a time without a unit", one("limits: 5/1m, lockout: 5"), []string{`7:31+1 lockout: a lockout duration must be a number and a unit: "5" | lockout: 1h, or lockout: [2m, 1h, 3d]`}},
		{"times that fall", one("limits: 5/1m, lockout: [1h, 2m]"), []string{`7:31+1 lockout: each lockout duration must be longer than the previous one | lockout: 1h, or lockout: [2m, 1h, 3d]`}},
		{"nothing to exceed", one("limits: 5 concurrent max=5m, lockout: 1h"), []string{`7:37+7 lockout has no effect: rule "x" has no rate limit that a caller can exceed`}},
		{"distinct what", one("limits: 5/1h distinct"), []string{`7:16+13 distinct requires the attribute whose distinct values are counted | 5/1h distinct email`}},
		{"an answer that counts and clears", one("limits: 5/1m, outcomes: { count: 4xx, clear: [200, 404] }"), []string{`7:32+1 outcomes: status 404 would both count and reset the counter | outcomes: { count: 401, clear: 200 }`}},
	})
}

// An override keeps the rule's lockout and its distinct unit.
func TestOverridesKeepLockoutAndDistinct(t *testing.T) {
	parse := func(text string) bucket.Limit {
		l, err := bucket.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	for _, x := range []struct {
		rule     []string
		to, want string
	}{
		{[]string{"10/1m lockout=1h"}, "1000/1m", "1000/1m lockout=1h"},
		{[]string{"10/1m lockout=1h"}, "1000/1h", "1000/1h lockout=1h"},
		{[]string{"10/1m lockout=1h"}, "1000/1m lockout=5m", "1000/1m lockout=5m"},
		{[]string{"10/1m lockout=1m/1h", "50/1d lockout=1d"}, "60/1d", "60/1d lockout=1d"},
		{[]string{"10/1m"}, "1000/1m", "1000/1m"},
		{[]string{"5/1h distinct"}, "20/1h", "20/1h distinct"},
		{[]string{"5/1h distinct"}, "20/1d", "20/1d distinct"},
		{[]string{"5/1h distinct"}, "5000/1h", "1000/1h distinct"},
		{[]string{"5/1h distinct", "100/1d"}, "200/1d", "200/1d"},
		{[]string{"5/1h distinct"}, "20/1h requests", "20/1h requests"},
		{[]string{"2 concurrent max=1m", "10/1h lockout=1h"}, "50/1m", "50/1m lockout=1h"},
		{[]string{"2 concurrent max=1m"}, "50/1m", "50/1m"},
	} {
		var rule []transport.Limit
		for _, text := range x.rule {
			rule = append(rule, transport.NewLimit("p", "r", parse(text)))
		}
		if got := Override(rule, parse(x.to)).String(); got != x.want {
			t.Errorf("%q in the place of %q is %q, want %q", x.to, x.rule, got, x.want)
		}
	}
}

// A successful login also clears a limit that counts requests instead of hits.
func TestOutcomesClearALimitOnRequests(t *testing.T) {
	s := newSession(t, policytest.Parse(t, "name: a\nclient_ip: { trusted_proxies: [] }\nkey: [ip]\nrules:\n  login: { limits: 5/1d requests, outcomes: { count: 401, clear: 200 } }\n"))
	for _, status := range []int{401, 401, 401, 200} {
		r, _ := s.begin(policytest.NewRequest(t, "POST /login"))
		r.end(status, "")
	}
	s.wantSpent("login", "5/1d requests 0")
}
