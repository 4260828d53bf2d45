package lint_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// Each finding is followed by policies that only look like it.
func TestCheckStatesWhatTheFileDoesNot(t *testing.T) {
	const (
		start  = "name: p\nclient_ip: { trusted_proxies: [] }\nkey: [ip]\n"
		user   = "attributes: { user: { application: true } }\n"
		rest   = "rest: { match: otherwise, limits: 9/1m }"
		all    = "rules: { all: { limits: 9/1m } }\n"
		byKey  = "rules: { a: { key: [k], limits: 9/1m } }\n"
		cors   = "denied: { cors: [https://app.example.com] }\n"
		toPage = "denied: { status: 302, headers: { Location: '/plans?by=${rule}' } }\n"
		plans  = "tables: { customers: customers.csv }\nattributes:\n  api_key: { header: X-Api-Key }\n" +
			"  plan: { table: customers, by: api_key, column: plan }\n"
		free = "free: { when: { plan: free }, key: [api_key], limits: 5/1m }"
	)
	rules := func(rules ...string) string { return "rules: { " + strings.Join(rules, ", ") + " }\n" }
	matching := func(patterns string) string { return "a: { match: [" + patterns + "], limits: 5/1m }" }
	outcomes := func(text string) string { return rules("a: { limits: 5/1m, outcomes: " + text + " }") }
	for _, c := range []struct {
		text          string
		isWarning     bool
		with, without []string
	}{
		{
			text: "k is a known credential, so it is counted by its hash",
			with: []string{"attributes: { k: { query: token } }\n" + rules("a: { key: [k], limits: 9/1m }", "b: { limits: 9/1s }")},
			without: []string{
				"attributes: { k: { header: X-Api-Key, secret: true } }\n" + byKey,
				"attributes: { k: { header: X-Api-Key, secret: false } }\n" + byKey,
				"attributes: { k: { header: X-Tenant } }\n" + byKey,
			},
		},
		{
			text: "rest also counts the requests that lack the key of a\n",
			with: []string{user + rules("a: { match: /a, key: [user], limits: 5/1m }", rest)},
			without: []string{
				user + rules("a: { match: /a, key: [user, ip], limits: 5/1m }", rest),
				user + rules(`a: { when: { user: "*" }, key: [user], limits: 5/1m }`, rest),
				user + rules("a: { match: /a, key: [user], limits: 5/1m }", "rest: { match: otherwise, key: [user], limits: 9/1m }"),
				plans + rules(strings.Replace(free, "free:", "a:", 1), rest),
			},
		},
		{
			text:      "never applies",
			isWarning: true,
			with: []string{
				"exempt: /api/\n" + rules(matching("POST /api/login")),
				"exempt: [/a, /b]\n" + rules(matching("/a, GET /b")),
				rules("a: { match: /a, exempt: /a, limits: 5/1m }"),
				rules("v1: { match: /v1/, limits: unlimited }", "old: { match: /v1/old, limits: blocked }"),
				rules(matching("/a"), rest, "free: { match: otherwise, limits: unlimited }"),
				user + "exempt: [{ user: ann }]\n" + rules("a: { when: { user: ann }, limits: 5/1m }"),
				user + rules("a: { when: { user: ~ }, key: [user], limits: 5/1m }"),
			},
			without: []string{
				"exempt: GET /api/\n" + rules(matching("/api/login")),
				"exempt: /a\n" + rules(matching("/a, /b"), rest),
				rules(matching("/a"), "free: { match: otherwise, limits: unlimited }"),
				user + "exempt: [{ user: ann }]\n" + rules("a: { when: { user: [ann, bob] }, limits: 5/1m }"),
				user + rules("a: { when: { user: ~ }, key: [user, ip], limits: 5/1m }"),
				user + rules("a: { when: { user: [~, ann] }, key: [user], limits: 5/1m }"),
			},
		},
		{
			text:      "does not give way to a rule for all",
			isWarning: true,
			with:      []string{user + rules("a: { key: [user, ip], limits: 99/1m }", rest)},
			without: []string{
				rules(rest),
				user + rules("a: { key: [user], limits: 99/1m }", rest),
				rules(matching("/a"), "scanners: { limits: 10/1m, outcomes: 404 }", rest),
			},
		},
		{
			text:      "never denies",
			isWarning: true,
			with:      []string{rules("all: { limits: 100/1m }", "bulk: { match: /bulk, limits: 1000/1m }"), rules("a: { limits: [1000/1m, 500/1h] }")},
			without: []string{
				rules("all: { limits: 100/1m }", "same: { match: /a, limits: 100/1m }"),
				rules("all: { limits: 100/1m, exempt: /bulk }", "bulk: { match: /bulk, limits: 1000/1m }"),
				rules("a: { limits: [10/1m, 1000000/1d] }"),
			},
		},
		{
			text:      "each region has its own concurrency slots",
			isWarning: true,
			with:      []string{rules("a: { limits: 5 concurrent max=1m, regions: all }")},
			without:   []string{rules("a: { limits: 5 concurrent max=1m }", "b: { limits: 5/1m, lockout: 1h, regions: all }")},
		},
		{
			text: "is a known credential, so it is counted by its hash",
			with: []string{
				"attributes: { api_key: { header: X-Caller } }\n" + strings.Replace(byKey, "[k]", "[api_key]", 1),
				"attributes: { k: { header: X-Token } }\n" + byKey,
				"attributes: { k: { header: xi-api-key } }\n" + byKey,
				"attributes: { k: { header: X-Acme-Api-Key } }\n" + byKey,
			},
			without: []string{
				"attributes: { k: { header: X-Token, secret: true } }\n" + byKey,
				"attributes: { k: { header: X-Token, secret: false } }\n" + byKey,
				"attributes: { k: { header: Idempotency-Key } }\n" + byKey,
			},
		},
		{
			text:    "the minority side of a network partition denies under all\n",
			with:    []string{"failure_mode: deny\n" + all},
			without: []string{all, "failure_mode: deny\non_split: full\n" + all},
		},
		{
			text:      "exempts 503 but counts 502",
			isWarning: true,
			with:      []string{outcomes("{ not: 503 }")},
			without:   []string{outcomes("{ not: [502, 503] }"), outcomes("{ not: 5xx }"), outcomes("502")},
		},
		{
			text:      "also denies a browser's preflight request",
			isWarning: true,
			with:      []string{cors + all, cors + rules(matching("/api/"))},
			without: []string{
				all, cors + all + "exempt: OPTIONS /\n", cors + rules(matching("POST /login")),
				cors + user + rules("a: { key: [user], limits: 5/1m }"),
			},
		},
		{
			text:      "redirects a denied browser to /plans, and denies it there too",
			isWarning: true,
			with:      []string{toPage + all, "denied: { accept: { text/html: { status: 302, headers: { Location: /plans } } } }\n" + all},
			without: []string{
				toPage + all + "exempt: GET /plans\n", toPage + rules(matching("/api/")),
				strings.Replace(toPage, "/plans", "https://example.com/plans", 1) + all,
			},
		},
		{
			text:      "a caller can evade it",
			isWarning: true,
			with: []string{
				plans + rules(free),
				plans + rules(free, "rest: { match: otherwise, limits: 9/1m, shadow: true }"),
				plans + rules(free, "rest: { match: otherwise, key: [api_key], limits: 9/1m }"),
				plans + rules("a: { when: { plan: { not: pro } }, key: [api_key], limits: 5/1m }", rest),
			},
			without: []string{plans + rules(free, rest), plans + rules(free, "unknown: { when: { plan: ~ }, limits: 1/1m }")},
		},
	} {
		check := func(src string, want bool) {
			files := []yamlfile.File{{Name: "p.yaml", Src: []byte(start + src)}}
			if strings.HasPrefix(src, plans) {
				files = append(files, yamlfile.File{Name: "customers.csv", Src: []byte("api_key,plan\nkey-1,free\nkey-2,pro\n")})
			}
			policies, problems := policy.ParseAll(policytest.Day, files)
			if problems.Err() {
				t.Errorf("%s\nis invalid:\n%s", src, policytest.ProblemsText(problems))
				return
			}
			var out strings.Builder
			if err := summary.WriteCheck(&out, policies[0], problems); err != nil {
				t.Fatal(err)
			}
			isWarning := strings.Contains(policytest.ProblemsText(problems.Of(yamlfile.Warning)), strings.TrimSpace(c.text))
			if strings.Contains(out.String(), c.text) != want || isWarning != (want && c.isWarning) {
				t.Errorf("%s\nwant %q: %v, as a warning: %v; got\n%s", src, c.text, want, c.isWarning, &out)
			}
		}
		for _, src := range c.with {
			check(src, true)
		}
		for _, src := range c.without {
			check(src, false)
		}
	}
}

func TestWarningsAboutExemptions(t *testing.T) {
	const plan = "attributes: { plan: { application: true } }\nkey: [ip]\nrules: { big: { when: { plan: big }, limits: unlimited }, "
	const byUser = "attributes: { plan: { application: true }, user: { application: true } }\nkey: [user]\n" +
		"rules: { big: { when: { plan: big }, limits: unlimited }, "
	exempting := func(entry string) string {
		return "exempt: [" + entry + "]\nrules: { all: { key: [ip], limits: 9/1m } }"
	}
	for text, want := range map[string]string{
		exempting("GET /"):          `"GET /" exempts every GET request, whatever its path`,
		exempting(`"GET,DELETE /"`): "",
		exempting("OPTIONS /"):      "",
		exempting(`"GET /{$}"`):     "",
		exempting("GET /static/"):   "",
		"key: [ip]\nrules: { all: { limits: 9/1m }, home: { match: GET /, limits: unlimited } }":               `"GET /" exempts every GET`,
		plan + "login: { match: POST /login, limits: 1/1m }, old: { match: /v0/, limits: blocked } }":          "",
		plan + "all: { limits: 9/1m }, login: { match: POST /login, limits: 1/1m } }":                          "",
		byUser + "all: { limits: 9/1m }, api: { match: POST /graphql, limits: 1/1m } }":                        "still apply to its callers: api",
		byUser + "all: { limits: 9/1m }, api: { match: POST /graphql, limits: 1/1m, exempt: { plan: big } } }": "",
		plan + "all: { limits: 1/1m }, small: { match: /a, when: { plan: small }, limits: 1/1m } }":            "",
	} {
		p, problems := policy.Parse("p.yaml", []byte("name: p\nclient_ip: { trusted_proxies: [] }\n"+text))
		var out strings.Builder
		_ = summary.WriteCheck(&out, p, problems)
		if p == nil || (len(problems) > 0) != (want != "") || !strings.Contains(out.String(), want) {
			t.Errorf("%s\nhas the summary\n%s\nwant the warning %q", text, &out, want)
		}
	}
}

// None of these needs a change, so none gets a finding.
func TestCheckIsQuietAboutASoundPolicy(t *testing.T) {
	for _, text := range []string{
		"rules: { login: { match: [POST /login, POST /Login], limits: 5/1m, outcomes: 401 } }",
		"attributes: { user: { application: true } }\nrules: { a: { key: [user, ip], limits: 5 concurrent max=1m, on_disconnect: wait } }",
		"attributes: { plan: { header: X-Plan } }\nrules: { a: { when: { plan: free }, limits: 5/1m } }",
		"attributes: { token: { bearer: Authorization } }\nrules: { a: { key: [token], limits: 5/1m }, b: { limits: 50/1m } }",
		"rules: { a: { per: message, limits: 5/1m } }",
	} {
		if _, problems := policy.Parse("p.yaml", []byte("name: p\nclient_ip: { trusted_proxies: [10.0.0.1] }\nkey: [ip]\n"+text)); len(problems) > 0 {
			t.Errorf("%s\nhas the problems\n%s\nwant none", text, policytest.ProblemsText(problems))
		}
	}
}

func TestManyWarningsDoNotHideAnError(t *testing.T) {
	src := "name: p\nkey: everyone\nrules:\n"
	for i := range yamlfile.MaxProblems {
		src += fmt.Sprintf("  r%d: { match: /a/..., limits: 1/1m }\n", i)
	}
	if p, problems := policy.Parse("p.yaml", []byte(src+"  last: { limits: 1/1m, shadow: maybe }\n")); p != nil || !problems.Err() {
		t.Errorf("Parse() has %s, want an error too", problems.Counts())
	}
}

func TestAProblemShowsNoCredentialOfAURL(t *testing.T) {
	_, problems := policy.Parse("p.yaml", []byte(`name: p
jwt: { issuer: a, audience: api, jwks_url: "https://ann:zebra@id.example/keys?key=zebra", nosuch: 1 }
rules: { all: { key: [ip], limits: 1/1m } }`))
	if len(problems) == 0 || strings.Contains(problems[0].Source, "zebra") || !strings.Contains(problems[0].Source, "@id.example/keys?") {
		t.Errorf("the problems are %+v, want the line with its URL, and without the password and the query", problems)
	}
}
