package policy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const conditioned = `
name: p
attributes: { plan: { query: plan }, team: { header: X-Team }, kind: { json: kind }, token: { bearer: Authorization }, tag: { form: tag } }
key: [ip]
rules:
  r: { when: { %s }, limits: 1/1m }
`

// A condition tests for a value, its negation, or absence.
func TestConditions(t *testing.T) {
	var many string
	for i := range callers.MaxSent + 1 {
		many += fmt.Sprintf("plan=p%d&", i)
	}
	large := `body {"kind":"batch","x":"` + strings.Repeat("x", request.MaxBody) + `"}`
	for _, c := range []struct {
		when    string
		applies map[string]bool // by the query, or by the header or body
	}{
		{"plan: free", map[string]bool{"": false, "plan=free": true, "plan=pro": false}},
		{"plan: ~", map[string]bool{"": true, "plan=": true, "plan=free": false}},
		{"plan: null", map[string]bool{"": true, "plan=free": false}},
		{"plan: [free, ~]", map[string]bool{"": true, "plan=free": true, "plan=pro": false}},
		{`plan: "*"`, map[string]bool{"": false, "plan=free": true}},
		{`plan: "*gold*"`, map[string]bool{"": false, "plan=gold": true, "plan=marigold-7": true, "plan=silver": false}},
		{`plan: "*@example.com"`, map[string]bool{"plan=ann@example.com": true, "plan=@example.com": true, "plan=ann@example.com.org": false}},
		{"plan: a*c*e", map[string]bool{"plan=ace": true, "plan=a-c-e": true, "plan=ae": false, "plan=a*c*e": true}},
		{`plan: { not: "*gold*" }`, map[string]bool{"": true, "plan=marigold": false, "plan=pro": true}},
		{`team: "*/*"`, map[string]bool{"X-Team: */*": true, "X-Team: */*;q=0.8": true, "X-Team: text/html": false}}, // as an Accept header has it
		{"ip: 192.0.2.*", map[string]bool{"": true, "from 192.0.20.1": false, "from ::ffff:192.0.2.9": true}},
		{"plan: { not: free }", map[string]bool{"": true, "plan=free": false, "plan=pro": true}},
		{"plan: { not: [free, trial*] }", map[string]bool{"": true, "plan=free": false, "plan=trial-7": false, "plan=pro": true}},
		{"plan: { not: [free, ~] }", map[string]bool{"": false, "plan=free": false, "plan=pro": true}},
		{"plan: { not: ~ }", map[string]bool{"": false, "plan=free": true}},
		{"ip: { not: 192.0.2.0/24 }", map[string]bool{"": false, "from 203.0.113.9": true}},
		{"token: ~", map[string]bool{"": true, "Authorization: Bearer x": false}},
		{"plan: free, team: { not: red }", map[string]bool{"": false, "plan=free": true, "X-Team: red": false}},
		// The application may use any of several values. So one match is enough, and adding a
		// second value does not bypass the limit.
		{"plan: free", map[string]bool{"plan=pro&plan=free": true, "plan=free&plan=pro": true, "plan=free;plan=pro": true, "plan=pro&plan=team": false}},
		{"plan: { not: pro }", map[string]bool{"plan=pro&plan=free": true, "plan=pro&plan=pro": false}},
		{"plan: ~", map[string]bool{"plan=pro&plan=free": false}},
		{"tag: slow", map[string]bool{"body tag=a&tag=slow": true, "body tag=a&tag=b": false, "body Tag=a;tag=slow": true, "body tag=%zz&tag=b": true}},
		{"plan: free", map[string]bool{many: true, strings.TrimPrefix(many, "plan=p0&"): false}},
		// An unreadable value may be anything.
		{"kind: batch", map[string]bool{`body {"kind":"batch"}`: true, `body {"kind":"one"}`: false, large: true, `body {"kind":"one","kind":"batch"}`: true}},
	} {
		p := policytest.Parse(t, strings.Replace(conditioned, "%s", c.when, 1))
		for sent, want := range c.applies {
			r := policytest.NewRequest(t, "GET /?"+sent)
			if strings.Contains(sent, " ") {
				r = policytest.NewRequest(t, "GET /", sent)
			}
			if got := policytest.Plan(t, p, r) != ""; got != want {
				t.Errorf("when: { %s } with %.60q: applies %v, want %v", c.when, sent, got, want)
			}
		}
	}
}

// The most specific matching override applies. One without a wildcard precedes those with one.
func TestOverridesByWildcardAndNetwork(t *testing.T) {
	p := policytest.Parse(t, `
name: p
client_ip: { trusted_proxies: [] }
attributes: { user: { header: X-User }, token: { bearer: Authorization } }
key: [user+ip, user, ip, token]
rules:
  all:
    limits: 5/1m
    overrides:
      - { key: { user: "*" }, limits: 20/1m }
      - { key: { user: corp-* }, limits: 50/1m }
      - { key: { user: "*@example.com" }, limits: 60/1m }
      - { key: { user: corp-7 }, limits: 70/1m }
      - { key: { ip: 192.0.2.0/24 }, limits: 30/1m }
      - { key: { ip: 192.0.2.7 }, limits: 31/1m }
      - { key: { ip: "2001:db8::/32" }, limits: 32/1m }
      - { key: { ip: "2001:db8:5::/48" }, limits: 33/1m }
`)
	for _, c := range []struct{ user, from, want string }{
		{"zed", "203.0.113.1", "20/1m"}, {"corp-8", "203.0.113.1", "50/1m"}, {"corp-7", "203.0.113.1", "70/1m"}, {"ann@example.com", "203.0.113.1", "60/1m"},
		{"", "192.0.2.1", "30/1m"}, {"", "192.0.2.7", "31/1m"}, {"", "2001:db8:6::1", "32/1m"}, {"", "2001:db8:5:7::1", "33/1m"}, {"", "203.0.113.1", "5/1m"},
		{"zed", "192.0.2.7", "31/1m"}, // an exact name precedes a wildcard
	} {
		r := policytest.NewRequest(t, "GET /", "from "+c.from)
		if c.user != "" {
			r = policytest.NewRequest(t, "GET /", "from "+c.from, "X-User: "+c.user)
		}
		if got := policytest.Plan(t, p, r); !strings.HasSuffix(got, " "+c.want) {
			t.Errorf("%s from %s: %s, want %s", c.user, c.from, got, c.want)
		}
	}
}

// Pattern syntax from other languages causes a warning, whose hint has the intended meaning.
func TestValuesOfOtherLanguages(t *testing.T) {
	for value, want := range map[string]string{
		"pro|team": "[pro, team]", "/^pro/": `"pro*"`, "^free": `"free*"`, "free$": `"*free"`, "^free$": "free", ".*bot.*": `"*bot*"`, "~* bot": `"*bot*"`,
		"!free": "{ not: free }", "!= free": "{ not: free }", "free,trial": "[free, trial]", "free, trial": "[free, trial]", "{free,trial}": "[free, trial]", "a;b": "[a, b]",
		"(a|b)": "[a, b]", "fr?e": `"fr*e"`, "%bot%": `"*bot*"`, "=free": "free", ">3": "[ONE, ANOTHER], listing each value", `^v\d+$`: "[ONE, ANOTHER], listing each value",
		"free": "", "trial*": "", "*@example.com": "", "text/html,*/*;q=0.8": "", "/search?q=1": "", "/admin/": "", "Ann Lee, Berlin": "", "KHTML, like Gecko": "", "a+b@example.com": "", "100%": "",
	} {
		src := strings.Replace(conditioned, "%s", "plan: '"+value+"'", 1)
		_, ps := ParseAt(time.Now(), "p.yaml", []byte(src))
		got := ""
		for _, p := range ps.Of(yamlfile.Warning) {
			if strings.Contains(p.Message, "compared literally") {
				got = strings.TrimPrefix(p.Hint, "plan: ")
			}
		}
		if got != want {
			t.Errorf("%s: %q, want %q", value, got, want)
		}
		if want != "" && !strings.Contains(want, "ONE") {
			_, ps = ParseAt(time.Now(), "p.yaml", []byte(strings.Replace(conditioned, "%s", "plan: "+got, 1)))
			if ps.Err() || strings.Contains(fmt.Sprint(ps), "compared literally") {
				t.Errorf("%s: the repair %s is wrong: %v", value, got, ps)
			}
		}
	}
}

func TestMessagesConditions(t *testing.T) {
	one := func(when string) string {
		return top + "rules:\n" + rest + "  x: { limits: 5/1m, when: { " + when + " } }\n"
	}
	runMessages(t, []messageCase{
		{"a forgotten value", one("user: "), []string{`7:37+1 user has no value`}},
		{"another word", one("user: { is: free }"), []string{`7:38+2 unknown field "is" | user: free`}},
		{"from the body", strings.Replace(top, "user: {", "kind: { json: kind }, user: {", 1) + "rules:\n" + rest +
			"  x: { limits: 5/1m, when: { kind: batch } }\n  y: { limits: 5/1m, when: { kind: ~ } }\n",
			nil},
		{"nothing", one("user: { not: [] }"), []string{`7:30+4 when: user has no value`}},
		{"twice", one("user: { not: { not: 7 } }"), []string{`7:43+1 user must be a string, not a map`}},
	})
}
