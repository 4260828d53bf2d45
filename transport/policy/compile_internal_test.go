package policy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// The compiled policy reflects every field of the file, and rules inherit the policy's defaults.
func TestCompiledPolicy(t *testing.T) {
	p, ps := ParseAt(time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC), "all.yaml", []byte(`# a comment
name: all
client_ip:
  trusted_proxies: [private, 192.0.2.7, "::ffff:198.51.100.0/120", 2001:db8::1/32]
  headers: [x-real-ip]
  ipv6_prefix: /56
attributes:
  email: [{ json: email, lower: true }, { form: email }]
  token: { bearer: authorization }
  id: { path: id }
key: [id, email, ip]
failure_mode: deny
on_split: share
count_denied: true
ignore_case: true
rules:
  one:
    match: GET /a
    when: { email: " Ann@Example.com " }
    limits: [5/1m, 50/1h fixed_window]
    overrides:
      - { key: { email: BOB@example.com, ip: "::ffff:192.0.2.1" }, limits: 7/1m, until: 2027-06-30 }
      - { key: { token: "sha256:5994471abb01112a" }, limits: unlimited, until: 2027-06-30T10:00:00+02:00 }
    shadow: true
    failure_mode: allow
    on_split: deny
    denied: { status: 503, headers: { RETRY-AFTER: "9", X-Why: ~ } }
  two:
    match: otherwise
    key: ip
    limits: 1/1s token_bucket burst=3
headers: { X-A: "${limit}" }
denied: { headers: { X-Why: because }, body: sorry }
`))
	if ps.Err() {
		t.Fatalf("want no errors, got %v", ps)
	}
	is := func(what string, got, want any) {
		t.Helper()
		if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
			t.Errorf("%s is %s, want %s", what, g, w)
		}
	}
	show1 := func(list []request.Source) (s string) {
		for _, from := range list {
			s += fmt.Sprintln(request.SourceKinds[from.Kind], from.Name, from.Secret, from.Lower)
		}
		return strings.ReplaceAll(s, "\n", ";")
	}
	is("name", fmt.Sprint(p.Name, p.File, p.Line), "allall.yaml2")
	is("trusted", p.identity.ClientIP.Trusted[len(request.PrivateRanges):], "[192.0.2.7/32 198.51.100.0/24 2001:db8::/32]")
	is("client_ip", fmt.Sprint(p.identity.ClientIP.Headers, p.identity.Attributes[0].Sizes.IPv6), "[X-Real-Ip] 56")
	is("email", show1(p.identity.Attributes[1].Sources), "json email false true;form email false false;")
	is("token", show1(p.identity.Attributes[2].Sources), "bearer Authorization true false;")
	is("flags", fmt.Sprint(p.countDenied, p.identity.IgnoreCase == yamlfile.On), "true true")

	one, two := p.rules[0], p.rules[1]
	is("one's keys", one.Keys, []callers.Key{{3}, {1}, {callers.IPAttribute}})
	is("two's keys", two.Keys, []callers.Key{{callers.IPAttribute}})
	is("one's condition", fmt.Sprint(len(one.When), one.When[0].Attribute, one.When[0].Values), "1 1 [ann@example.com]")
	is("one's modes", fmt.Sprint(one.Mode, one.OnSplit), fmt.Sprint(transport.Allow, transport.SplitDeny))
	is("two's modes", fmt.Sprint(two.Mode, two.OnSplit), fmt.Sprint(transport.Deny, transport.SplitShare))
	is("otherwise", fmt.Sprint(one.Otherwise, two.Otherwise), "false true")
	for _, l := range append(append([]transport.Limit{}, one.Limits...), one.Overrides[0].Limits...) {
		is("one's limit "+l.Text, fmt.Sprint(l.Policy, l.Rule, l.Shadow, l.CountDenied), "allonetrue true")
		if l.Scope != transport.NewLimit("all", "one", l.Limit).Scope {
			t.Errorf("limit %s has another scope", l.Text)
		}
	}
	is("two's limit", fmt.Sprint(two.Limits[0].Text, two.Limits[0].Shadow, two.Limits[0].CountDenied), "1/1s token_bucket burst=3false true")
	is("overrides", p.identity.ConditionsText(one.Overrides[0].Match), "email is bob@example.com and ip is 192.0.2.1")
	is("until a day", one.Overrides[0].Until, time.Date(2027, 7, 1, 0, 0, 0, 0, time.UTC))
	is("until an instant", one.Overrides[1].Until.UTC(), time.Date(2027, 6, 30, 8, 0, 0, 0, time.UTC))
	is("unlimited", fmt.Sprint(len(one.Overrides[0].Limits) > 0, len(one.Overrides[1].Limits)), "true 0")

	show := func(hs []response.HeaderTemplate) (s string) {
		for _, h := range hs {
			s += fmt.Sprintf("%s=%s %v;", h.Name, h.Value.Text, h.Removed)
		}
		return s
	}
	is("headers", show(p.renderer.Headers), "X-A=${limit} false;")
	is("denied", fmt.Sprint(p.denied.Status, show(p.denied.Headers), p.denied.Body.Text, p.denied.ContentType, p.denied.Problem),
		"429Retry-After=${retry_after} false;X-Why=because false;sorrytext/plainfalse")
	is("one's denied", fmt.Sprint(one.Denied.Status, show(one.Denied.Headers), one.Denied.Body.Text), "503RETRY-AFTER=9 false;X-Why= true;sorry")
	if two.Denied != nil {
		t.Error("two has a denied of its own")
	}
}
