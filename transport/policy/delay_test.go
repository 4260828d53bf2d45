package policy_test

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/dryrun"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/publish"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const delayed = `name: slow
client_ip: { trusted_proxies: [] }
key: [ip]
quota_page: /rate_limit
rules:
  all:   { limits: 10/1s token_bucket burst=2, delay: 300ms }
  login: { match: POST /login, limits: 5/15m }
`

// Every command shows the delay and the quota page.
func TestDelayAndQuotaPageAreExplained(t *testing.T) {
	p := policytest.Parse(t, delayed)
	var b strings.Builder
	for _, o := range []dryrun.TryOptions{{URL: "/items"}, {URL: "/rate_limit"}} {
		if err := dryrun.Try(p, o, &b); err != nil {
			t.Fatal(err)
		}
		if err := dryrun.Explain(p, o, &b); err != nil {
			t.Fatal(err)
		}
	}
	if err := publish.WriteMarkdown(&b, p); err != nil {
		t.Fatal(err)
	}
	b.WriteString(summary.Of(p))
	got := b.String()
	for _, want := range []string{
		"# request 3: the first queued, delayed by 100ms\nHTTP/1.1 200 OK",
		"# request 6: the first denied, by all 10/1s token_bucket burst=2\n",
		"counted by ip=192.0.2.1; limits 10/1s token_bucket burst=2; queues for up to 300ms",
		"# this is the quota_page: stint proxy and the middleware serve it directly, and it is not counted\nHTTP/1.1 200 OK",
		`{"rule":"login","match":["POST /login"],"by":"5/15m","limit":5,"remaining":5,"current":0,"reset_ms":0}`,
		"no rule counts this request: it is for the quota_page",
		"10 per second, with bursts of up to 2; excess requests are queued for up to 300 milliseconds",
		"`GET /rate_limit` returns your current usage and does not count against your limits.",
		"10/1s token_bucket burst=2; queues for up to 300ms\n",
		"GET /rate_limit returns the caller's usage and is not counted\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("nothing says %q", want)
		}
	}
	if t.Failed() {
		t.Log(got)
	}
	if without := policytest.Parse(t, strings.NewReplacer(", delay: 300ms", "", "quota_page: /rate_limit\n", "").Replace(delayed)); without.Digest() == p.Digest() {
		t.Error("Digest() did not change, want it to cover delay and quota_page")
	}
}

func TestBadDelays(t *testing.T) {
	for src, want := range map[string]string{
		"delay: 2":                      `delay: "2" is not a duration from 1ms to 30s`,
		"delay: 1m":                     `delay: "1m" is not a duration from 1ms to 30s`,
		"lockout: 1h, delay: 2s":        "delay and lockout are mutually exclusive",
		"limits: blocked, delay: 2s":    "delay cannot be used with a descriptor or with limits: blocked",
		"delay: 2s }\nquota_page: x\n#": "quota_page must be a path",
	} {
		if !strings.Contains(src, "limits") {
			src = "limits: 1/1m, " + src
		}
		if _, ps := Parse("p.yaml", []byte("name: a\nkey: [ip]\nrules:\n  all: { "+src+" }\n")); !strings.Contains(policytest.ProblemsText(ps), want) {
			t.Errorf("%s: problems = %s, want %q", src, policytest.ProblemsText(ps), want)
		}
	}
}
