package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/dryrun"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func TestExplainPrintsWhatThePlanDid(t *testing.T) {
	const head = "name: p\nattributes: { kind: { query: kind } }\nkey: [ip]\nrules:\n"
	const rest = "  rest: { match: otherwise, limits: 1/1m }\n"
	const bulk = "  bulk: { when: { kind: bulk }, limits: 9/1m }\n"
	const doubted = "rest  yes: no other rule matches for certain, because the path or a value is ambiguous; counted by ip=192.0.2.1"
	for _, c := range []struct {
		name, rules, url, want string
		isCountedByRest        bool
	}{
		{"a certain match", bulk + rest, "/?kind=bulk", "rest  no: another rule matches", false},
		{"no match", bulk + rest, "/?kind=one", "rest  yes: no other rule matches; counted", true},
		{"a repeated parameter", bulk + rest, "/?kind=bulk&kind=one", doubted, true},
		{"an ambiguous path", "  item: { match: /a, limits: 9/1m }\n" + rest, "/b/../a", doubted, true},
		{"a shadow match", "  dark: { limits: 9/1m, shadow: true }\n" + rest, "/", "rest  yes: no other rule matches; counted", true},
		{"an exemption in doubt", "  free: { when: { kind: bulk }, limits: unlimited }\n" + rest, "/?kind=bulk&kind=one",
			"would be exempt, but the path or a value is ambiguous", true},
	} {
		var out strings.Builder
		if err := dryrun.Explain(policytest.Parse(t, head+c.rules), dryrun.TryOptions{URL: c.url, Now: time.UnixMicro(int64(policytest.Now))}, &out); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(out.String(), c.want) || strings.Contains(out.String(), "1/1m  rest\n") != c.isCountedByRest {
			t.Errorf("%s: Explain(%s) printed:\n%s\nwant %q, and a check of rule rest: %v", c.name, c.url, &out, c.want, c.isCountedByRest)
		}
	}
}

func TestExplainShowsACostThatIsNotReserved(t *testing.T) {
	p := policytest.Parse(t, "name: p\nkey: [ip]\nrules: { errors: { limits: 9/1m, cost: 3, outcomes: { count: 404, reserve: false } } }")
	var out strings.Builder
	if err := dryrun.Explain(p, dryrun.TryOptions{URL: "/", Now: time.UnixMicro(int64(policytest.Now))}, &out); err != nil {
		t.Fatal(err)
	}
	if want := "key ip=192.0.2.1, 3 hits, counted after the response\n"; !strings.Contains(out.String(), want) {
		t.Errorf("Explain() printed:\n%s\nwant %q", &out, want)
	}
}
