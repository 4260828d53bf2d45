package table_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/dryrun"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// The plan comes from a second lookup in the same file.
const withParents = `name: api
tables: { customers: customers.csv }
attributes:
  api_key: { header: X-API-Key, secret: true, lower: true }
  parent: { table: customers, by: api_key, column: parent }
  quota: { table: customers, by: api_key, column: quota }
  day: { table: customers, by: api_key, column: day }
  name: { table: customers, by: api_key, column: name }
  plan: { table: customers, by: parent, column: plan }
rules:
  all: { key: [name, ip], limits: { from: quota, at_most: 1000000/month fixed_window, else: 5/month fixed_window }, renews_on: day }
  pro: { when: { plan: pro }, key: [parent], limits: 9/1m }
`

// askAbout returns what `stint policy key` and `explain` print for an API key, and the errors that they find.
func askAbout(t *testing.T, l policy.Loader, rows string, hashKey []byte, apiKeys ...string) (answer, errors string) {
	padding := "# " + strings.Repeat("x", 1<<20) + "\n"
	src := "api_key,parent,quota,day,name,plan\n" + rows + padding
	policies, problems := l.ParseAll(time.Now(), []yamlfile.File{{Name: "api.yaml", Src: []byte(withParents)}, {Name: "customers.csv", Src: []byte(src)}})
	if problems.Err() {
		return "", fmt.Sprint(problems.Of(yamlfile.Error))
	}
	p := policies[0]
	p.SetHashKey(hashKey)
	var text strings.Builder
	for _, key := range apiKeys {
		o := dryrun.TryOptions{Method: http.MethodGet, URL: "/", Header: http.Header{"X-Api-Key": {key}}, Now: policytest.Day}
		if err := dryrun.Keys(p, o, &text); err != nil {
			t.Fatal(err)
		}
		if err := dryrun.Explain(p, o, &text); err != nil {
			t.Fatal(err)
		}
	}
	if late := table.LateErrors(p.Tables()); late.Err() {
		return "", fmt.Sprint(late)
	}
	return text.String(), ""
}

func TestRowsOnDemandGiveTheSameAnswers(t *testing.T) {
	// Only other rows show that 1.000 is a thousand, and that 03/04 is in April.
	rows := "KEY-ANN,acme,1.000,03/04/2026,ann,pro\n" +
		fmt.Sprintf("sha256:%x,acme,1.000.000,25/04/2026,bob,pro\n", sha256.Sum256([]byte("key-bob"))) +
		fmt.Sprintf("%x,other,7,,cy,free\n", sha256.Sum256([]byte("key-cy"))) +
		"#key-off,acme,1,,off,pro\nkey-short,acme\nkey-twice,,2,,twice,\nkey-twice,,2,,twice,\n"
	all := []string{"key-ann", "Key-Ann", "key-bob", "key-cy", "#key-off", "key-short", "key-twice", "unknown", "", "api_key"}
	for _, hashKey := range [][]byte{nil, []byte("a hash key for this test alone")} {
		for _, keys := range [][]string{{"key-ann"}, {"key-cy"}, all} {
			want, errors := askAbout(t, policy.Loader{}, rows, hashKey, keys...)
			if errors != "" || !strings.Contains(want, "name=") {
				t.Fatalf("with all rows, %q gets %s%s; want a name", keys, want, errors)
			}
			if got, errors := askAbout(t, policy.Loader{OnDemand: true}, rows, hashKey, keys...); got != want {
				t.Errorf("on demand, %q gets\n%s%s\nwant\n%s", keys, got, errors, want)
			}
		}
	}
}

func TestRowsOnDemandHaveTheErrorsThatConcernTheCaller(t *testing.T) {
	const ann = "key-ann,acme,1,,ann,pro\n"
	for rows, concernsAnn := range map[string]bool{
		ann + "key-ann,acme,1,,amy,pro\n":                          true,
		ann + "key-bob,acme,1,,bob,free\n":                         true, // her parent has two plans
		"key-ann,acme,1.000,,ann,pro\n":                            true,
		ann + "key-bob,other,1,,bob,pro,more\n":                    true,
		ann + "\"key-bob,other,1,,bob,pro\n":                       true,
		ann + "key-bob,other,1,,bob,pro\nkey-bob,other,1,,b,pro\n": false,
	} {
		_, want := askAbout(t, policy.Loader{}, rows, nil, "key-ann")
		if want == "" {
			t.Fatalf("the rows %q have no error", rows)
		}
		if !concernsAnn {
			want = ""
		}
		if _, got := askAbout(t, policy.Loader{OnDemand: true}, rows, nil, "key-ann"); got != want {
			t.Errorf("on demand, the rows %q have the errors %s, want %s", rows, got, want)
		}
	}
}
