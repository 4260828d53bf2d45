package policy

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// everything uses each field of the format except notify, with a value that is not its default.
const everything = `
name: shop
ignore_case: true
count_denied: true
failure_mode: deny
on_split: share
client_ip: { trusted_proxies: [10.0.0.0/8], headers: [X-Real-Ip], ipv6_prefix: 56 }
attributes:
  user: [{ header: X-User-Id, lower: true }, { query: u }]
  plan: { header: X-Plan }
  token: { query: t, secret: false }
key: [user+plan, token, ip]
headers: { X-Left: "${remaining}" }
denied: { status: 503, headers: { X-Why: "${rule}" }, body: no }
rules:
  all: { limits: [100/1m, 5000/1d fixed_window] }
  login:
    match: [POST /login, "a.example/in/{id}"]
    when: { plan: [free, trial*], user: 7 }
    key: ip
    limits: 50/1s token_bucket burst=200
    shadow: true
    failure_mode: allow
    on_split: full
    denied: { status: 429 }
    overrides: [{ key: { ip: 203.0.113.0/24, user: 42 }, limits: 1000/1s token_bucket, until: 2099-06-30 }, { key: { ip: 203.0.113.7 }, limits: unlimited }]
`

// If this number changes, every cluster reports a difference while it is upgraded. So think before
// you change it.
const digestOfEverything = 0x4ae09499fc578874

func TestDigestIsTheSameInEveryRelease(t *testing.T) {
	if got := mustParse(t, everything).Digest(); got != digestOfEverything {
		t.Errorf("digest %#x, want %#x, of\n%s", got, uint64(digestOfEverything), mustParse(t, everything).canonicalText())
	}
}

func TestDigestIsOfTheMeaning(t *testing.T) {
	want := mustParse(t, everything).Digest()
	for _, c := range [][2]string{
		{"name: shop", "name: 'shop' # ours"},
		{"client_ip: { trusted_proxies: [10.0.0.0/8], headers: [X-Real-Ip], ipv6_prefix: 56 }", "client_ip: { ipv6_prefix: /56, headers: x-real-ip, trusted_proxies: 10.1.2.3/8 }"},
		{"100/1m", "100/60s"},
		{"5000/1d fixed_window", "5000/24h  fixed_window"},
		{"{ plan: [free, trial*], user: 7 }", `{ user: "7", plan: ["free", "trial*"] }`},
		{"    key: ip\n", "    key: [ip]\n"},
		{"  all: { limits: [100/1m, 5000/1d fixed_window] }", "  all: { on_split: share, shadow: false, failure_mode: deny, limits: [100/1m, 5000/1d fixed_window] }"},
		{"denied: { status: 429 }", `denied: { status: 429, body: "no", headers: { X-Why: "${rule}", X-Left: "${remaining}" } }`},
		{"203.0.113.0/24, user: 42", "203.0.113.9/24, user: '42'"},
		{"until: 2099-06-30", "until: 2099-07-01T02:00:00+02:00"},
	} {
		if src := replaced(t, c[0], c[1]); mustParse(t, src).Digest() != want {
			t.Errorf("%s instead of %s changed the digest, want no change:\n%s", c[1], c[0], mustParse(t, src).canonicalText())
		}
	}
	// The order of rules and attributes makes no difference, and so neither do the internal numbers
	// of attributes.
	head, rules, _ := strings.Cut(everything, "rules:\n")
	all, login, _ := strings.Cut(rules, "  login:")
	src := strings.Replace(head, "  plan: { header: X-Plan }\n", "", 1)
	src = strings.Replace(src, "attributes:\n", "attributes:\n  plan: { header: X-Plan }\n", 1)
	if mustParse(t, src+"rules:\n  login:"+login+all).Digest() != want {
		t.Error("the order of rules and attributes makes a difference")
	}
}

// If the value of any field changes, the digest changes. Each field of the format must be here, so
// that a new one is not forgotten.
func TestDigestHasEveryField(t *testing.T) {
	changes := map[string][][2]string{
		"name": {{"name: shop", "name: bar"}}, "ignore_case": {{"ignore_case: true", "ignore_case: false"}},
		"count_denied":    {{"count_denied: true", "count_denied: false"}},
		"failure_mode":    {{"failure_mode: deny", "failure_mode: allow"}, {"    failure_mode: allow", "    failure_mode: deny"}},
		"on_split":        {{"on_split: share", "on_split: deny"}, {"    on_split: full", "    on_split: deny"}},
		"client_ip":       {{"client_ip: { trusted_proxies: [10.0.0.0/8], headers: [X-Real-Ip], ipv6_prefix: 56 }\n", ""}},
		"trusted_proxies": {{"10.0.0.0/8", "private"}, {"[10.0.0.0/8]", "2"}}, "ipv6_prefix": {{"ipv6_prefix: 56", "ipv6_prefix: 48"}},
		"headers":    {{"[X-Real-Ip]", "[X-Forwarded-For]"}, {"X-Left:", "X-left:"}, {`"${remaining}"`, `"${limit}"`}, {"X-Why", "X-What"}},
		"attributes": {{"[{ header: X-User-Id, lower: true }, { query: u }]", "[{ query: u }, { header: X-User-Id, lower: true }]"}},
		"header":     {{"header: X-User-Id", "header: X-Id"}, {"header: X-User-Id", "query: X-User-Id"}}, "lower": {{"lower: true", "lower: false"}},
		"bearer": {{"query: t, secret: false", "bearer: t"}}, "query": {{"query: t, secret: false", "query: v"}}, "cookie": {{"query: t, secret: false", "cookie: t"}},
		"basic": {{"query: t, secret: false", "basic: t"}}, "ip": {{"query: t, secret: false", "ip: 24/48"}}, "scheme": {{"query: t, secret: false", "header: t, scheme: Token"}},
		"expr": {{"query: t, secret: false", "expr: request.path"}, {"    key: ip\n", "    key: ip\n    cost: { expr: 1 + 1 }\n"}, {"    key: ip\n", "    key: ip\n    cost: { answer: { expr: 1 + 1 } }\n"}}, "path": {{"query: t, secret: false", "path: t"}}, "json": {{"query: t, secret: false", "json: t"}}, "form": {{"query: t, secret: false", "form: t"}}, "secret": {{"query: t, secret: false", "query: t, secret: true"}},
		"key":    {{"user+plan, token", "user, token"}, {"    key: ip", "    key: user"}, {"user: 42", "user: 43"}, {"203.0.113.0/24", "203.0.113.0/25"}},
		"denied": {{"denied: { status: 429 }", "denied: { status: 430 }"}}, "status": {{"status: 503", "status: 504"}}, "cors": {{"body: no", "body: no, cors: [\"https://a.example\"]"}}, "body": {{"body: no", "body: nein"}},
		"rules": {{"  all:", "  most:"}}, "match": {{"POST /login", "GET /login"}, {"/login", "/login/"}, {"a.example", "b.example"}, {"{id}", "id"}, {"{id}", "{id...}"}, {"{id}", "{id}.php"}},
		"when":           {{"  login:\n", "  login:\n    exempt: { when: user == '7' }\n"}, {"free", "paid"}, {"trial*", "trial"}, {"user: 7", "user: 8"}},
		"basic_password": {{"query: t, secret: false", "basic_password: t"}},
		"application":    {{"query: t, secret: false", "application: true"}},
		"certificate":    {{"query: t, secret: false", "certificate: subject"}},
		"shadow":         {{"shadow: true", "shadow: false"}},
		"regions":        {{"shadow: true", "shadow: true\n    regions: local"}},
		"shared":         {{"shadow: true", "shadow: true\n    shared: true"}},
		"limits":         {{"100/1m", "101/1m"}, {"100/1m", "100/2m"}, {"fixed_window", ""}, {"burst=200", "burst=300"}, {"1000/1s", "1001/1s"}, {"limits: unlimited", "limits: 1/1s"}, {"100/1m", "100/1m requests"}, {"100/1m", "100/1m distinct user"}, {"100/1m", "100 concurrent max=1m"}},
		"from":           {{"[100/1m, 5000/1d fixed_window]", "{ from: plan, at_most: 200/1m, else: 100/1m }"}},
		"overrides":      {{", { key: { ip: 203.0.113.7 }, limits: unlimited }", ""}}, "until": {{", until: 2099-06-30", ""}, {"2099-06-30", "2099-07-30"}},
		"exempt":  {{"name: shop\n", "name: shop\nexempt: GET /a\n"}, {"    key: ip\n", "    key: ip\n    exempt: { plan: free }\n"}},
		"not":     {{"user: 7", "user: { not: 7 }"}, {"user: 7", "user: [7, ~]"}},
		"cost":    {{"    key: ip\n", "    key: ip\n    cost: 2\n"}, {"    key: ip\n", "    key: ip\n    cost: { json: n }\n"}, {"    key: ip\n", "    key: ip\n    cost: { GET /a: 2 }\n"}},
		"default": {{"    key: ip\n", "    key: ip\n    cost: { json: n, default: 2 }\n"}}, "max": {{"    key: ip\n", "    key: ip\n    cost: { json: n, max: 2 }\n"}},
		"answer":          {{"    key: ip\n", "    key: ip\n    cost: { answer: { json: n } }\n"}, {"    key: ip\n", "    key: ip\n    cost: { answer: { header: n } }\n"}, {"    key: ip\n", "    key: ip\n    cost: { answer: { size: KB } }\n"}},
		"method_override": {{"name: shop\n", "name: shop\nmethod_override: true\n"}},
		"domain":          {{"name: shop\n", "name: shop\ndomain: a_b\n"}},
		"descriptor":      {{"  all: { ", "  all: { descriptor: a, "}, {"  all: { ", "  all: { descriptor: a=1, "}, {"  all: { ", "  all: { descriptor: { together: a }, "}, {"query: t, secret: false", "descriptor: t"}, {"  all: { ", "  all: { descriptor: [a, b], "}},
		"replaces":        {{"  login:\n", "  other: { descriptor: b, limits: 1/1m }\n  again: { descriptor: c, replaces: other, limits: 1/1m }\n  login:\n"}},
		"envoy_name":      {{"  all: { ", "  all: { descriptor: a, envoy_name: b, "}},
		"lockout":         {{"100/1m", "100/1m lockout=1h"}, {"    key: ip\n", "    key: ip\n    lockout: [1h, 2h]\n"}},
		"outcomes":        {{"    key: ip\n", "    key: ip\n    outcomes: { count: 401, clear: 200 }\n"}, {"    key: ip\n", "    key: ip\n    outcomes: 401\n"}, {"    key: ip\n", "    key: ip\n    outcomes: { not: 401 }\n"}},
		"time_zone":       {{"name: shop\n", "name: shop\ntime_zone: Asia/Shanghai\n"}, {"5000/1d fixed_window", "5000/1d fixed_window time_zone=Asia/Shanghai"}},
		"quota_page":      {{"name: shop\n", "name: shop\nquota_page: /a\n"}},
		"renews_on":       {{"5000/1d fixed_window]", "5000/month fixed_window], renews_on: plan"}},
		"customer_page":   {{"name: shop\n", "name: shop\ncustomer_page: { provider: A }\n"}, {"name: shop\n", "name: shop\ncustomer_page: { customer: plan }\n"}, {"name: shop\n", "name: shop\ncustomer_page: { rules: { all: { title: A } } }\n"}},
		"fair":            {{"    key: ip\n", "    key: ip\n    fair: { by: user }\n"}},
		"delay":           {{"    key: ip\n", "    key: ip\n    delay: 2s\n"}},
		"per":             {{"    key: ip\n", "    key: ip\n    per: message\n"}},
		"notify":          {{"name: shop\n", "name: shop\nnotify: [{ url: \"https://a.example\" }]\n"}},
	}
	for _, field := range []string{"tables", "table", "by", "column"} {
		changes[field] = [][2]string{} // TestTablesCountForTheDigest
	}
	changes["accept"] = [][2]string{}                               // TestAcceptCountsForTheDigest
	changes["jwt"], changes["claim"] = [][2]string{}, [][2]string{} // TestJWTCountsForTheDigest
	changes["on_disconnect"] = [][2]string{}                        // TestOnDisconnectCountsForTheDigest
	was := mustParse(t, everything).Digest()
	for field, list := range changes {
		for _, c := range list {
			if mustParse(t, replaced(t, c[0], c[1])).Digest() == was {
				t.Errorf("%s: %q for %q makes no difference", field, c[1], c[0])
			}
		}
	}
	for _, table := range [][]string{names(policyFields), names(callers.ClientIPFields), request.SourceKinds, callers.SourceFlags, names(ruleFields), names(overrideFields), names(response.DeniedFields), names(callers.NotFields), names(cost.CostFields)} {
		for _, field := range table {
			if changes[field] == nil {
				t.Errorf("no case for %s: does canonicalText() have a line for it?", field)
			}
		}
	}
}

func TestOnDisconnectCountsForTheDigest(t *testing.T) {
	digestWith := func(more string) any {
		return mustParse(t, replaced(t, "5000/1d fixed_window]", "2 concurrent max=5m]"+more)).Digest()
	}
	if plain := digestWith(""); digestWith(", on_disconnect: wait") == plain || digestWith(", on_disconnect: cancel") != plain {
		t.Error("want on_disconnect: wait to change the digest, and its default not to")
	}
}

func replaced(t *testing.T, old, with string) string {
	t.Helper()
	if !strings.Contains(everything, old) {
		t.Fatalf("the policy has no %q", old)
	}
	return strings.Replace(everything, old, with, 1)
}

// The policy `everything` has no costs, so their part of the hashed text is pinned here.
func TestDigestOfCostsIsTheSameInEveryRelease(t *testing.T) {
	const want = ` cost "1" "header" "" "0"
  of "5"
`
	p := mustParse(t, "name: p\nrules: { r: { key: [ip], limits: 100/1m, cost: { GET /search: 5 } } }\n")
	if got := string(p.canonicalText()); !strings.Contains(got, want) {
		t.Errorf("canonicalText() =\n%s\nwant it to contain\n%s", got, want)
	}
}

func names[D, T any](table []yamlfile.Field[D, T]) []string {
	var list []string
	for i := range table {
		list = append(list, table[i].Name)
	}
	return list
}
