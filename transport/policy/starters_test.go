package policy_test

import (
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func TestNotesOnWaysAroundALimit(t *testing.T) {
	const header = "a client can choose its key with X-User-Id"
	for name, c := range map[string]struct{ policy, rule, want string }{
		"a plain login":       {"", "match: POST /login", ""},
		"a key from a header": {"attributes: { user: { header: X-User-Id } }\nkey: [user, ip]", "match: /", header},
		"a key from the code": {"attributes: { user: { application: true } }\nkey: [user, ip]", "match: /", ""},
	} {
		src := "name: api\nclient_ip: { trusted_proxies: [private] }\n" + c.policy + "\nrules: { a: { limits: 5/1m, " + c.rule + " } }\n"
		if !strings.Contains(src, "key:") {
			src += "key: [ip]\n"
		}
		_, problems := Parse("api.yaml", []byte(src))
		if problems.Count(yamlfile.Note) != len(problems) {
			t.Errorf("%s: got\n%s\nwant only notes", name, policytest.ProblemsText(problems))
		}
		if got, want := strings.Contains(policytest.ProblemsText(problems), header), c.want == header; got != want {
			t.Errorf("%s: a note has %q: %t, want %t:\n%s", name, header, got, want, policytest.ProblemsText(problems))
		}
	}
}

func TestSummaryOfAnUnlimitedDescriptor(t *testing.T) {
	p, _ := Parse("edge.yaml", []byte("name: edge\nrules: { staff: { descriptor: [role=staff], limits: unlimited } }\n"))
	if got, want := summary.Of(p), "unlimited; the call's other descriptors still count"; !strings.Contains(got, want) {
		t.Errorf("Summary() = %s, want it to say %q", got, want)
	}
}
