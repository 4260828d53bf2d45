package policy_test

import (
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// Only some paths have their overrides looked up. These are all the ways in which another method changes a plan.
func TestAnOverrideCountsWhereverItMatters(t *testing.T) {
	for policy, want := range map[string]string{
		"exempt: [POST /x]\nrules: { a: { limits: 9/1m } }":                                     "a",
		"rules: { a: { limits: 9/1m, exempt: POST /x } }":                                       "a",
		"rules: { a: { limits: 9/1m }, b: { match: POST /x, limits: unlimited } }":              "a",
		"rules: { a: { match: POST /x, limits: 9/1m }, b: { match: otherwise, limits: 5/1m } }": "a b",
		`rules: { a: { when: 'request.method == "DELETE"', limits: 9/1m } }`:                    "a",
		`rules: { a: { match: "DELETE /{name}", limits: 9/1m } }`:                               "a",
		"rules: { a: { match: DELETE /X, limits: 9/1m } }":                                      "a",
	} {
		wantRules(t, policy, map[string]string{"POST /x?_method=DELETE": want})
	}
}

// An application that honors X-HTTP-Method-Override treats a POST as a DELETE. Both methods count,
// because the application may also ignore the header.
func TestMethodOverride(t *testing.T) {
	const rules = `name: p
client_ip: { trusted_proxies: [private] }
key: [ip]
rules:
  erase: { match: "DELETE /items/{id}", limits: 2/1m }
  login: { match: POST /login, limits: 3/1m }
  rest:  { match: otherwise, limits: 9/1m }
`
	with, without := policytest.Parse(t, rules), policytest.Parse(t, rules+"method_override: false\n")
	for _, c := range []struct {
		request       string
		headers       []string
		want, without string
	}{
		{"POST /items/7", []string{"X-Http-Method-Override: DELETE"}, "erase 2/1m, rest 9/1m", "rest 9/1m"},
		{"POST /items/7", []string{"X-Http-Method: delete"}, "erase 2/1m, rest 9/1m", "rest 9/1m"},
		{"POST /items/a%2Fb", []string{"X-Method-Override: DELETE"}, "erase 2/1m, rest 9/1m", "rest 9/1m"},
		{"POST /items/7", []string{"X-Method-Override: PUT", "X-Http-Method: DELETE"}, "erase 2/1m, rest 9/1m", "rest 9/1m"},
		{"POST /items/7?a=b&_method=delete", nil, "erase 2/1m, rest 9/1m", "rest 9/1m"},
		{"POST /items/7?%5Fmethod=%44ELETE", nil, "erase 2/1m, rest 9/1m", "rest 9/1m"},
		{"POST /items/7?_method=DELETE", []string{"X-Http-Method: A", "X-Http-Method: B", "X-Http-Method: C"}, "erase 2/1m, rest 9/1m", "rest 9/1m"},
		{"POST /items/7?payment_method=DELETE", nil, "rest 9/1m", "rest 9/1m"},
		{"GET /items/7?_method=DELETE", nil, "rest 9/1m", "rest 9/1m"},
		{"POST /login", []string{"X-Http-Method-Override: GET"}, "login 3/1m, rest 9/1m", "login 3/1m"},
		{"POST /login", []string{"X-Http-Method-Override: a b"}, "login 3/1m, rest 9/1m", "login 3/1m"},
		{"POST /login", []string{"X-Http-Method-Override: POST, post,"}, "login 3/1m", "login 3/1m"},
		{"POST /items/7", []string{"X-Http-Method-Override: DELETE, DELETE"}, "erase 2/1m, rest 9/1m", "rest 9/1m"},
		{"POST /items/7", []string{"X-Http-Method-Override: PUT,DELETE"}, "erase 2/1m, rest 9/1m", "rest 9/1m"},
		{"POST /items/7", []string{"X-Http-Method-Override: PUT", "X-Http-Method-Override: DELETE"}, "erase 2/1m, rest 9/1m", "rest 9/1m"},
		{"POST /items/7", []string{"X-Http-Method-Override: PUT, PUT"}, "rest 9/1m", "rest 9/1m"},
		{"POST /items/7", []string{`X-Http-Method-Override: "DELETE"`}, "erase 2/1m, rest 9/1m", "rest 9/1m"},
		{"POST /items/7?_method=DELETE%00", nil, "erase 2/1m, rest 9/1m", "rest 9/1m"},
		{"POST /items/7?_method=", nil, "rest 9/1m", "rest 9/1m"},
		{"DELETE /items/7", []string{"X-Http-Method-Override: GET"}, "erase 2/1m", "erase 2/1m"},
	} {
		for p, want := range map[*Policy]string{with: c.want, without: c.without} {
			if got := policytest.Plan(t, p, policytest.NewRequest(t, c.request, c.headers...)); got != "ip=192.0.2.1: "+want {
				t.Errorf("%s with %v: %s, want %s", c.request, c.headers, got, want)
			}
		}
	}
}
