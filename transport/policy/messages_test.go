package policy_test

import (
	"fmt"
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// Each message has the smallest policy that causes it. `want` has all problems of the policy as
// LINE:COL+LEN [SEVERITY:] MESSAGE [| HINT], except the note that some requests match no rule.

// top is the beginning of a policy. It has four lines, so the rules of a case begin on line 5.
const top = `name: a
client_ip: { trusted_proxies: [private] }
key: [ip]
attributes: { user: { header: X-User-Id }, token: { bearer: Authorization } }
`

// rest uses all that top has, so that nothing in it is reported as unused.
const rest = `  used: { key: [user], limits: 5/1m, when: { token: "*" } }
`

type messageCase struct {
	row    string // the subject of the case
	policy string
	want   []string
}

func problemLines(ps yamlfile.Problems) []string {
	var got []string
	for _, p := range ps {
		s := fmt.Sprintf("%d:%d+%d ", p.Line, p.Col, p.Len)
		if p.Severity != yamlfile.Error {
			s += p.Severity.String() + ": "
		}
		s += p.Message
		if p.Hint != "" {
			s += " | " + p.Hint
		}
		got = append(got, s)
	}
	return got
}

func runMessages(t *testing.T, cases []messageCase) {
	for _, c := range cases {
		t.Run(c.row, func(t *testing.T) {
			p, ps := ParseAt(policytest.Day, "a.yaml", []byte(c.policy))
			got, want := strings.Join(problemLines(ps), "\n"), strings.Join(c.want, "\n")
			if got != want {
				t.Errorf("policy:\n%s\n got:\n%s\nwant:\n%s", c.policy, got, want)
			}
			if (p == nil) != ps.Err() {
				t.Errorf("policy %v with errors %v, want exactly one of them", p, ps.Err())
			}
		})
	}
}

func TestMessagesNotYAML(t *testing.T) {
	runMessages(t, []messageCase{
		{"invalid YAML", "name: a\ntitle: b: c\n",
			[]string{`2:9+1 invalid YAML: a mapping value is not allowed here | a value with ": " in it needs quotes`}},
		{"not YAML, first line", "name: a: b\n",
			[]string{`1:8+1 invalid YAML: a mapping value is not allowed here | a value with ": " in it needs quotes`}},
		{"no space behind a colon", "name:a\nkey: [ip]\n",
			[]string{`2:4+1 invalid YAML: a mapping value is not allowed here | check this line's indentation, and that the previous line has a space after its colon`}},
		{"a pattern in { }", top + "rules:\n  x: { match: GET /assets/{id}, limits: 5/1m }\n",
			[]string{`6:15+16 in { } a pattern with braces needs quotes: "GET /assets/{id}"`}},
		{"a pattern in [ ]", top + "rules:\n  x:\n    match: [GET /a, GET /assets/{id}/{rest...}]\n    limits: 5/1m\n",
			[]string{`7:21+26 in [ ] a pattern with braces needs quotes: "GET /assets/{id}/{rest...}"`}},
		{"a pattern with {$} in { }", "rules:\n  x: { match: /a/{$} }\n",
			[]string{`2:15+6 in { } a pattern with braces needs quotes: "/a/{$}"`}},
		{"a template in { }", "headers: { X-Limit: ${limit} }\n",
			[]string{`1:21+8 in { } a value with braces needs quotes: "${limit}"`}},
		{"a tab as indent", "name: a\nrules:\n\tx: 1\n",
			[]string{`3:1+1 YAML requires spaces for indentation, not tabs`}},
		{"a tab behind spaces", "name: a\nrules:\n  x:\n  \t\tlimits: 5/1m\n",
			[]string{`4:3+2 YAML requires spaces for indentation, not tabs`}},
		{"two documents", "name: a\n---\nname: b\n",
			[]string{`2:1+3 a file can contain only one policy | use one file per policy, and repeat --policy`}},
		{"a second document that is no YAML", "name: a\n---\nname: b: c\n",
			[]string{`2:1+3 a file can contain only one policy | use one file per policy, and repeat --policy`}},
		{"empty", "", []string{`1:1+1 the file is empty | stint policy init prints a starter policy`}},
		{"only comments", "# nothing\n\n", []string{`1:1+1 the file is empty | stint policy init prints a starter policy`}},
		{"only a document's start", "---\n", []string{`1:1+1 the file is empty | stint policy init prints a starter policy`}},
		{"a bracket that is never closed", "key: [ip\nname: a\n",
			[]string{`1:6+1 invalid YAML: this [ is not closed, or a comma is missing inside it`}},
		{"a brace that is never closed", "name: a\nclient_ip: { ipv6_prefix: 64\nkey: [ip]\n",
			[]string{`2:12+1 invalid YAML: this { is not closed, or a comma is missing inside it`}},
		{"a quote that is never closed", "name: a\nkey: \"ip\nrules: x\n",
			[]string{`2:6+1 invalid YAML: the quote that starts here is never closed`}},
		{"behind a closing quote", "name: \"a\" b\n",
			[]string{`1:11+1 invalid YAML: unexpected content on this line | only a comment may follow a closing quote`}},
		{"a line that is less indented", "rules:\n    x: 1\n  y: 1\n",
			[]string{`3:3+4 invalid YAML: unexpected content on this line | check its indentation`}},
		{"a character that starts nothing", "name: @a\n",
			[]string{"1:7+1 invalid YAML: a value cannot start with this character | put the value in quotes"}},
		{"an escape that means nothing", `name: "a\q"` + "\n",
			[]string{`1:9+2 invalid YAML: unknown escape sequence in double quotes | use single quotes for literal backslashes`}},
		{"an anchor that is not there", "name: *a\n",
			[]string{`1:7+2 invalid YAML: unknown anchor "a" | quote a value that starts with *`}},
		{"a star alone", "name: a\nrules:\n  x:\n    match: *\n",
			[]string{`4:12+1 invalid YAML: a value cannot be a bare * or & | quote it; to match every request, omit match`}},
		{"a list on the line of its name", "name: - a\n",
			[]string{`1:7+3 invalid YAML: a list cannot start here | start it on the next line, or write [a, b]`}},
		{"a word alone", "name: a\nrules\n",
			[]string{`2:1+5 invalid YAML: "name: value" is expected here`}},
		{"a control character", "name: a\nkey: \x01\n",
			[]string{`2:6+1 invalid YAML: control character U+0001 | inside double quotes, write it as \x and two hex digits`}},
		{"not UTF-8", "name: a\n# \xff\n",
			[]string{`2:3+1 invalid YAML: the file is not valid UTF-8 | save it as UTF-8`}},
		{"a list", "- name: a\n", []string{`1:1+1 a policy must be a map with the fields: name, domain, method_override, ignore_case, count_denied, time_zone, failure_mode, on_split, client_ip, tables, jwt, attributes, key, headers, denied, exempt, rules, notify, quota_page, customer_page`}},
		{"a text", "hello\n", []string{`1:1+5 a policy must be a map with the fields: name, domain, method_override, ignore_case, count_denied, time_zone, failure_mode, on_split, client_ip, tables, jwt, attributes, key, headers, denied, exempt, rules, notify, quota_page, customer_page`}},
	})
}

func TestMessagesShape(t *testing.T) {
	runMessages(t, []messageCase{
		{"no name", "key: [ip]\nclient_ip: { trusted_proxies: [] }\nrules: { x: { limits: 5/1m } }\n",
			[]string{`1:1+3 name is missing | name: my-api`}},
		{"no rules", "name: a\n", []string{`1:1+4 the policy has no rules`}},
		{"rules without a value", "name: a\nrules:\n", []string{`2:1+5 rules has no value`}},
		{"rules with none in it", "name: a\nrules: {}\n", []string{`2:1+5 the policy has no rules`}},
		{"rules as a list", "name: a\nrules:\n  - match: /a\n", []string{`3:3+1 rules must be a map of rule names to rules | rules: { NAME: { limits: 100/1m } }`}},
		{"a name that is too long", "name: " + strings.Repeat("a", 33) + "\n" + top[8:] + "rules:\n" + rest,
			[]string{`1:7+33 name "` + strings.Repeat("a", 33) + `": must contain only lowercase letters, digits and -, at most 32 characters`}},
		{"a rule's name", top + "rules:\n  My_Rule: { limits: 5/1m }\n" + rest,
			[]string{`6:3+7 rule "My_Rule": must contain only lowercase letters, digits and -, at most 32 characters | my-rule`}},
		{"a field twice", "name: a\nname: b\n" + top[8:] + "rules:\n" + rest, []string{`2:1+4 duplicate "name"; first defined on line 1`}},
		{"unknown fields", top + "rules:\n" + rest + "  x: { limits: 5/1m, zebra: 1 }\ndry_run: true\nendpoints: x\n",
			[]string{
				`7:22+5 unknown field "zebra" | known: match, per, descriptor, replaces, envoy_name, when, exempt, key, shadow, shared, regions, failure_mode, on_split, limits, renews_on, lockout, cost, outcomes, delay, on_disconnect, fair, overrides, denied`,
				`8:1+7 unknown field "dry_run" | known: name, domain, method_override, ignore_case, count_denied, time_zone, failure_mode, on_split, client_ip, tables, jwt, attributes, key, headers, denied, exempt, rules, notify, quota_page, customer_page`,
				`9:1+9 unknown field "endpoints" | did you mean "rules"?`}},
		{"foreign words", top + "rules:\n" + rest + "  x: { rate: 5/1m, route: /a, dry_run: true, requests_per_unit: 3 }\n",
			[]string{
				`7:3+1 rule "x" has no limits`,
				`7:8+4 unknown field "rate" | did you mean "limits"?`,
				`7:20+5 unknown field "route" | did you mean "match"?`,
				`7:31+7 unknown field "dry_run" | did you mean "shadow"?`,
				`7:46+17 unknown field "requests_per_unit" | did you mean "limits"?`}},
		{"merging", top + "rules:\n  base: &b { limits: 5/1m }\n  x: { <<: *b, limits: 5/1m }\n" + rest,
			[]string{`7:8+2 unknown field "<<" | YAML merge keys are not supported: repeat the fields`}},
		{"true and false", top + "ignore_case: yes\ncount_denied: 1\nrules:\n" + rest,
			[]string{`5:14+3 ignore_case: "yes" is not true or false | true`, `6:15+1 count_denied: "1" is not true or false | true`}},
		{"true and false in capitals", top + "ignore_case: True\ncount_denied: FALSE\nrules:\n" + rest, nil},
		{"on_split is no mistake", top + "on_split: share\nrules:\n" + rest, nil},
		{"failure_mode and on_split", top + "failure_mode: open\non_split: shar\nrules:\n" + rest,
			[]string{`5:15+4 failure_mode: "open" is not allow or deny`, `6:11+4 on_split: "shar" is not full, share or deny | did you mean "share"?`}},
		{"a map where text belongs", top + "rules:\n" + rest + "denied: { body: { error: x } }\n",
			[]string{`7:17+1 body must be a string, not a map | write body: | and put the JSON on the following lines`}},
		{"a list where text belongs", top + "failure_mode: [deny]\nrules:\n" + rest,
			[]string{`5:15+1 failure_mode must be a string, not a list`}},
		{"a rule that is text", top + "rules:\n  x: 5/1m\n  y: all\n" + rest,
			[]string{`6:6+4 rule "x" must be a map with a limits field | x: { limits: 5/1m }`,
				`7:6+3 rule "y" must be a map with the fields: match, per, descriptor, replaces, envoy_name, when, exempt, key, shadow, shared, regions, failure_mode, on_split, limits, renews_on, lockout, cost, outcomes, delay, on_disconnect, fair, overrides, denied`}},
		{"methods with a comma in { }", top + "rules:\n  x: { match: PUT, PATCH /a, limits: 5/1m }\n" + rest,
			[]string{`6:20+8 inside { }, a comma ends the value of match | match: "PUT,PATCH /a"`}},
		{"patterns with a comma in { }", top + "rules:\n  x: { match: GET /a, POST /b, limits: 5/1m }\n" + rest,
			[]string{`6:23+7 inside { }, a comma ends the value of match | match: [GET /a, POST /b]`}},
		{"limits with a comma in { }", top + "rules:\n  x: { limits: 5/1m, 50/1h, 500/1d, key: user, ip }\n" + rest,
			[]string{`6:22+5 inside { }, a comma ends the value of limits | limits: [5/1m, 50/1h, 500/1d]`, `6:48+2 inside { }, a comma ends the value of key | key: [user, ip]`}},
		{"a text with a comma in { }", top + "rules:\n" + rest + "denied: { body: Sorry, not now }\n",
			[]string{`7:24+7 inside { }, a comma ends the value of body | body: "Sorry, not now"`}},
		{"a word without a value in { }", top + "rules:\n  x: { limits: 5/1m, dry_run }\n" + rest,
			[]string{`6:22+7 unknown field "dry_run" | did you mean "shadow"?`}},
		{"methods and braces in { }", top + "rules:\n  x: { match: PUT,PATCH /a/{id}, limits: 5/1m }\n" + rest,
			[]string{`6:15+17 in { } a pattern with braces needs quotes: "PUT,PATCH /a/{id}"`}},
		{"values as other languages write them", top + "rules:\n" + rest + "denied:\n  headers: { X-A: $limit, X-B: \"{{ .reset }}\", X-C: \"{id} 5% of $5\" }\n  body: Wait {retry_after} or {retry_after} s\n",
			[]string{
				`8:19+6 warning: "$limit" is not substituted and will be sent literally | ${limit}`,
				`8:33+12 warning: "{{ .reset }}" is not substituted and will be sent literally | ${reset}`,
				`9:14+13 warning: "{retry_after}" is not substituted and will be sent literally | ${retry_after}`,
				`9:31+13 warning: "{retry_after}" is not substituted and will be sent literally | ${retry_after}`}},
		{"a star before a name", top + "rules:\n" + rest + "headers: { X-A: \"${limit/*-tokens}\" }\n",
			[]string{`7:18+17 ${limit/*-tokens}: the wildcard must come last; it matches all rules with that prefix | ${limit/tokens-*}`}},
		{"a rule without anything", "name: a\nrules:\n  x:\n",
			[]string{`3:3+1 rule "x" has no key, and the policy has no default key | key: [ip]`, `3:3+1 rule "x" has no limits`}},
		{"a name that is a map", top + "rules:\n  ? { a: b }\n  : { limits: 5/1m }\n" + rest, []string{`6:5+1 a name is expected here`}},
		{"notify", top + "notify:\n  - { url: \"https://hooks.example.com/x\", secret_file: /run/x, at: [80%, denied] }\nrules:\n" + rest, nil},
		{"notify's other marks", top + "notify:\n  - { url: \"http://h\", at: [would-deny, blocked, recovered, node-fault] }\nrules:\n" + rest, nil},
		{"notify's mistakes", top + "notify:\n  - { url: \"ftp://x\", at: [80, 101%, often] }\n  - { at: denied }\nrules:\n" + rest,
			[]string{
				`6:13+7 url must be an http or https URL | url: https://hooks.example.com/limits`,
				`6:28+2 at: "80" is not 1% to 100%, denied, would-deny, blocked, recovered or node-fault | at: [80%, denied]`,
				`6:32+4 at: "101%" is not 1% to 100%, denied, would-deny, blocked, recovered or node-fault | at: [80%, denied]`,
				`6:38+5 at: "often" is not 1% to 100%, denied, would-deny, blocked, recovered or node-fault | at: [80%, denied]`,
				`7:7+2 the webhook is missing url | url: https://hooks.example.com/limits`}},
	})
}

func TestMessagesCallers(t *testing.T) {
	runMessages(t, []messageCase{
		{"an attribute called ip", "name: a\nclient_ip: { trusted_proxies: [] }\nattributes:\n  ip: { header: X }\nkey: [ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{`4:3+2 "ip" is the client's address and cannot be redefined; see client_ip`}},
		{"an attribute called path", "name: a\nclient_ip: { trusted_proxies: [] }\nattributes:\n  path: { header: X }\nkey: [ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{`4:3+4 "path" is reserved for the request's path in the native API and cannot be an attribute name | choose another name`}},
		{"two sources in one map", "name: a\nclient_ip: { trusted_proxies: [] }\nattributes:\n  user: { header: X-User, query: user }\nkey: [user, ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{`4:27+5 header and query cannot be in one source: use a list; the first source present is used | [{ header: ... }, { query: ... }]`}},
		{"sources", "name: a\nclient_ip: { trusted_proxies: [] }\nattributes:\n  a: { bearer: Authorization, secret: false }\n  b: X-User\n  c: {}\n  d:\n  e: []\n  f: { path: \"{id}\" }\n  g: { header: X User }\n  h: { lower: true }\n  I: { header: X }\nkey: [ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{
				`4:39+5 attribute "a": a bearer is always secret`,
				`5:6+6 attribute "b": a source must be a map with the fields: header, bearer, query, cookie, path, json, form, basic, descriptor, ip, expr, table, certificate, claim, application, basic_password, secret, lower, scheme, by, column | { header: X-User }`,
				`6:6+1 attribute "c": missing source | { header: X-User-Id }`,
				`7:3+1 attribute "d" has no source | d: { application: true } if your application supplies it`,
				`8:3+1 attribute "e" has no source | e: { application: true } if your application supplies it`,
				`9:15+4 path: "{id}" is not a valid wildcard name | path: id`,
				`10:17+1 header name "X User": a space is not allowed in a header name`,
				`11:6+1 attribute "h": missing source | { header: X-User-Id }`,
				`12:3+1 attribute "I": must start with a letter and contain only lowercase letters, digits, _ and -, at most 32 characters | i`}},
		{"fields of a body in another language", "name: a\nclient_ip: { trusted_proxies: [] }\nattributes:\n  a: { json: $.meta.key }\n  b: { json: \"items[0].id\" }\n  c: { json: meta.key }\n  d: { json: a.b.c.d.e.f.g.h.i }\nkey: [a, b, c, d, ip]\nrules: { x: { limits: 5/1m }, y: { key: ip, limits: 9/1m } }\n",
			[]string{
				`4:14+10 warning: json "$.meta.key": use only field names separated by dots | json: meta.key`,
				`5:15+11 warning: json "items[0].id": array elements are not supported, only object fields`,
				`7:14+17 json "a.b.c.d.e.f.g.h.i" is 9 levels deep; the maximum is 8`}},
		{"conditions as other languages write them", top + "rules:\n" + rest + "  x: { limits: 5/1m, when: { user: [\"!free\", a|b] } }\n",
			[]string{
				`7:38+5 warning: user is compared literally, so ! has no special meaning | user: { not: free }`,
				`7:46+3 warning: user is compared literally, so | has no special meaning | user: [a, b]`}},
		{"conditions that are no values", top + "rules:\n" + rest + "  x: { limits: 5/1m, when: { user: !free } }\n  y: { limits: 5/1h, when: { ip: 10.0.0.0/8, 192.168.0.0/16 } }\nexempt: { path: /healthz }\n",
			[]string{
				`7:42+1 user: YAML reads a word that starts with ! as a tag, not a value | user: { not: free }`,
				`8:46+14 inside { }, a comma ends the value of ip | write a list: ip: [ONE, ANOTHER]`,
				`9:11+4 exempt: unknown attribute "path" | exempt: GET /healthz`}},
		{"several names in one source", "name: a\nclient_ip: { trusted_proxies: [] }\nattributes:\n  a: { header: [X-User, X-Team] }\nkey: [ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{`4:16+1 attribute "a": header takes a single name: use a list of sources; the first source present is used | [{ header: X-User }, { header: X-Team }]`}},
		{"attributes that are not there", "name: a\nclient_ip: { trusted_proxies: [] }\nkey: [customer, path, ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{
				`3:7+8 key: unknown attribute "customer" | attributes: { customer: { header: X-User-Id } }, or { application: true } if your application supplies it`,
				`3:17+4 key: unknown attribute "path" | write a separate rule for each path, using match`}},
		{"other plans", top + "rules:\n" + rest + "  free: { when: { user: free }, limits: 5/1m }\n  pro: { when: { user: [pro, free] }, limits: 50/1m }\n",
			[]string{`7:3+4 warning: no rule like "free" covers values of user other than free, pro, or requests without it | when: { user: { not: [pro] } }`}},
		{"other plans, but none is limited", top + "rules:\n" + rest + "  free: { when: { user: [free, ~] }, limits: 5/1m }\n  pro: { when: { user: pro }, limits: unlimited }\n",
			[]string{`7:3+4 warning: no rule like "free" covers values of user other than free, pro | when: { user: { not: [pro] } }`}},
		{"other plans have a limit", top + "rules:\n" + rest + "  free: { when: { user: free }, limits: 5/1m }\n  pro: { when: { user: pro }, limits: 50/1m }\n  all: { limits: 500/1m }\n", nil},
		{"other plans are counted with the rest", top + "rules:\n" + rest + "  free: { when: { user: free }, limits: 5/1m }\n  pro: { when: { user: pro }, limits: 50/1m }\n  rest: { match: otherwise, limits: 5/1m }\n", nil},
		{"other plans have a limit of their own", top + "rules:\n" + rest + "  free: { when: { user: { not: pro } }, limits: 5/1m }\n  pro: { when: { user: pro }, limits: 50/1m }\n", nil},
		{"names that callers choose", "name: a\nclient_ip: { trusted_proxies: [] }\nattributes: { user: { header: X-User } }\nkey: [user, ip]\nrules:\n  all: { limits: 5/1m }\n",
			[]string{`3:15+4 warning: there are no trusted proxies, so callers can spoof X-User: stint proxy ignores it, and counts them by the rule's next key or their address | add your gateway to client_ip.trusted_proxies, and have it strip X-User from client requests; or, if your application supplies the value, write user: { application: true }; or, if it is an API key, add secret: true`}},
		{"plans that callers choose", "name: a\nclient_ip: { trusted_proxies: [] }\nattributes: { plan: { header: X-Plan } }\nkey: [ip]\nrules:\n  all: { limits: 5/1m, exempt: { plan: big } }\n",
			[]string{`3:15+4 warning: there are no trusted proxies, so callers can spoof X-Plan: stint proxy and the middleware do not let it raise limits, but a gateway that passes it on does | look the value up in a table, such as tables: { customers: customers.csv }; or add your gateway to client_ip.trusted_proxies, and have it strip X-Plan from client requests; or, if your application supplies the value, write plan: { application: true }`}},
		{"an attribute twice", "name: a\nclient_ip: { trusted_proxies: [] }\nattributes:\n  u: { header: X }\n  u: { header: Y }\nkey: [u, ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{`5:3+1 duplicate attribute "u"; first defined on line 4`}},
		{"an attribute that is never used", top + "rules: { x: { limits: 5/1m, when: { token: \"*\" } } }\n",
			[]string{`4:15+4 warning: attribute "user" is not used by any key`}},
		{"everyone trusted", "name: a\nclient_ip:\n  trusted_proxies: [0.0.0.0/0, \"::/0\"]\nkey: [ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{
				`3:21+9 warning: every address is a trusted proxy, so any caller can spoof its address`,
				`3:33+4 warning: every address is a trusted proxy, so any caller can spoof its address`}},
		{"ip without trusted_proxies", "name: a\nkey: [ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{`2:7+2 warning: client_ip.trusted_proxies is not set: behind a proxy such as nginx, all callers would share the proxy's address | use client_ip: { trusted_proxies: [] } if clients connect directly, as to stint proxy, or list the addresses of your own proxies`}},
		{"ip without trusted_proxies, in a rule", "name: a\nattributes: { user: { header: X } }\nrules: { x: { key: [user, user+ip], limits: 5/1m }, y: { key: ip, limits: 5/1m } }\n",
			[]string{
				`2:15+4 warning: trusted_proxies is not set, so a client on a private network can choose its key with X | add your gateway to client_ip.trusted_proxies, and have it strip X from client requests; or, if your application supplies the value, write user: { application: true }`,
				`3:27+7 warning: key "user+ip" is never used: "user" comes first and is always present when it is | put the longer key first`,
				`3:32+2 warning: client_ip.trusted_proxies is not set: behind a proxy such as nginx, all callers would share the proxy's address | use client_ip: { trusted_proxies: [] } if clients connect directly, as to stint proxy, or list the addresses of your own proxies`}},
		{"client_ip's mistakes", "name: a\nclient_ip: { trusted_proxies: [privat, fe80::1%eth0, \"::ffff:10.0.0.0/104\"], headers: [X Y], ipv6_prefix: 129 }\nkey: [ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{
				`2:32+6 trusted_proxies: "privat" is not an address, a CIDR or private | did you mean "private"?`,
				`2:40+12 trusted_proxies: "fe80::1%eth0" is not an address, a CIDR or private | fe80::1`,
				`2:89+1 header name "X Y": a space is not allowed in a header name`,
				`2:107+3 ipv6_prefix "129": must be an integer from 0 to 128 | a customer usually gets a /64`}},
		{"schemes", "name: a\nclient_ip: { trusted_proxies: [] }\nattributes:\n  a: { header: Authorization, scheme: Basic }\n  b: { bearer: Authorization, scheme: Token }\n  c: { header: Authorization, scheme: Token abc }\n  d: { header: Authorization, scheme: Token, secret: false }\nkey: [ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{
				`4:39+5 attribute "a": the Basic scheme carries a user name and a password: use the basic source | { basic: Authorization }`,
				`5:39+5 attribute "b": scheme can only be used with header, not with bearer | { header: Authorization, scheme: Token }`,
				`6:39+9 attribute "c": "Token abc" is not a valid scheme: it must be one word without spaces | scheme: Token`,
				`7:54+5 attribute "d": a Token is always secret`}},
		{"a number of proxies among addresses", "name: a\nclient_ip: { trusted_proxies: [private, 2] }\nkey: [ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{`2:41+1 trusted_proxies: a hop count cannot be combined with addresses | trusted_proxies: 2`}},
		{"too many proxies", "name: a\nclient_ip: { trusted_proxies: 33 }\nkey: [ip]\nrules: { x: { limits: 5/1m } }\n",
			[]string{`2:31+2 trusted_proxies: the hop count 33 must be from 0 to 32`}},
		{"headers that nobody may send", "name: a\nclient_ip: { headers: [X-Real-Ip] }\nattributes: { user: { header: X } }\nrules: { x: { key: user, limits: 5/1m } }\n",
			[]string{`2:14+7 warning: headers has no effect: these headers are read only from trusted_proxies, which is not set | trusted_proxies: [10.0.0.7], the address of your proxy`,
				`3:15+4 warning: trusted_proxies is not set, so a client on a private network can choose its key with X | add your gateway to client_ip.trusted_proxies, and have it strip X from client requests; or, if your application supplies the value, write user: { application: true }`}},
		{"an unverified key without an ip rule", "name: a\nclient_ip: { trusted_proxies: [private] }\nattributes: { token: { bearer: Authorization } }\nrules:\n  global: { key: [token, ip], limits: 5/1m }\n",
			[]string{`5:19+5 warning: rule "global": a caller can evade it by sending a new token with each request; add a rule with key: [ip], or take the key from a header your gateway sets`}},
		{"an unverified key with an ip rule for fewer requests", "name: a\nclient_ip: { trusted_proxies: [private] }\nattributes: { token: { query: t, secret: true } }\nrules:\n  global: { key: [token, ip], limits: 5/1m }\n  some: { match: /a/, key: [ip], limits: 5/1m }\n",
			[]string{`5:19+5 warning: rule "global": a caller can evade it by sending a new token with each request; add a rule with key: [ip], or take the key from a header your gateway sets`}},
		{"an unverified key with an ip rule", "name: a\nclient_ip: { trusted_proxies: [private] }\nattributes: { token: { cookie: t } }\nrules:\n  some: { match: /a/b, key: [token, ip], limits: 5/1m }\n  more: { match: /a/, key: [ip], limits: 50/1m }\n", nil},
		{"an ip rule in the shadow protects nobody", "name: a\nclient_ip: { trusted_proxies: [private] }\nattributes: { token: { cookie: t } }\nrules:\n  some: { key: [token, ip], limits: 5/1m }\n  more: { key: [ip], limits: 50/1m, shadow: true }\n",
			[]string{`5:17+5 warning: rule "some": a caller can evade it by sending a new token with each request; add a rule with key: [ip], or take the key from a header your gateway sets`}},
		{"a gateway's header is verified", "name: a\nclient_ip: { trusted_proxies: [private] }\nattributes: { user: { header: X-User-Id } }\nrules:\n  all: { key: [user, ip], limits: 5/1m }\n", nil},
		{"a secret header is a caller's", "name: a\nclient_ip: { trusted_proxies: [private] }\nattributes: { api_key: { header: X-Api-Key, secret: true } }\nrules:\n  all: { key: [api_key, ip], limits: 5/1m }\n",
			[]string{`5:16+7 warning: rule "all": a caller can evade it by sending a new api_key with each request; add a rule with key: [ip], or take the key from a header your gateway sets`}},
		{"half of a key made up", "name: a\nclient_ip: { trusted_proxies: [private] }\nattributes: { user: { header: X-User-Id }, seller: { query: s } }\nrules:\n  all: { key: [user+seller, user, ip], limits: 5/1m }\n",
			[]string{`5:21+6 warning: rule "all": a caller can evade it by sending a new seller with each request; add a rule with key: [user], or take the key from a header your gateway sets`}},
		{"a body attribute", "name: a\nclient_ip: { trusted_proxies: [private] }\nattributes: { email: { json: email } }\nrules:\n  all: { key: [ip], limits: 50/1m }\n  magic-link: { match: POST /magic, key: [email, ip], limits: 5/1m }\n  other: { match: POST /other, key: email, limits: 5/1m }\n",
			nil},
		{"keys", top + "rules:\n" + rest + "  x: { key: [user+, usr, user+user, []], limits: 5/1m }\n  y: { key: [], limits: 5/1m }\n",
			[]string{
				`7:19+1 key: missing attribute next to +`,
				`7:21+3 key: unknown attribute "usr" | did you mean "user"?`,
				`7:31+4 key: "user" appears twice in this key`,
				`7:37+1 key must be a string, not a list`,
				`8:13+1 key: the list is empty | key: [ip], or key: everyone for one counter shared by all callers`}},
		{"one count", top + "rules:\n" + rest + "  x: { key: [all, everyone+ip], limits: 5/1m }\n  y: { key: [everyone, ip], limits: 5/1m }\n",
			[]string{`7:14+3 key: unknown attribute "all" | did you mean "everyone"?`,
				`7:19+8 key: unknown attribute "everyone" | everyone is a complete key and cannot be combined with attributes`,
				`8:24+2 warning: key "ip" is never used: "everyone" comes first and is always present when it is | put the longer key first`}},
		{"a foreign word for ip", top + "rules:\n" + rest + "  x: { key: [remote_addr], limits: 5/1m }\n",
			[]string{`7:14+11 key: unknown attribute "remote_addr" | did you mean "ip"?`}},
		{"conditions as texts", top + "rules:\n" + rest + "  x: { when: user == ann, limits: 5/1m }\n  y: { limits: 5/1m, overrides: [{ key: 192.0.2.7, limits: 9/1m }] }\n", []string{
			`7:22+3 when: unknown name "ann" | quote string literals: "ann"`,
			`8:41+9 an override's key must be a map of attributes to values | key: { ip: 192.0.2.7 }`,
		}},
		{"when", top + "rules:\n" + rest + "  x: { when: { usr: a, token: abc, user: \"\", ip: 1.2.3 }, limits: 5/1m }\n  y: { when: [user], limits: 5/1m }\n",
			[]string{
				`7:16+3 when: unknown attribute "usr" | did you mean "user"?`,
				`7:31+3 token is secret: use its hash (stint policy key FILE -H …)`,
				`7:43+1 user: an empty value counts as absent and never matches`,
				`7:50+5 ip: "1.2.3" is not an address or a CIDR | 1.2.3.0/24`,
				`8:14+1 when must be a map of attributes to values, or an expression | when: { plan: free }`}},
	})
}
