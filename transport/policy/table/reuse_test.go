package table_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func TestAnEarlierTableChangesNoResult(t *testing.T) {
	const rows = "api_key,customer,plan,tier\nk1,acme,pro,free\n1.2E+11,globex,free,pro\n"
	parse := func(l policy.Loader, text string) (*policy.Policy, string) {
		policies, problems := l.ParseAll(policytest.Day, []yamlfile.File{{Name: "api.yaml", Src: []byte(text)}, {Name: "customers.csv", Src: []byte(rows)}})
		if problems.Err() {
			t.Fatal(problems)
		}
		return policies[0], fmt.Sprint(policies[0].Digest(), policies[0].Bytes(), policies[0].Tables()[0].Reading(), problems)
	}
	earlier, _ := parse(policy.Loader{}, ofCustomers)
	for _, c := range []struct {
		edit      []string // pairs of an old and a new text
		keepsRows bool
	}{
		{[]string{"10/1m", "11/1m"}, true},
		{[]string{"column: plan", "column: tier"}, false},
		{[]string{"plan: pro", "plan: gold"}, false},
		{[]string{"customers:", "clients:", "table: customers", "table: clients"}, false},
	} {
		text := strings.NewReplacer(c.edit...).Replace(ofCustomers)
		_, want := parse(policy.Loader{}, text)
		p, got := parse(policy.Loader{Earlier: earlier.Tables()}, text)
		if got != want {
			t.Errorf("after the edit %q, the digest, bytes, sources and problems are\n%s\nwant\n%s", c.edit, got, want)
		}
		if kept := p.Tables()[0].Version() == earlier.Tables()[0].Version(); kept != c.keepsRows {
			t.Errorf("after the edit %q, the rows are kept: %v, want %v", c.edit, kept, c.keepsRows)
		}
	}
}
