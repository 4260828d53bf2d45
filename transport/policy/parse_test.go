package policy_test

import (
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/examples"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// The file has every common mistake, and the output is compared word for word.
func TestBadFile(t *testing.T) {
	p, ps := Parse("bad.yaml", policytest.ReadFile(t, "testdata/bad.yaml"))
	if p != nil || !ps.Err() {
		t.Error("a bad file gave a policy")
	}
	policytest.Diff(t, policytest.ProblemsText(ps), string(policytest.ReadFile(t, "testdata/bad.golden")))
}

func TestExamplesParse(t *testing.T) {
	for _, name := range []string{"ipto", "license-api", "web3market", "xola"} {
		p, ps := Parse(name+".yaml", policytest.ReadFile(t, "examples/"+name+".yaml"))
		if p == nil {
			t.Errorf("%s: want no errors, got:\n%s", name, policytest.ProblemsText(ps))
		}
	}
}

func TestAWrongIndentationIsNamedAsTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"rules:\n  a:\n    key: [ip]\n  limits: 5/1m":                                       `"limits" is indented like the name of a rule`,
		"key: [ip]\nrules:\n  a:\n    limits: 5/1m\n    b:\n      limits: 5/1m":             `rule "b" is not directly below rules`,
		"key: [ip]\nrules:\n  a:\n    limits: 5/1m\nb:\n  limits: 5/1m":                     `rule "b" is not directly below rules`,
		"key: [ip]\nrules:\n  a:\n  limits: 5/1m":                                           `"limits" is not indented below "a"`,
		"key: [ip]\nrules:\n  a:\n    when:\n    ip: 10.0.0.1\n    limits: 5/1m":            `"ip" is not indented below "when"`,
		"attributes:\n  plan:\n  header: X-Plan\nrules: { a: { key: [ip], limits: 5/1m } }": `"header" is not indented below "plan"`,
		"rules:\n  a:\n    key: [ip]\n    limits: 5/1m\n  b:\n    limits: 5/1m":             `rule "b" has no key, and the policy has no default key`,
	} {
		_, problems := Parse("p.yaml", []byte("name: p\n"+text))
		if errors := problems.Of(yamlfile.Error); len(errors) != 1 || errors[0].Message != want {
			t.Errorf("%s\nhas the errors %v, want only %s", text, errors, want)
		}
	}
}

// The policy that `stint policy init` prints has no warnings.
func TestInitPassesTheCheck(t *testing.T) {
	_, ps := Parse("init.yaml", examples.Init())
	if len(ps) > 0 {
		t.Errorf("want no problems, got:\n%s", policytest.ProblemsText(ps))
	}
}

func TestExamples(t *testing.T) {
	for _, name := range examples.Names() {
		src, ok := examples.Policy(name)
		p, ps := ParseAt(policytest.Day, name, src)
		if !ok || p == nil || p.Name != name || ps.Err() {
			t.Errorf("Example(%s): found %v, want a valid policy of that name\n%s", name, ok, policytest.ProblemsText(ps))
		}
		src[0] = 'X' // this changes only a copy, so the next caller gets the original
		if again, _ := examples.Policy(name); again[0] == 'X' {
			t.Errorf("Example(%s) shares its bytes between calls, want a copy", name)
		}
	}
	for _, name := range []string{"", "init", "../policy", "ipto.yaml"} {
		if _, ok := examples.Policy(name); ok {
			t.Errorf("there is an example %q", name)
		}
	}
}
