package policy_test

import (
	"fmt"
	"testing"

	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func TestContents(t *testing.T) {
	p := policytest.Parse(t, `
name: p
attributes:
  user: [{ header: x-user-id }, { cookie: sid }]
  plan: { query: plan }
  mail: { json: mail }
  team: { header: X-Team }
  unused: { header: X-Unused }
exempt: [{ plan: internal }]
key: [user, ip]
rules:
  health: { match: /health, limits: unlimited }
  all: { limits: 5/1m, shadow: true, exempt: [{ team: ops }] }
  login: { match: /login, key: [mail], cost: { header: X-Cost }, limits: [5/1m, 9/1h] }
`)
	want := "[{user header: X-User-Id X-User-Id false false} {user cookie: sid Cookie false false} {plan query: plan  false false} {mail json: mail  true false} {team header: X-Team X-Team false false} {X-Cost header: X-Cost X-Cost false true}]"
	if got := fmt.Sprint(p.Sources()); got != want {
		t.Errorf("the sources are\n%s, want\n%s", got, want)
	}
	rules := ""
	for _, r := range p.Rules() {
		rules += fmt.Sprint(r.Name, " ", spec.LimitTexts(r.Limits), " ", r.Shadow, "; ")
	}
	if want := "health  false; all 5/1m true; login 5/1m, 9/1h false; "; rules != want {
		t.Errorf("the rules are %s, want %s", rules, want)
	}
}

func TestReadsHost(t *testing.T) {
	for _, c := range []struct {
		rule string
		want bool
	}{
		{"{ match: /search, limits: 5/1m }", false},
		{"{ match: api.example.com/search, limits: 5/1m }", true},
		{"{ exempt: api.example.com/search, limits: 5/1m }", true},
		{"{ cost: { api.example.com/search: 5 }, limits: 5/1m }", true},
	} {
		if got := policytest.Parse(t, "name: p\nkey: [ip]\nrules:\n  one: "+c.rule).ReadsHost(); got != c.want {
			t.Errorf("rule %s reads the host: %v, want %v", c.rule, got, c.want)
		}
	}
}
