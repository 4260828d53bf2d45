package policy_test

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/describe"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func TestAllRulesThatMatchApply(t *testing.T) {
	p := policytest.Parse(t, `
name: p
attributes: { user: { header: X-User-Id }, plan: { header: X-Plan } }
key: [user, ip]
rules:
  all: { limits: [10/1m, 100/1h] }
  items: { match: "GET /items/", limits: 5/1m }
  item: { match: ["GET /items/{id}", "PUT /items/{id}"], limits: 4/1m }
  by-ip: { match: /items/, key: [ip], limits: 3/1m }
  free: { when: { plan: [free, trial*] }, limits: 2/1m }
`)
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /"), "ip=192.0.2.1: all 10/1m, all 100/1h")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /items/7"), "ip=192.0.2.1: all 10/1m, all 100/1h, items 5/1m, item 4/1m, by-ip 3/1m")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "PUT /items/7", "X-User-Id: 42"), "user=42: all 10/1m, all 100/1h, item 4/1m; ip=192.0.2.1: by-ip 3/1m")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /", "X-User-Id: 42", "X-Plan: free"), "user=42: all 10/1m, all 100/1h, free 2/1m")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /", "X-Plan: trial-2026"), "ip=192.0.2.1: all 10/1m, all 100/1h, free 2/1m")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /", "X-Plan: fre"), "ip=192.0.2.1: all 10/1m, all 100/1h")
}

func TestOtherwise(t *testing.T) {
	p := policytest.Parse(t, `
name: p
attributes: { user: { header: X-User-Id }, plan: { header: X-Plan } }
key: [ip]
rules:
  rest: { match: otherwise, limits: 1/1m }
  items: { match: GET /items, limits: 5/1m }
  mine: { match: GET /mine, key: [user], limits: 5/1m }
  pro: { match: GET /pro, when: { plan: pro }, limits: 5/1m }
  late: { match: otherwise, limits: 9/1h }
`)
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /items"), "ip=192.0.2.1: items 5/1m")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /else"), "ip=192.0.2.1: rest 1/1m, late 9/1h")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "OPTIONS *"), "ip=192.0.2.1: rest 1/1m, late 9/1h")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /mine"), "ip=192.0.2.1: rest 1/1m, late 9/1h") // mine finds no key
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /pro"), "ip=192.0.2.1: rest 1/1m, late 9/1h")
}

func TestWhenAddress(t *testing.T) {
	p := policytest.Parse(t, `
name: p
rules:
  inside: { when: { ip: [10.0.0.0/8, "2001:db8::/32", 192.0.2.*] }, key: [ip], limits: 1/1m }
  home: { when: { ip: "2001:db8:0:7::1" }, key: [ip], limits: 2/1m }
`)
	for ip, want := range map[string]string{
		"10.1.2.3": "ip=10.1.2.3: inside 1/1m", "11.1.2.3": "", "192.0.2.9": "ip=192.0.2.9: inside 1/1m",
		"2001:db8::1":      "ip=2001:db8::/64: inside 1/1m",
		"2001:db8:0:7::99": "ip=2001:db8:0:7::/64: inside 1/1m, home 2/1m",
	} {
		policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /", "from "+ip), want)
	}
}

func TestOverrides(t *testing.T) {
	p := policytest.Parse(t, `
name: p
attributes:
  token: { bearer: Authorization }
  user: { header: X-User-Id, lower: true }
  seller: { query: seller }
rules:
  r:
    key: [token, user+seller, user, ip]
    limits: [10/1m, 100/1h]
    overrides:
      - { key: { token: "sha256:5994471abb01112a" }, limits: 1000/1m }
      - { key: { user: Bob, seller: 7 }, limits: 20/1m }
      - { key: { user: BOB }, limits: 30/1m, until: 2021-02-02 }
      - { key: { user: eve }, limits: unlimited }
      - { key: { ip: "2001:db8::1" }, limits: 40/1m }
      - { key: { user: bob }, limits: 50/1m }
`)
	for _, x := range []struct {
		Request *request.Request
		want    string
	}{
		{policytest.NewRequest(t, "GET /", "Authorization: Bearer 12345"), "token=sha256:5994471abb01112a: r 1000/1m, r 100/1h"},
		{policytest.NewRequest(t, "GET /", "Authorization: Bearer 1"), "token=" + hashOf("", "1") + ": r 10/1m, r 100/1h"},
		{policytest.NewRequest(t, "GET /?seller=7", "X-User-Id: bob"), "user=bob,seller=7: r 20/1m, r 100/1h"},
		{policytest.NewRequest(t, "GET /?seller=8", "X-User-Id: bob"), "user=bob,seller=8: r 30/1m, r 100/1h"},
		{policytest.NewRequest(t, "GET /", "X-User-Id: bob"), "user=bob: r 30/1m, r 100/1h"},
		{policytest.NewRequest(t, "GET /", "X-User-Id: eve"), ""},
		{policytest.NewRequest(t, "GET /?seller=8", "X-User-Id: eve"), ""},
		{policytest.NewRequest(t, "GET /", "from 2001:db8::99"), "ip=2001:db8::/64: r 40/1m, r 100/1h"},
		{policytest.NewRequest(t, "GET /", "from 2001:db8:1::99"), "ip=2001:db8:1::/64: r 10/1m, r 100/1h"},
		// The rule does not count this caller by address.
		{policytest.NewRequest(t, "GET /", "from 2001:db8::99", "X-User-Id: alice"), "user=alice: r 10/1m, r 100/1h"},
	} {
		policytest.WantPlan(t, p, x.Request, x.want)
	}
	// Once the second override has expired, the next matching one applies.
	var plan Plan
	later := bucket.Instant(time.Date(2021, 2, 4, 0, 0, 0, 0, time.UTC).UnixMicro())
	if err := p.Plan(policytest.NewRequest(t, "GET /", "X-User-Id: bob"), later, &plan); err != nil {
		t.Fatal(err)
	}
	if got := policytest.PlanText(&plan); got != "user=bob: r 50/1m, r 100/1h" {
		t.Errorf("plan after until = %s, want user=bob: r 50/1m, r 100/1h", got)
	}
}

func TestOnSplitFullOpensOnlyItsOwnRule(t *testing.T) {
	p := policytest.Parse(t, `
name: p
key: [ip]
rules:
  all: { limits: 100/1m }
  lax: { match: /login, on_split: full, limits: 9/1m }
  login: { match: /login, failure_mode: deny, limits: 5/15m }
  sms: { match: /sms, failure_mode: deny, on_split: full, limits: 5/1h }
`)
	for uri, want := range map[string]transport.OnSplit{"/login": transport.SplitDefault, "/sms": transport.SplitFull} {
		var plan Plan
		if err := p.Plan(policytest.NewRequest(t, "GET "+uri), policytest.Now, &plan); err != nil {
			t.Fatal(err)
		}
		if c := plan.Checks[0]; c.Unavailable != transport.Deny || c.OnSplit != want {
			t.Errorf("%s has the failure mode %q and on_split %q, want deny and %q", uri, c.Unavailable, c.OnSplit, want)
		}
	}
}

func TestFailureModeAndSplit(t *testing.T) {
	p := policytest.Parse(t, `
name: p
key: [ip]
rules:
  soft: { match: /a, failure_mode: allow, on_split: full, limits: 1/1m }
  hard: { match: ["/a/b", "/c"], failure_mode: deny, on_split: deny, limits: 1/1m }
  mid: { match: ["/a/b", "/d"], on_split: share, limits: 1/1m }
  a: { match: /a/b, failure_mode: allow, limits: 1/1m }
  s: { match: /s, failure_mode: deny, on_split: deny, shadow: true, limits: 1/1m }
`)
	for uri, want := range map[string]string{"/a": "allow full", "/s": "allow ", "/c": "deny deny", "/a/b": "deny deny", "/d": fmt.Sprint(p.Rules()[2].Mode, " share")} {
		var plan Plan
		if err := p.Plan(policytest.NewRequest(t, "GET "+uri), policytest.Now, &plan); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(plan.Checks[0].Unavailable, " ", plan.Checks[0].OnSplit); got != want {
			t.Errorf("%s: %s, want %s", uri, got, want)
		}
	}
}

// many returns a policy with n rules. Each counts by its own header.
func many(n int, key func(i int) string) string {
	var b strings.Builder
	b.WriteString("name: p\nattributes:\n")
	for i := range n {
		fmt.Fprintf(&b, "  a%d: { header: X-A%d }\n", i, i)
	}
	b.WriteString("rules:\n")
	for i := range n {
		fmt.Fprintf(&b, "  r%d: { match: /x/, key: [%s], limits: 1/1m }\n", i, key(i))
	}
	return b.String()
}

func TestTooManyKeysOrLimits(t *testing.T) {
	p := policytest.Parse(t, many(9, func(i int) string { return fmt.Sprintf("a%d", i) }))
	var all []string
	for i := range 9 {
		all = append(all, fmt.Sprintf("X-A%d: %d", i, i))
	}
	var plan Plan
	if err := p.Plan(policytest.NewRequest(t, "GET /x/", all[1:]...), policytest.Now, &plan); err != nil || len(plan.Checks) != 8 {
		t.Errorf("eight keys: Plan() = %v, %s; want 8 checks", err, policytest.PlanText(&plan))
	}
	if err := p.Plan(policytest.NewRequest(t, "GET /x/", all...), policytest.Now, &plan); !errors.Is(err, ErrKeys) {
		t.Errorf("nine keys: Plan() = %v, want ErrKeys", err)
	}
	if got := policytest.PlanText(&plan); len(plan.Checks) != 8 || strings.Contains(got, "a8") {
		t.Errorf("nine keys: plan = %s, want 8 checks without a8", got)
	}
	p = policytest.Parse(t, many(65, func(int) string { return "ip" }))
	if err := p.Plan(policytest.NewRequest(t, "GET /x/"), policytest.Now, &plan); !errors.Is(err, ErrLimits) || len(plan.Checks[0].Limits) != bucket.MaxCheckLimits {
		t.Errorf("65 limits: Plan() = %v, want ErrLimits and the maximum number of limits", err)
	}
}

// All requests share the limits of a plan, but each plan has its own keys.
func TestPlanIsUsedAgain(t *testing.T) {
	p := policytest.Example(t, "ipto")
	var one, two, again Plan
	r1 := policytest.NewRequest(t, "GET /assets", "Authorization: Bearer 1")
	r2 := policytest.NewRequest(t, "GET /assets", "Authorization: Bearer 2")
	for plan, r := range map[*Plan]*request.Request{&one: r1, &two: r2} {
		if err := p.Plan(r, policytest.Now, plan); err != nil {
			t.Fatal(err)
		}
	}
	if &one.Checks[0].Limits[0] != &two.Checks[0].Limits[0] {
		t.Error("the same rules gave two slices of limits")
	}
	for _, r := range []*request.Request{policytest.NewRequest(t, "POST /auth/login", "body "+`{"email":"a@b.c"}`), policytest.NewRequest(t, "GET /"), policytest.NewRequest(t, "GET /wallet/btc/x"), r1} {
		var fresh Plan
		if err := p.Plan(r, policytest.Now, &fresh); err != nil {
			t.Fatal(err)
		}
		if err := p.Plan(r, policytest.Now, &again); err != nil {
			t.Fatal(err)
		}
		if policytest.PlanText(&fresh) != policytest.PlanText(&again) {
			t.Errorf("%s: a new plan is %s, a reused one %s; want them equal", r.URI, policytest.PlanText(&fresh), policytest.PlanText(&again))
		}
	}
	if policytest.PlanText(&one) == policytest.PlanText(&two) {
		t.Error("two callers have one plan")
	}
}

// Many goroutines may use one policy from its first request on.
func TestPlanFromManyGoroutines(t *testing.T) {
	p := policytest.Example(t, "ipto")
	var wg sync.WaitGroup
	for g := range 8 {
		wg.Go(func() {
			var plan Plan
			for i := range 200 {
				uri := []string{"/assets", "/search", "/balance", "/wallet/x", "/none"}[(g+i)%5]
				if err := p.Plan(policytest.NewRequest(t, "GET "+uri, "Authorization: Bearer x"), policytest.Now, &plan); err != nil {
					t.Error(err)
				}
				want := 4
				if uri == "/none" {
					want = 3
				}
				if len(plan.Checks) != 1 || len(plan.Checks[0].Limits) != want {
					t.Errorf("%s: plan = %s, want 1 check with %v limits", uri, policytest.PlanText(&plan), want)
				}
			}
		})
	}
	wg.Wait()
}

func FuzzPlan(f *testing.F) {
	f.Add("GET", "/assets/7?seller=1", "h", "Bearer x", "1.2.3.4", "sid=1", []byte(`{"email":"a"}`))
	f.Add("POST", "//auth/login/?token=%zz;token=1", "", "bearer", ",,", ";;=", []byte("email=1&email"))
	src := `
name: p
client_ip: { trusted_proxies: [private] }
attributes:
  token: { bearer: Authorization }
  sid: { cookie: sid }
  email: [{ json: email, lower: true }, { form: email }]
  q: { query: token, secret: true }
  id: { path: id }
  rest: { path: rest }
key: [token+sid, token, ip]
rules:
  all: { limits: [5/1m, 9/1h] }
  one: { match: ["/assets/{id}", "POST h.x/{id}/"], key: [id+email, id], limits: 3/1m }
  two: { match: "/a/{rest...}", key: [rest, ip], limits: 3/1m }
  mail: { match: POST /auth/login, key: [email, q, ip], when: { ip: [10.*, 0.0.0.0/0] }, limits: 2/1m, shadow: true }
  rest: { match: otherwise, key: [sid], limits: 1/1m }
`
	p := policytest.Parse(f, src)
	f.Fuzz(func(t *testing.T, method, uri, host, auth, xff, cookie string, body []byte) {
		h := map[string][]string{"Authorization": {auth}, "X-Forwarded-For": {xff}, "Cookie": {cookie, cookie}}
		r := &request.Request{Method: method, URI: uri, Host: host, Body: body, Peer: netip.MustParseAddr("10.0.0.1"), Header: func(n string) []string { return h[n] }}
		var plan Plan
		before := string(body)
		if err := p.Plan(r, policytest.Now, &plan); err != nil {
			t.Fatal(err)
		}
		if string(body) != before {
			t.Fatal("the body was changed")
		}
		if len(plan.Checks) == 0 || len(plan.Checks) > MaxKeys {
			t.Fatalf("%d checks, want 1 to MaxKeys", len(plan.Checks))
		}
		for i, c := range plan.Checks {
			if len(c.Key) == 0 || len(c.Key) > transport.MaxKey || len(c.Limits) == 0 || c.Hits != 1 {
				t.Fatalf("check %d = %+v, want a valid key, limits and 1 hit", i, c)
			}
			for _, other := range plan.Checks[:i] {
				if string(other.Key) == string(c.Key) {
					t.Fatalf("two checks of one key: %s", policytest.PlanText(&plan))
				}
			}
		}
		trial := newTrial(p, policytest.Now)
		text := func() string { return string(describe.Response(&trial.Answer)) }
		if err := trial.Begin(r); err != nil || !trial.Answer.Allowed {
			t.Fatalf("want the first request allowed, got %v: %s", err, text())
		}
		for _, secret := range []string{auth, cookie, xff} {
			if len(secret) > 12 && strings.Contains(text(), secret) {
				t.Fatalf("the answer repeats what the caller sent:\n%s", text())
			}
		}
	})
}

func BenchmarkPlan(b *testing.B) {
	for _, name := range []string{"web3market", "ipto"} {
		b.Run(name, func(b *testing.B) {
			p := policytest.Example(b, name)
			lines := map[string][]string{"Authorization": {"Bearer abc"}, "X-Forwarded-For": {"198.51.100.1, 10.0.0.9"}}
			r := &request.Request{Method: "GET", URI: "/verify", Peer: netip.MustParseAddr("10.0.0.1"), Header: func(n string) []string { return lines[n] }}
			var plan Plan
			for b.Loop() {
				p.Plan(r, policytest.Now, &plan)
			}
		})
	}
}

// An override of one blocked rule does not unblock another rule that matches.
func TestAnOverrideOpensOnlyItsBlockedRule(t *testing.T) {
	for opened, want := range map[string]bool{"a": false, "b": false, "a b": true} {
		p := policytest.Parse(t, "name: p\nclient_ip: { trusted_proxies: [] }\nkey: [ip]\nrules: { a: { limits: blocked }, b: { limits: blocked } }\n")
		p.SetOverrides(func(c *transport.Check) {
			c.Limits = slices.Clone(c.Limits)
			for i, l := range c.Limits {
				if slices.Contains(strings.Fields(opened), l.Rule) {
					c.Limits[i] = transport.NewLimit("p", l.Rule, bucket.Limit{Count: 100, Window: l.Window})
				}
			}
		})
		if got := newSession(t, p).send(1, policytest.NewRequest(t, "GET /")).Allowed; got != want {
			t.Errorf("with overrides for %s, the request passes: %v", opened, got)
		}
	}
}
