package policy_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/dryrun"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/publish"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const ofUsers = "name: a\nclient_ip: { trusted_proxies: [private] }\nattributes: { user: { header: X-User } }\nkey: [user]\n"

const chatRules = ofUsers + `rules:
  sockets: { match: /ws, limits: 5/1h }
  messages: { match: /ws, per: message, limits: 20/1s, delay: 2s }
  volume: { match: /ws, per: message, limits: [9/1m requests, 5000/1h], cost: { expr: message.size } }
`

// A testStream plans the frames of one stream with one plan, as the proxy does.
type testStream struct {
	MessageStream
	request *request.Request
	plan    Plan
}

func newTestStream(r *request.Request) *testStream {
	return &testStream{MessageStream: MessageStream{OpenedAt: policytest.Now, Claims: map[string][]byte{}}, request: r}
}

// costs plans a message, or the fragment that takes it from one size to another.
func (s *testStream) costs(t *testing.T, p *Policy, now bucket.Instant, sizes ...int64) string {
	t.Helper()
	s.Size, s.SizeBefore, s.IsFragment = sizes[len(sizes)-1], sizes[0], len(sizes) > 1
	if err := p.PlanMessage(s.request, &s.MessageStream, now, &s.plan); err != nil {
		t.Fatal(err)
	}
	return costsText(s.plan.Checks)
}

func costsText(checks []transport.Check) string {
	var all []string
	for _, c := range checks {
		for _, l := range c.Limits {
			all = append(all, fmt.Sprintf("%s %s %s: %d", c.Key, l.Rule, l.Text, c.Hits))
		}
	}
	return strings.Join(all, "; ")
}

func TestMessagesAndRequestsHaveSeparateRules(t *testing.T) {
	p := policytest.Parse(t, ofUsers+`exempt: /free
rules:
  rest: { match: otherwise, limits: 1/1h }
  admin: { match: /admin, limits: unlimited }
  chat: { match: /ws, per: message, limits: 2/1h }
  page: { match: /page, limits: 3/1h }
  other: { match: otherwise, per: message, limits: 4/1h }
`)
	for path, want := range map[string][2]string{
		"/ws":    {"user=7 rest 1/1h: 1", "user=7 chat 2/1h: 1"},
		"/page":  {"user=7 page 3/1h: 1", "user=7 other 4/1h: 1"},
		"/free":  {},
		"/admin": {},
	} {
		r := policytest.NewRequest(t, "GET "+path, "X-User: 7")
		var plan Plan
		if err := p.Plan(r, policytest.Now, &plan); err != nil {
			t.Fatal(err)
		}
		if got := [2]string{costsText(plan.Checks), newTestStream(r).costs(t, p, policytest.Now, 10)}; got != want {
			t.Errorf("%s: the request and a message have %q, want %q", path, got, want)
		}
	}
}

func TestCostsOfMessagesAndFragments(t *testing.T) {
	p := policytest.Parse(t, chatRules+"  blocks: { per: message, limits: 99/1h, cost: { expr: 'message.size / 1000 + 1', max: 3 } }\n")
	s := newTestStream(policytest.NewRequest(t, "GET /ws", "X-User: 7"))
	for _, c := range []struct {
		sizes []int64
		want  string
	}{
		{[]int64{1500}, "messages 20/1s: 1; volume 9/1m requests: 1500; volume 5000/1h: 1500; blocks 99/1h: 2"},
		{[]int64{1500, 1600}, "volume 5000/1h: 100"},
		{[]int64{1600, 9000}, "volume 5000/1h: 7400; blocks 99/1h: 1"},
		{[]int64{0}, "messages 20/1s: 1; volume 9/1m requests: 1; volume 5000/1h: 1; blocks 99/1h: 1"},
		{[]int64{0, 1}, ""},
		{[]int64{1<<63 - 1}, "messages 20/1s: 1; volume 9/1m requests: 4294967295; volume 5000/1h: 4294967295; blocks 99/1h: 3"},
	} {
		if got := strings.ReplaceAll(s.costs(t, p, policytest.Now, c.sizes...), "user=7 ", ""); got != c.want {
			t.Errorf("sizes %v: got %q, want %q", c.sizes, got, c.want)
		}
	}
}

func TestAnOpenStreamFollowsChanges(t *testing.T) {
	const rule = ofUsers + "rules: { chat: { per: message, limits: %s } }"
	s := newTestStream(policytest.NewRequest(t, "GET /ws", "X-User: 7"))
	want := func(p *Policy, now bucket.Instant, limit string) {
		t.Helper()
		if got := s.costs(t, p, now, 1); got != "user=7 chat "+limit+": 1" {
			t.Errorf("got %q, want the limit %s", got, limit)
		}
	}
	want(policytest.Parse(t, fmt.Sprintf(rule, "1/1h")), policytest.Now, "1/1h")
	p := policytest.Parse(t, fmt.Sprintf(rule, "2/1h, overrides: [{ key: { user: '7' }, limits: 3/1h, until: 2099-01-01 }]"))
	var operators []transport.Limit
	p.SetOverrides(func(c *transport.Check) {
		if operators != nil {
			c.Limits = operators
		}
	})
	want(p, policytest.Now, "3/1h")
	operators = []transport.Limit{transport.NewLimit("a", "chat", bucket.Limit{Count: 4, Window: 3600_000})}
	want(p, policytest.Now, "4/1h")
	operators = nil
	want(p, bucket.Instant(time.Date(2099, 1, 3, 0, 0, 0, 0, time.UTC).UnixMicro()), "2/1h")
}

func TestAStreamKeepsTheClaimsOfItsToken(t *testing.T) {
	const src = "name: a\n" + policytest.Issuer + "attributes: { user: { claim: sub } }\nrules: { chat: { per: message, key: [user], limits: 1/1h } }"
	s := newTestStream(policytest.NewRequest(t, "GET /ws", policytest.BearerWith(t, `{"sub":"ann"}`)))
	rotated, _ := policytest.ParseAllWithKeys(src, policytest.KeySetOf(policytest.ForgersKey))
	for i, p := range []*Policy{policytest.ParseWithKeys(t, src), rotated[0]} {
		if got, want := s.costs(t, p, policytest.Now.Add(48*time.Hour), 1), "user=ann chat 1/1h: 1"; got != want {
			t.Errorf("policy %d: got %q, want %q", i+1, got, want)
		}
	}
}

func TestCheckSaysWhereAMessageRuleCannotApply(t *testing.T) {
	const head = "name: a\nclient_ip: { trusted_proxies: [] }\nattributes: { email: { json: email } }\nkey: [ip]\nrules:\n  r: "
	for rule, want := range map[string]string{
		"{ per: message, limits: 10000000000/1h }":                                    "cost: { expr: (message.size + 999) / 1000 }",
		"{ per: message, limits: 9/1m, cost: { expr: (message.size + 999) / 1000 } }": "\n\n  a denied message ends its stream",
		"{ per: messages, limits: 9/1m }":                                             "message",
		"{ per: message, limits: 9 concurrent max=1m }":                               "a message has no duration",
		"{ per: message, limits: 9/1m, outcomes: 200 }":                               "a message has no response status",
		"{ per: message, limits: 9/1m, cost: { answer: { size: KB } } }":              "a message has no response",
		"{ per: message, limits: 9/1m, descriptor: { to: } }":                         "Envoy does not report messages",
		"{ per: message, limits: 9/1m, cost: { json: n } }":                           "cannot come from the request body",
		"{ per: message, limits: 9/1m, cost: { expr: request.size } }":                "cost: { expr: message.size }",
		"{ per: message, limits: 9/1m, cost: { expr: message.json.n } }":              "unknown field of message",
		"{ per: message, limits: 9/1m, key: [email] }":                                "counts by the request body",
		"{ per: message, limits: 9/1m, key: [email, ip] }":                            "skips the key email",
		"{ per: message, limits: 9/1m, when: { email: a } }":                          "email is always absent",
		"{ per: message, limits: 9/1m, match: PUT /ws }":                              "selects no messages",
		"{ per: message, limits: 9/1m, when: 'message.size > 5' }":                    "only in the cost of a rule with per: message",
		"{ limits: 9/1m, cost: { expr: message.size } }":                              "only in the cost of a rule with per: message",
		"{ per: message, limits: unlimited, match: /ws }":                             "per has no effect",
	} {
		var out strings.Builder
		p, problems := Parse("p.yaml", []byte(head+rule))
		if err := summary.WriteCheck(&out, p, problems); err != nil || !strings.Contains(out.String(), want) || strings.Contains(out.String(), "never denies") {
			t.Errorf("%s: got\n%s\nwant %q", rule, &out, want)
		}
	}
}

func TestPerChangesTheDigestUnlessItIsTheDefault(t *testing.T) {
	digest := func(per string) uint64 {
		return policytest.Parse(t, ofUsers+"rules: { r: { "+per+"limits: 1/1h } }").Digest()
	}
	if digest("") != digest("per: request, ") || digest("") == digest("per: message, ") {
		t.Errorf("the digests are %x by default, %x per request and %x per message", digest(""), digest("per: request, "), digest("per: message, "))
	}
}

func TestDryRunsKnowMessages(t *testing.T) {
	p := policytest.Parse(t, chatRules)
	options := dryrun.TryOptions{URL: "/ws", Header: map[string][]string{"X-User": {"7"}}, MessageSize: 2000}
	var explained, tried, published strings.Builder
	_ = dryrun.Explain(p, options, &explained)
	options.Messages = true
	_ = dryrun.Try(p, options, &tried)
	_ = publish.WriteMarkdown(&published, p)
	for got, wants := range map[*strings.Builder][]string{
		&explained: {"volume    yes: /ws; each message is counted by user=7", "costs 2000 from expr message.size", "a message of 2000 bytes has:"},
		&tried:     {"# message 3, after 0s: the first denied, by volume 5000/1h", `close code 1008, reason {"error":"rate limit exceeded","retry_after_ms":3`},
		&published: {"WebSocket and gRPC messages of `/ws`", "a message costs its size in bytes", "closed with code 1008"},
	} {
		for _, want := range wants {
			if !strings.Contains(got.String(), want) {
				t.Errorf("got\n%s\nwant %q", got, want)
			}
		}
	}
}

func TestTheGuideOnMessages(t *testing.T) {
	page := string(policytest.ReadFile(t, "../../docs/guides/messages.md"))
	p := policytest.Parse(t, yamlBlock.FindStringSubmatch(page)[1])
	_, tests, _ := strings.Cut(page, "```yaml\ntests:")
	tests, _, _ = strings.Cut(tests, "```")
	if output, passed := policytest.RunTests(t, p, []byte("tests:"+tests)); !passed {
		t.Errorf("the guide's test fails:\n%s", output)
	}
	var out strings.Builder
	o := dryrun.TryOptions{URL: "/ws", Header: map[string][]string{"X-User-Id": {"7"}}, N: 100, Messages: true, MessageSize: 100}
	o.From = netip.MustParseAddr("10.0.0.1")
	err := dryrun.Try(p, o, &out)
	if err != nil || !strings.Contains(page, "-n 100\n"+out.String()+"```") {
		t.Errorf("Try returned %v and printed what the guide does not have:\n%s", err, &out)
	}
}

func TestTryShowsTheEndOfABacklog(t *testing.T) {
	p, problems := Parse("chat.yaml", []byte("name: chat\nkey: [ip]\nrules: { messages: { per: message, limits: 20/1s, delay: 2s } }\n"))
	if p == nil {
		t.Fatal(problems)
	}
	var out strings.Builder
	err := dryrun.Try(p, dryrun.TryOptions{URL: "/ws", N: 200, Messages: true, MessageSize: 100}, &out)
	for _, want := range []string{"# message 141, after 6s: the first denied", "backlog is too long", "199 allowed"} {
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("Try() wrote\n%s\nwith %v, want %q", &out, err, want)
		}
	}
}

func TestAnUnlimitedMessageIsReportedOnce(t *testing.T) {
	p := policytest.Parse(t, ofUsers+`rules:
  chat: { match: /chat, per: message, limits: 20/1s }
  rest: { match: otherwise, limits: unlimited }
`)
	s := newTestStream(policytest.NewRequest(t, "GET /ws"))
	s.costs(t, p, policytest.Now, 10)
	if uses := s.plan.UnlimitedUses(); len(uses) != 1 {
		t.Errorf("a message that only an unlimited rule matches has the uses %+v, want one", uses)
	}
}
