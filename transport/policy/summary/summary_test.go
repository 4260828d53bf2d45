package summary_test

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/examples"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

var update = flag.Bool("update", false, "write the golden files anew")

// The output of `stint policy check` for the published APIs.
func TestCheckOfExamples(t *testing.T) {
	for _, name := range examples.Names() {
		t.Run(name, func(t *testing.T) {
			src, _ := examples.Policy(name)
			p, ps := policy.ParseAt(policytest.Day, name+".yaml", src)
			var b strings.Builder
			if err := summary.WriteCheck(&b, p, ps); err != nil {
				t.Fatal(err)
			}
			golden := "testdata/" + name + ".golden"
			if *update {
				if err := os.WriteFile(golden, []byte(b.String()), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			policytest.Diff(t, b.String(), string(policytest.ReadFile(t, golden)))
		})
	}
}

// This table has every kind of rule and denial.
func TestSummaryOfAllKinds(t *testing.T) {
	p, ps := policy.ParseAt(policytest.Day, "all.yaml", []byte(`name: all
client_ip: { trusted_proxies: [] }
attributes: { plan: { header: X-Plan }, user: { header: X-User } }
key: [user, ip]
rules:
  free:
    match: ["GET /a/{id}", POST /b]
    when: { plan: [free, "trial*"], user: "*" }
    limits: [5/1m, 100/1d fixed_window]
    failure_mode: deny
  probe:
    shadow: true
    limits: 10/1s token_bucket burst=20
    overrides:
      - { key: { user: 42 }, limits: unlimited }
  rest:
    match: otherwise
    key: [ip]
    limits: 1/1s
    denied: { status: 503, headers: { Retry-After: ~, X-Why: "${rule}" }, body: "" }
headers: {}
`))
	if ps.Err() {
		t.Fatalf("want no errors, got:\n%s", policytest.ProblemsText(ps))
	}
	policytest.Diff(t, summary.Of(p), `  rule   applies to                      counted by     limits
  free   GET /a/{id}                     user, else ip  5/1m, 100/1d fixed_window; fails closed
         POST /b
           when plan is free or trial*
           and user is *
  probe  every request                   user, else ip  10/1s token_bucket burst=20; shadow: never denies; 1 override
  rest   all other requests              ip             1/1s

  429 with Retry-After and an application/problem+json body; no headers on other responses
  without on_split or --on-split, the minority side of a network partition denies under free
  rest: 503 with X-Why and no body, without Retry-After
`)
}
