package policy_test

import (
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// Text that is valid but means something other than it appears to is reported. Similar text is not.
func TestMisleadingLiterals(t *testing.T) {
	const rules = top + "rules:\n  all: { key: [user, token, ip], limits: 9/1m }\n  address: { limits: 4/1m }\n  day:\n    limits: 5/1d\n    "
	const other = "match: /a\n  other: { match: /b, limits: 3/1d }\n"
	for ending, want := range map[string]string{
		"when: { user: not ann }":             "user: { not: ann }",
		"when: { user: ann or bob }":          "user: [ann, bob]",
		"when:\n      user: ann, bob or eve":  "user: [ann, bob, eve]",
		"exempt: { user: not ann or bob }":    "user: { not: [ann, bob] }",
		`when: { user: "not set" }`:           "",
		"when: { user: [not, or, notary x] }": "",
		"when: { user: Portland OR }":         "",

		"match: GET /api/...":         `"GET /api/" matches every path below it`,
		"match: /login,/signup":       `"/login," is matched literally`,
		"match: GET,POST /login,":     `"/login," is matched literally`,
		"exempt: /health;":            `"/health;" is matched literally`,
		"match: 203.0.113.0/24":       "when: { ip: 203.0.113.0/24 }",
		"match: /full/200,/0/a.jpg":   "",
		"match: /v1,/v2":              `"/v1," is matched literally`,
		"match: /api/{rest...}":       "",
		"match: GET,POST /map/1,2/a":  "",
		"match: /compare/main...next": "",
		"match: 203.0.113.9/v1/":      "",

		other + `headers: { X-A: "${limit/day}" }`:  `can report on "other"`,
		other + `headers: { X-A: "${limit/day*}" }`: "",
		other + `headers: { X-A: "${limit/1d}" }`:   "",
		"\n" + `headers: { X-A: "${limit/day}" }`:   "",
	} {
		p, problems := ParseAt(policytest.Day, "a.yaml", []byte(rules+ending+"\n"))
		got := strings.Join(problemLines(problems), "\n")
		if p == nil || !strings.Contains(got, want) || (got != "") != (want != "") {
			t.Errorf("%s\n got: %s\nwant: %s", ending, got, want)
		}
	}
}

func TestCredentialsFromAnUnlikelyHeader(t *testing.T) {
	for source, want := range map[string]string{
		"bearer: true":          "warning",
		"basic: yes":            "warning",
		"bearer: Bearer":        "warning",
		"bearer: Authorization": "",
		"bearer: X-Token":       "",
		"cookie: bearer":        "",
	} {
		text := "name: a\nattributes: { who: { " + source + " } }\nrules: { all: { key: [who, ip], limits: 9/1m } }\n"
		p, problems := ParseAt(policytest.Day, "a.yaml", []byte(text))
		got := strings.Join(problemLines(problems), "\n")
		kind, _, _ := strings.Cut(source, ":")
		if p == nil || strings.Contains(got, want+": "+kind+" takes the name of a header") != (want != "") {
			t.Errorf("%s\n got: %s\nwant the severity %q", source, got, want)
		}
	}
}
