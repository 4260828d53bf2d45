package policy_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/dryrun"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// generated returns a policy file of random parts, most of them without a mistake.
func generated(r *rand.Rand) string {
	of := func(texts ...string) string { return texts[r.IntN(len(texts))] }
	attribute := func() string { return of("user", "plan", "token", "email", "item", "ip") }
	value := func() string {
		return of("free", "corp-*", "[pro, team]", "~", "{ not: free }", "'*'", "10.0.0.0/8", "sha256:0123456789abcdef")
	}
	condition := func() string { return "{ " + attribute() + ": " + value() + " }" }
	limits := func() string {
		return of("5/1m", "[100/1m, 1000/1h]", "7/1d fixed_window", "9/1s token_bucket burst=20", "3 concurrent max=1m", "60/1m requests", "unlimited", "blocked")
	}
	var b strings.Builder
	fmt.Fprintf(&b, "name: a\nclient_ip: { trusted_proxies: %s }\nkey: [%s, ip]\n", of("[]", "[private]", "1"), of("user", "user+plan", "token", "email"))
	b.WriteString("attributes: { user: { header: X-User }, plan: { query: plan, lower: true }, token: { bearer: Authorization }, email: [{ json: a.email }, { form: email }], item: { path: id } }\n")
	fmt.Fprintf(&b, "headers: { X-A: '%s' }\nexempt: [%s]\nrules:\n", of("${remaining}", "${limit/1m}", "${ratelimit}", "${reset_time}"), of("/healthz", condition()))
	for i := range 1 + r.IntN(4) {
		fmt.Fprintf(&b, "  r%d: { limits: %s", i, limits())
		for _, field := range []string{"match: " + of("otherwise", "/items/", "'GET,POST /items/{id}'", "['/a', '/items/{id}/b']"), "when: " + condition(), "key: " + attribute(), "shadow: true", "exempt: " + condition(),
			"cost: " + of("3", "{ GET /items/: 5 }", "{ json: n, default: 2, max: 9 }"), "outcomes: " + of("401", "{ not: 5xx }"), "overrides: [{ key: " + condition() + ", limits: " + limits() + " }]"} {
			if r.IntN(4) == 0 {
				b.WriteString(", " + field)
			}
		}
		b.WriteString(" }\n")
	}
	return b.String()
}

// For any policy, validation, plans, explanations and responses agree.
func TestGeneratedPolicies(t *testing.T) {
	used := 0
	for seed := range uint64(600) {
		r := rand.New(rand.NewPCG(seed, 1))
		src := generated(r)
		p, ps := ParseAt(policytest.Day, "a.yaml", []byte(src))
		if (p == nil) != ps.Err() {
			t.Fatalf("%s\nproblems: %v, policy: %v; want either errors or a policy", src, ps, p != nil)
		}
		if p == nil {
			continue
		}
		used++
		again := policytest.Parse(t, src)
		if again.Digest() != p.Digest() || summary.Of(again) != summary.Of(p) {
			t.Fatalf("%s\nhas another meaning when it is read again", src)
		}
		header := http.Header{"X-User": {[]string{"corp-7", "free", ""}[r.IntN(3)]}, "Authorization": {"Bearer abc"}, "Content-Type": {"application/json"}}
		o := dryrun.TryOptions{URL: []string{"/", "/items/7", "/items/7/b?plan=Pro", "/healthz"}[r.IntN(4)], Header: header, Body: []byte(`{"a":{"email":"x"},"n":4}`), N: 1, Now: time.UnixMicro(int64(policytest.Now))}
		var plan, twice Plan
		q, err := o.Request(p)
		if err != nil {
			t.Fatal(err)
		}
		refused := p.Plan(q, policytest.Now, &plan)
		if err := again.Plan(q, policytest.Now, &twice); fmt.Sprint(err) != fmt.Sprint(refused) || policytest.PlanText(&plan) != policytest.PlanText(&twice) {
			t.Fatalf("%s\n%s: Plan() = %s, %v and then %s, %v; want the same twice", src, o.URL, policytest.PlanText(&plan), refused, policytest.PlanText(&twice), err)
		}
		var why bytes.Buffer
		if err := dryrun.Explain(p, o, &why); err != nil {
			continue // it has more keys than a request may have
		}
		for _, c := range plan.Checks {
			if err := c.Valid(); err != nil {
				t.Fatalf("%s\n%s: invalid check: %v", src, o.URL, err)
			}
			for _, l := range c.Limits {
				if !strings.Contains(why.String(), "\n"+l.Rule+"  yes: ") && !strings.HasPrefix(why.String(), l.Rule+"  yes: ") {
					t.Fatalf("%s\n%s is counted by rule %s, and explained so:\n%s", src, o.URL, l.Rule, why.String())
				}
			}
		}
		if len(plan.Checks) == 0 && refused == nil && !strings.Contains(why.String(), "HTTP/1.1 200 OK") {
			t.Fatalf("%s\n%s has no limit, and is answered so:\n%s", src, o.URL, why.String())
		}
	}
	if used < 150 {
		t.Errorf("only %d policies had no error", used)
	}
}
