package billing_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/billing"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const billedFromATable = `
name: t
tables: { customers: customers.csv }
attributes:
  user: { header: X-User }
  day:  { table: customers, by: user, column: day }
  plan: { table: customers, by: user, column: plan }
key: [user]
rules:
  vip:   { when: { plan: vip }, limits: unlimited }
  pro:   { match: /p, when: { plan: pro }, limits: 1000/month fixed_window, renews_on: day }
  all:   { match: /a, limits: 1000/month fixed_window, renews_on: day }
  fixed: { match: /f, limits: 1000/month fixed_window renews_on=10 }
  login: { match: /l, key: [ip], limits: 5/1m }
`

func parseCustomers(t *testing.T, rows string) *policy.Policy {
	t.Helper()
	files := []yamlfile.File{{Name: "a.yaml", Src: []byte(billedFromATable)}, {Name: "customers.csv", Src: []byte("user,day,plan\n" + rows)}}
	policies, problems := policy.ParseAll(time.Now(), files)
	if problems.Err() {
		t.Fatal(problems)
	}
	return policies[0]
}

func TestACustomerWithoutARowIsFound(t *testing.T) {
	p := parseCustomers(t, "ann,15,pro\nfirst,,pro\nempty,,\ndowngraded,15,free\n")
	for _, x := range []struct {
		key, rule     string
		lacks, hadRow bool
	}{
		{"user=ann", "pro", false, false},
		{"user=first", "pro", false, false},
		{"user=empty", "all", false, false},
		{"user=downgraded", "pro", false, false},
		{"user=gone", "pro", true, true},
		{"user=gone", "vip", true, true},
		{"user=gone", "all", true, false},
		{"user=gone", "fixed", false, false},
	} {
		if lacks, hadRow := billing.LacksRow(p, x.key, x.rule, 0); lacks != x.lacks || hadRow != x.hadRow {
			t.Errorf("LacksRow(%s, %s) = %v, %v; want %v, %v", x.key, x.rule, lacks, hadRow, x.lacks, x.hadRow)
		}
	}
}

func TestAKeyThatIsHashedForItsLengthKeepsItsRow(t *testing.T) {
	long := strings.Repeat("u", 200)
	p := parseCustomers(t, long+",15,pro\n")
	key := "user=" + policy.HashSecret(nil, []byte(long))
	month, err := billing.Month(p, key, "pro", 0)
	if plan := billing.CustomerValues(p, key, []string{"plan"})["plan"]; err != nil || month.RenewsOn != 15 || plan != "pro" {
		t.Errorf("%s has the day %d and the plan %q (%v), want 15 and pro", key, month.RenewsOn, plan, err)
	}
	if lacks, _ := billing.LacksRow(p, "user=sha256:0123456789abcdef", "all", 0); !lacks {
		t.Error("another hash has a row")
	}
	if lacks, _ := billing.LacksRow(p, "sha256:0123456789abcdef", "all", 0); !lacks {
		t.Error("a key that is hashed as a whole has a row")
	}
}

func TestARuleCountsOnlyKeysWithItsAttributes(t *testing.T) {
	p := parseCustomers(t, "ann,15,pro\n")
	for rule, want := range map[string]bool{"all": true, "vip": true, "removed": true, "login": false} {
		if got := billing.MayCount(p, "user=ann", rule); got != want {
			t.Errorf("MayCount(user=ann, %s) = %v, want %v", rule, got, want)
		}
	}
}

// A blocked request that no rule counts is booked under the rule "inline".
func TestTheDenialsOfABlockFollowTheCustomersMonth(t *testing.T) {
	month, err := billing.Month(parseCustomers(t, "ann,15,pro\n"), "user=ann", "inline", 0)
	if err != nil || month.RenewsOn != 15 {
		t.Errorf("Month = %v, %v; want one that renews on the 15th", month, err)
	}
}

func TestTheColumnsOfAKey(t *testing.T) {
	p := parseCustomers(t, "ann,15,pro\nfirst,,free\n")
	for _, x := range []struct {
		key, rule, columns string
		hasLost            bool
	}{
		{"user=ann", "pro", "day=2:15plan=3:pro", false},
		{"user=first", "pro", "day=0:plan=4:free", false},
		{"user=gone", "pro", "", true},
		{"user=gone", "all", "", false},
		{"user=gone", "renamed", "", false},
		{"ip=192.0.2.1", "pro", "", false},
		{"team:7", "pro", "", false},
	} {
		if got, hasLost := billing.Columns(p, x.key), billing.HasLostColumns(p, x.key, x.rule); got != x.columns || hasLost != x.hasLost {
			t.Errorf("got the columns %q, and lost: %v; want %+v", got, hasLost, x)
		}
	}
}

func parseKeys(t testing.TB, rows string) *policy.Policy {
	const text = `
name: t
tables: { keys: keys.csv }
attributes:
  key:      { header: X-Key }
  customer: { table: keys, by: key, column: customer, lower: true }
  sub:      { table: keys, by: key, column: sub }
rules: { all: { key: [customer], limits: 9/1h } }
`
	files := []yamlfile.File{{Name: "a.yaml", Src: []byte(text)}, {Name: "keys.csv", Src: []byte("key,customer,sub\n" + rows)}}
	policies, problems := policy.ParseAll(time.Now(), files)
	if problems.Err() {
		t.Fatal(problems)
	}
	return policies[0]
}

func TestACustomerHasWhatAllItsRowsShare(t *testing.T) {
	p := parseKeys(t, "a,ann,x\nb,Bob,y\nc,ann,x\nd,cy,x\ne,di,x\nf,CY,z\ng,di,z\n")
	for customer, want := range map[string]string{"ann": "sub=1:x", "bob": "sub=1:y", "cy": "", "di": "", "gone": ""} {
		if got := billing.Columns(p, "customer="+customer); got != want {
			t.Errorf("the columns of %s are %q, want %q", customer, got, want)
		}
	}
	for name, want := range map[string]bool{"customer": true, "sub": true, "key": false} {
		if got := p.IsBooked(name); got != want {
			t.Errorf("IsBooked(%s) = %v, want %v", name, got, want)
		}
	}
}

func TestOnlyRenewsOnMakesEveryBillingDayPossible(t *testing.T) {
	for p, want := range map[*policy.Policy]bool{parseCustomers(t, "ann,15,pro\n"): true, parseKeys(t, "a,ann,x\n"): false} {
		months := billing.PossibleMonths(p)
		if got := slices.ContainsFunc(months, func(l bucket.Limit) bool { return l.RenewsOn == 31 }); got != want {
			t.Errorf("PossibleMonths = %v; want one that renews on the 31st: %v", months, want)
		}
	}
}

func BenchmarkColumnsInALargeTable(b *testing.B) {
	var rows strings.Builder
	for i := range 500_000 {
		fmt.Fprintf(&rows, "k%d,c%d,s%[2]d\n", i, i/2)
	}
	p := parseKeys(b, rows.String())
	for b.Loop() {
		billing.Columns(p, "customer=c7")
	}
}

func TestARouteFollowsTheQuotaThatAnOverrideGivesItsCustomer(t *testing.T) {
	p := policytest.Parse(t, `name: t
attributes: { user: { header: X-User } }
key: [user]
rules:
  search: { match: /search, limits: 10/1m }
  all:    { limits: 100/1m }
`)
	quota := bucket.Limit{Count: 5000, Window: bucket.Month, Algorithm: bucket.FixedWindow, RenewsOn: 20}
	p.SetOverrides(func(c *transport.Check) {
		if c.Limits[0].Rule == "all" {
			c.Limits = []transport.Limit{transport.NewLimit("t", "all", quota)}
		}
	})
	if month, err := billing.Month(p, "user=ann", "search", 0); err != nil || month.RenewsOn != 20 {
		t.Errorf("Month = %v, %v; want one that renews on the 20th", month, err)
	}
}
