package policy

import (
	"strings"
	"testing"
)

// A secret in clear is a mistake, but the command that prints its hash can read the file. The hash
// is that of a request.
func TestParseInClear(t *testing.T) {
	const src = `
name: keys
client_ip: { trusted_proxies: [private] }
attributes: { k: { header: X-API-Key, secret: true, lower: true } }
rules:
  all: { key: [k], limits: 3/1m, overrides: [{ key: { k: ABC123 }, limits: 5/1m }] }
  some: { when: { k: abc123 }, key: [ip], limits: 9/1m }
`
	if p, ps := Parse("a.yaml", []byte(src)); p != nil || ps.Count(Error) != 2 || strings.Contains(text(ps), "123") {
		t.Fatalf("%s", text(ps))
	}
	for _, hashKey := range []string{"", "a key of the cluster"} {
		p, ps := ParseInClear("a.yaml", []byte(src), []byte(hashKey))
		if p == nil {
			t.Fatal(text(ps))
		}
		var plan Plan
		if err := p.Plan(ask(t, "GET /", "X-Api-Key: abc123"), t0, &plan); err != nil || len(plan.Checks) != 2 || plan.Checks[0].Limits[0].Text != "5/1m" {
			t.Errorf("with the hash key %q: %s", hashKey, planText(&plan))
		}
		if got := string(plan.Checks[0].Key); hashKey == "" && got != "k=sha256:6ca13d52ca70c883" {
			t.Errorf("the key is %s", got)
		}
	}
	if p, ps := ParseInClear("a.yaml", []byte(src+"x: y\n"), nil); p != nil || !ps.Err() {
		t.Error("other mistakes are ignored")
	}
}
