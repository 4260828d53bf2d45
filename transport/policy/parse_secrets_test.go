package policy_test

import (
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// A plain-text secret is an error, but the command that prints its hash can parse the file. The
// hash equals that of a request.
func TestParseInClear(t *testing.T) {
	const src = `
name: keys
client_ip: { trusted_proxies: [private] }
attributes: { k: { header: X-API-Key, secret: true, lower: true } }
rules:
  all: { key: [k], limits: 3/1m, overrides: [{ key: { k: ABC123 }, limits: 5/1m }] }
  some: { when: { k: abc123 }, key: [ip], limits: 9/1m }
`
	if p, ps := Parse("a.yaml", []byte(src)); p != nil || ps.Count(yamlfile.Error) != 2 || strings.Contains(policytest.ProblemsText(ps), "123") {
		t.Fatalf("want 2 errors that do not show the secret, got:\n%s", policytest.ProblemsText(ps))
	}
	for _, hashKey := range []string{"", "a key of the cluster"} {
		p, ps := new(Loader).ParseInClear(yamlfile.File{Name: "a.yaml", Src: []byte(src)}, []byte(hashKey))
		if p == nil {
			t.Fatalf("want no errors, got:\n%s", policytest.ProblemsText(ps))
		}
		var plan Plan
		if err := p.Plan(policytest.NewRequest(t, "GET /", "X-Api-Key: abc123"), policytest.Now, &plan); err != nil || len(plan.Checks) != 2 || plan.Checks[0].Limits[0].Text != "5/1m" {
			t.Errorf("with the hash key %q: %s", hashKey, policytest.PlanText(&plan))
		}
		if got := string(plan.Checks[0].Key); hashKey == "" && got != "k=sha256:6ca13d52ca70c883" {
			t.Errorf("key = %s, want k=sha256:6ca13d52ca70c883", got)
		}
	}
	if p, ps := new(Loader).ParseInClear(yamlfile.File{Name: "a.yaml", Src: []byte(src + "x: y\n")}, nil); p != nil || !ps.Err() {
		t.Error("other mistakes are ignored")
	}
}
