package table_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// withRules returns a policy whose attribute v comes from a table.
func withRules(rules string) string {
	return "name: a\nclient_ip: { trusted_proxies: [] }\ntables: { customers: customers.csv }\n" +
		"attributes: { user: { header: X-User }, v: { table: customers, by: user, column: v } }\nkey: [user]\nrules: { " + rules + " }\n"
}

func TestBooleansAsDatabasesWriteThem(t *testing.T) {
	for _, when := range []string{"{ v: false }", "{ v: False }", "{ v: { not: true } }", `'v == "false"'`, `'!bool(v)'`} {
		for _, cells := range [][2]string{{"t", "f"}, {"1", "0"}, {"True", "False"}, {"TRUE", "FALSE"}, {"yes", "no"}, {"true", "false"}} {
			t.Run(when+cells[1], func(t *testing.T) {
				p, problems := policytest.LoadTable(withRules("a: { when: "+when+", limits: 1/1m }, b: { match: otherwise, limits: 9/1m }"),
					"user,v\nann,"+cells[0]+"\nbob,"+cells[1]+"\n")
				if p == nil || problems != "" {
					t.Fatalf("the table has the problems %q, want none", problems)
				}
				policytest.WantLimit(t, p, "X-User: ann", "9/1m")
				policytest.WantLimit(t, p, "X-User: bob", "1/1m")
			})
		}
	}
	p, _ := policytest.LoadTable(withRules("a: { when: { v: f }, limits: 1/1m }, b: { when: { v: false }, limits: 9/1m }"), "user,v\nann,f\n")
	policytest.WantLimit(t, p, "X-User: ann", "1/1m")
}

func TestOnlyLikelyMistakesInValuesAreWarnings(t *testing.T) {
	const pro = "a: { when: { v: pro }, limits: 1/1m }"
	const rest, team = ", b: { when: { v: { not: pro } }, limits: 2/1m }", ", c: { when: { v: team }, limits: 3/1m }"
	for _, c := range []struct{ rules, values, want string }{
		{pro, "free trial", ""},
		{pro + rest, "pro free trial", ""},
		{pro + rest, "pro b team", `no rule names the value "team"`},
		{pro + rest, "paid", `no rule names the value "paid"`},
		{pro + team, "pro team gold", `row 4, column v: no rule names the value "gold"`},
		{pro + team + ", d: { match: otherwise, limits: 4/1m }", "pro team gold", ""},
		{pro + team + rest, "team professional", `no rule names the value "professional"`},
		{pro + team + rest, "pro promo", ""},
		{"a: { when: { v: false }, limits: 1/1m }", "f 0 t NULL", `row 5, column v: "NULL" is neither true nor false`},
	} {
		t.Run(c.values, func(t *testing.T) {
			table := "user,v\n"
			for i, value := range strings.Fields(c.values) {
				table += fmt.Sprintf("user-%d,%s\n", i, value)
			}
			_, problems := policytest.LoadTable(withRules(c.rules), table)
			policytest.WantMessage(t, problems, c.want)
		})
	}
}

func TestAFileGetsTheWarningsOfAFetchedTable(t *testing.T) {
	policyText := withRules("a: { when: { v: false }, key: [v], limits: 1/1m }")
	policyText = strings.Replace(policyText, "X-User", "X-User, secret: true", 1)
	for table, want := range map[string]string{
		"user,v\nann,f\n":            `the policy has "false"`,
		"user,v\n$2b$12$abc,false\n": "is a hash, but not SHA-256",
		`{"count": 9, "results": [{"user": "ann", "v": "false"}]}`: "may be only one page: the field count says that there are 9 rows, not 1",
	} {
		_, problems := policy.ParseAll(time.Now(), []yamlfile.File{{Name: "a.yaml", Src: []byte(policyText)}, {Name: "customers.csv", Src: []byte(table)}})
		if !strings.Contains(fmt.Sprint(problems.Of(yamlfile.Warning)), want) {
			t.Errorf("%q has the problems %v, want a warning with %q", table, problems, want)
		}
	}
}
