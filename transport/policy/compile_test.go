package policy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/callers"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/internal/engine/response"
)

// The compiled policy reflects every field of the file, and rules inherit the policy's defaults.
func TestCompiledPolicy(t *testing.T) {
	p, ps := ParseAt(testDay, "all.yaml", []byte(`# a comment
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
		t.Fatalf("want no errors, got:\n%s", text(ps))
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
	is("flags", fmt.Sprint(p.countDenied, p.identity.IgnoreCase), "true true")

	one, two := p.rules[0], p.rules[1]
	is("one's keys", one.keys, []callers.Key{{3}, {1}, {callers.IPAttribute}})
	is("two's keys", two.keys, []callers.Key{{callers.IPAttribute}})
	is("one's condition", fmt.Sprint(len(one.when), one.when[0].Attribute, one.when[0].Values), "1 1 [ann@example.com]")
	is("one's modes", fmt.Sprint(one.mode, one.onSplit), fmt.Sprint(transport.Allow, transport.SplitDeny))
	is("two's modes", fmt.Sprint(two.mode, two.onSplit), fmt.Sprint(transport.Deny, transport.SplitShare))
	for i, c := range p.Peeks()[:3] {
		want := fmt.Sprintln("one", one.limits[min(i, 1)].Text, transport.SplitDeny)
		if i == len(one.limits) {
			want = fmt.Sprintln("two", two.limits[0].Text, transport.SplitShare)
		}
		is("a peek", fmt.Sprintln(c.Limits[0].Rule, c.Limits[0].Text, c.OnSplit), want)
	}
	is("otherwise", fmt.Sprint(one.otherwise, two.otherwise), "false true")
	for _, l := range append(append([]transport.Limit{}, one.limits...), one.overrides[0].limits...) {
		is("one's limit "+l.Text, fmt.Sprint(l.Policy, l.Rule, l.Shadow, l.CountDenied), "allonetrue true")
		if l.Scope != transport.NewLimit("all", "one", l.Limit).Scope {
			t.Errorf("limit %s has another scope", l.Text)
		}
	}
	is("two's limit", fmt.Sprint(two.limits[0].Text, two.limits[0].Shadow, two.limits[0].CountDenied), "1/1s token_bucket burst=3false true")
	is("overrides", p.identity.ConditionsText(one.overrides[0].match), "email is bob@example.com and ip is 192.0.2.1")
	is("until a day", one.overrides[0].until, time.Date(2027, 7, 1, 0, 0, 0, 0, time.UTC))
	is("until an instant", one.overrides[1].until.UTC(), time.Date(2027, 6, 30, 8, 0, 0, 0, time.UTC))
	is("unlimited", fmt.Sprint(len(one.overrides[0].limits) > 0, len(one.overrides[1].limits)), "true 0")

	show := func(hs []response.HeaderTemplate) (s string) {
		for _, h := range hs {
			s += fmt.Sprintf("%s=%s %v;", h.Name, h.Value.Text, h.Removed)
		}
		return s
	}
	is("headers", show(p.renderer.Headers), "X-A=${limit} false;")
	is("denied", fmt.Sprint(p.denied.Status, show(p.denied.Headers), p.denied.Body.Text, p.denied.ContentType, p.denied.Problem),
		"429Retry-After=${retry_after} false;X-Why=because false;sorrytext/plainfalse")
	is("one's denied", fmt.Sprint(one.denied.Status, show(one.denied.Headers), one.denied.Body.Text), "503RETRY-AFTER=9 false;X-Why= true;sorry")
	if two.denied != nil {
		t.Error("two has a denied of its own")
	}
}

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
			t.Errorf("want no errors, got:\n%s", text(ps))
		} else if p.denied.ContentType != want {
			t.Errorf("body %s: Content-Type %q, want %q", body, p.denied.ContentType, want)
		}
	}
}

// Slots lengthen a sliding window slightly. So a limit that is only just large enough is not
// redundant: 600/1h may deny what 10/1m allows.
func TestNeverBeforeLeavesRoomForSlots(t *testing.T) {
	for limits, noted := range map[string]bool{"10/1m, 600/1h": false, "10/1m, 669/1h": false, "10/1m, 670/1h": true,
		"10/1m, 600/1h fixed_window": true, "10/1m, 599/1h fixed_window": false, "10/1m fixed_window, 700/1h": false} {
		_, ps := Parse("a.yaml", []byte(top+"rules:\n"+rest+"  x: { limits: ["+limits+"] }\n"))
		if got := len(problemLines(ps)) > 0; got != noted {
			t.Errorf("%s: problems = %q, want a note: %v", limits, problemLines(ps), noted)
		}
	}
}
