package policy_test

import (
	"slices"
	"testing"

	"github.com/stint-limiter/stint/transport"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func TestContentType(t *testing.T) {
	for body, want := range map[string]string{
		`'{"a": ${limit}}'`:                  "application/json",
		`'"${rule}"'`:                        "application/json",
		`slow down`:                          "text/plain",
		`"retry in ${retry_after} s"`:        "text/plain",
		`"${retry_after}"`:                   "application/json", // a number is valid JSON
		`""`:                                 "",
		`a, headers: { content-type: a/b }`:  "a/b",
		`a, headers: { Content-Type: a/b }`:  "a/b",
		`a, headers: { content-type: ~ }`:    "text/plain",
		`'{}', headers: { Content-Type: x }`: "x",
	} {
		p, ps := Parse("a.yaml", []byte(top+"rules:\n"+rest+"denied: { body: "+body+" }\n"))
		if p == nil {
			t.Errorf("want no errors, got:\n%s", policytest.ProblemsText(ps))
		} else if p.Denied().ContentType != want {
			t.Errorf("body %s: Content-Type %q, want %q", body, p.Denied().ContentType, want)
		}
	}
}

func TestPeeksHaveTheOnSplitOfTheirRules(t *testing.T) {
	p := policytest.Parse(t, `
name: all
key: [ip]
on_split: share
rules:
  one: { match: GET /a, limits: [5/1m, 50/1h fixed_window], shadow: true, on_split: deny }
  two: { match: otherwise, limits: 1/1s token_bucket burst=3 }
`)
	type peek struct {
		rule, limit string
		onSplit     transport.OnSplit
	}
	var got []peek
	for _, c := range policytest.Peeks(p) {
		got = append(got, peek{c.Limits[0].Rule, c.Limits[0].Text, c.OnSplit})
	}
	want := []peek{
		{"one", "5/1m", transport.SplitDeny},
		{"one", "50/1h fixed_window", transport.SplitDeny},
		{"two", "1/1s token_bucket burst=3", transport.SplitShare},
	}
	if !slices.Equal(got, want) {
		t.Errorf("Peeks() = %v, want %v", got, want)
	}
}
