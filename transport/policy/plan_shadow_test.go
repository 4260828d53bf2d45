package policy_test

import (
	"fmt"
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/describe"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const perAddress = "name: api\nclient_ip: { trusted_proxies: [] }\nkey: [ip]\n"

// responses returns the responses to five equal requests.
func responses(t *testing.T, src string, r *request.Request) string {
	t.Helper()
	trial := newTrial(policytest.Parse(t, src), policytest.Now)
	var all strings.Builder
	for range 5 {
		err := trial.Begin(r)
		fmt.Fprintf(&all, "%serror: %v\n", describe.Response(&trial.Answer), err)
	}
	return all.String()
}

func TestShadowRuleChangesNoResponse(t *testing.T) {
	var attributes, eightKeys, manyLimits string
	for i := range 9 {
		attributes += fmt.Sprintf("  a%d: { query: a }\n", i)
	}
	for i := range 8 {
		eightKeys += fmt.Sprintf("  r%d: { match: /search, key: [a%d], limits: %d/1m }\n", i, i, 10-i)
	}
	for i := range 64 {
		manyLimits += fmt.Sprintf("  r%d: { match: /search, limits: %d/1m }\n", i, 66-i)
	}
	for name, c := range map[string]struct{ shadow, rules string }{
		"otherwise":       {"limits: 1/1m", "  rest: { match: otherwise, limits: 3/1m }\n"},
		"order of ties":   {"key: [a0], limits: 9/1m", "  one: { limits: 1/1m }\n  two: { key: [a0], limits: 1/1m }\n"},
		"too many keys":   {"key: [a8], limits: 1/1m", eightKeys},
		"too many limits": {"limits: 1/1m", manyLimits},
	} {
		t.Run(name, func(t *testing.T) {
			head := perAddress + "attributes:\n" + attributes + "rules:\n"
			shadow := "  dry: { match: /search, shadow: true, " + c.shadow + " }\n"
			r := policytest.NewRequest(t, "GET /search?a=1")
			got, want := responses(t, head+shadow+c.rules, r), responses(t, head+c.rules, r)
			if got != want {
				t.Errorf("responses with the shadow rule:\n%s\nwant those without it:\n%s", got, want)
			}
		})
	}
}

func TestSenselessCombinationsAreWarnedOf(t *testing.T) {
	for rules, want := range map[string]string{
		"a: { key: everyone, limits: 5/1m, lockout: 1h }":                          "one caller can lock out all others",
		"a: { key: everyone, limits: 5/1m lockout=1h }":                            "one caller can lock out all others",
		"a: { key: everyone, limits: 5/1m, outcomes: { count: 401, clear: 200 } }": "resets the count of all",
		"a: { limits: 2/1s lockout=1h, delay: 2s }":                                "delay has no effect on a limit with a lockout",
		"a: { limits: 2/1s, shadow: true, shared: true }":                          "spends from a shared counter",

		"a: { descriptor: [user], limits: 2/1s }, b: { descriptor: [user=7], limits: 1/1s, shadow: true }":           `takes the place of rule "a"`,
		"a: { descriptor: [user], limits: 2/1s }, b: { descriptor: [org], replaces: a, limits: 1/1s, shadow: true }": `takes the place of rule "a"`,
	} {
		_, problems := Parse("p.yaml", []byte(perAddress+"rules: { "+rules+" }\n"))
		if problems.Err() || !strings.Contains(policytest.ProblemsText(problems), want) {
			t.Errorf("Parse(%s) reported %q, want a message with %q", rules, policytest.ProblemsText(problems), want)
		}
	}
}
