package tablesync

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

func TestLocalCopy(t *testing.T) {
	path := filepath.Join(t.TempDir(), "copy.csv")
	if err := os.WriteFile(path, []byte("api_key,plan\nk1,pro\nk2,Pro\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ field, rule, problem string }{
		{"local_copy: " + path, "pro", `row 3, column plan: no rule names the value "Pro"`},
		{"local_copy: missing.csv", "unloaded", "cannot read local_copy"},
		{"refresh: 1m", "unloaded", "add local_copy"},
	} {
		p := parse(t, strings.Replace(policyText, "refresh: 30s", c.field, 1))
		if got := ruleOf(p, "k1"); got != "unloaded" {
			t.Errorf("with %s, a policy that was only parsed counts by %s, want no rows", c.field, got)
		}
		problems := append(UseLocalCopies(p.Tables()), MissingCopies(p.Tables())...)
		if ruleOf(p, "k1") != c.rule || !strings.Contains(fmt.Sprint(problems), c.problem) {
			t.Errorf("with %s: %s and %v, want %s and %q", c.field, ruleOf(p, "k1"), problems, c.rule, c.problem)
		}
	}
}

// Nodes still load these, as earlier releases did.
func TestCheckRefusesWhatCanNeverSucceed(t *testing.T) {
	const begin = `name: a
tables: { t: t.csv }
key: [ip]
attributes:
  api_key: { header: X-Api-Key, secret: true }
  model: { header: X-Model }
  pair: { expr: 'api_key + ":" + model' }
  same: { expr: model }
`
	const byModel = "  v: { table: t, by: model, column: v }\n"
	for _, c := range []struct{ rest, table, want string }{
		{"  v: { table: t, by: pair, column: v }\nrules: { r: { when: { v: x }, limits: 1/1m } }", "pair,v\nk1:a,x\n", "no row can match"},
		{"  v: { table: t, by: pair, column: v }\nrules: { r: { when: { v: x }, limits: 1/1m } }", "pair,v\nsha256:6ab9f1eb8f7d3388:a,x\n", ""},
		{byModel + "rules: { r: { cost: { expr: int(v) }, limits: 9/1m } }", "model,v\na,2027-01-15\nb,\n", "is a number, which an expression needs"},
		{byModel + "rules: { r: { cost: { expr: int(v) }, limits: 9/1m } }", "model,v\na,gold\nb,5\n", ""},
		{byModel + "  w: { expr: v.orValue('1') }\nrules: { r: { cost: { expr: int(w) }, limits: 9/1m } }", "model,v\na,gold\n", "is a number"},
		{byModel + "rules: { r: { when: 'now < timestamp(v)', limits: 9/1m } }", "model,v\na,15\n", "is a date"},
		{byModel + "rules: { r: { limits: { from: v, at_most: 9/1m, else: 1/1m } } }", "model,v\na,gold\n", "which a limit needs"},
		{byModel + "rules: { r: { limits: 9/month fixed_window, renews_on: v } }", "model,v\na,gold\n", "is a billing day"},
		{"  v: { table: t, by: model }\nrules: { r: { cost: { expr: int(v) }, limits: 9/1m } }", "a\n", "an expression converts it"},
	} {
		policies, problems := policy.ParseAll(time.Now(), []yamlfile.File{{Name: "a.yaml", Src: []byte(begin + c.rest)}, {Name: "t.csv", Src: []byte(c.table)}})
		if policies == nil {
			t.Errorf("%s does not load: %v", c.rest, problems)
			continue
		}
		RefuseFutile(policies[0].Tables(), problems)
		if refusals := problems.Of(yamlfile.Error); (len(refusals) > 0) != (c.want != "") || !strings.Contains(fmt.Sprint(refusals), c.want) {
			t.Errorf("%s with %q has the errors %v, want %q", c.rest, c.table, refusals, c.want)
		}
	}
}
