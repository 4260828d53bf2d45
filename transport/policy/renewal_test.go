package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/dryrun"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const billingPolicy = `name: billing
client_ip: { trusted_proxies: [private] }
attributes: { day: { header: X-Day }, quota: { header: X-Quota } }
rules:
  calls:
    key: [ip]
    limits: { from: quota, at_most: 100/month fixed_window, else: 1/month fixed_window }
    renews_on: day
`

func parseBilling(t *testing.T, src string) *Policy {
	t.Helper()
	p, problems := Parse("billing.yaml", []byte(src))
	if p == nil {
		t.Fatalf("Parse reported %v, want a policy", problems)
	}
	return p
}

func instantOf(t *testing.T, text string) bucket.Instant {
	t.Helper()
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t.Fatal(err)
	}
	return bucket.Instant(at.UnixMicro())
}

// exhaust repeats a request until it is denied. It returns how many passed, and when to retry.
func exhaust(t *testing.T, trial *dryrun.Trial, lines ...string) (allowed int, retry string) {
	t.Helper()
	for ; allowed < 1000; allowed++ {
		if err := trial.Begin(policytest.NewRequest(t, "GET /", lines...)); err != nil {
			t.Fatal(err)
		}
		if !trial.Answer.Allowed {
			break
		}
	}
	at := trial.Node.Now.Add(trial.Answer.Decision.Retry)
	return allowed, time.UnixMicro(int64(at)).UTC().Format(time.RFC3339)
}

func TestBillingDay(t *testing.T) {
	for _, c := range []struct{ name, zone, peer, day, want string }{
		{"number", "UTC", "10.0.0.1", "15", "2027-02-15T00:00:00Z"},
		{"leading zero", "UTC", "10.0.0.1", "05", "2027-03-05T00:00:00Z"},
		{"today", "UTC", "10.0.0.1", "10", "2027-03-10T00:00:00Z"},
		{"date in a longer month", "UTC", "10.0.0.1", "2026-01-31", "2027-02-28T00:00:00Z"},
		{"time zone", "Asia/Shanghai", "10.0.0.1", "29", "2027-02-27T16:00:00Z"},
		{"absent", "UTC", "10.0.0.1", "", "2027-03-01T00:00:00Z"},
		{"too large", "UTC", "10.0.0.1", "32", "2027-03-01T00:00:00Z"},
		{"impossible date", "UTC", "10.0.0.1", "2026-02-30", "2027-03-01T00:00:00Z"},
		{"spoofed", "UTC", "203.0.113.7", "11", "2027-03-01T00:00:00Z"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := parseBilling(t, billingPolicy+"time_zone: "+c.zone)
			trial := newTrial(p, instantOf(t, "2027-02-10T12:00:00Z"))
			r := policytest.NewRequest(t, "GET /", "from "+c.peer, "X-Day: "+c.day)
			r.Edge = true
			for range 2 {
				if err := trial.Begin(r); err != nil {
					t.Fatal(err)
				}
			}
			got := trial.Node.Now.Add(trial.Answer.Decision.Retry)
			if got != instantOf(t, c.want) {
				t.Errorf("X-Day %q: retry at %v, want %s", c.day, time.UnixMicro(int64(got)).UTC(), c.want)
			}
		})
	}
}

func TestChangeOfBillingDayOrPlanKeepsCount(t *testing.T) {
	trial := newTrial(parseBilling(t, billingPolicy), 0)
	for _, step := range []struct {
		at, day, quota string
		allowed        int
		retry          string
	}{
		{"2027-02-10T12:00:00Z", "20", "10", 10, "2027-02-20T00:00:00Z"},
		{"2027-02-12T12:00:00Z", "11", "10", 0, "2027-02-20T00:00:00Z"},
		{"2027-02-13T12:00:00Z", "", "10", 0, "2027-02-20T00:00:00Z"},
		{"2027-02-19T23:59:59Z", "11", "50", 40, "2027-02-20T00:00:00Z"},
		{"2027-02-20T00:00:00Z", "11", "50", 50, "2027-03-11T00:00:00Z"},
	} {
		trial.Node.Now = instantOf(t, step.at)
		allowed, retry := exhaust(t, trial, "from 10.0.0.1", "X-Day: "+step.day, "X-Quota: "+step.quota)
		if allowed != step.allowed || retry != step.retry {
			t.Errorf("%+v: %d allowed, then retry at %s", step, allowed, retry)
		}
	}
}

func TestOperatorOverrideKeepsBillingDay(t *testing.T) {
	var plan Plan
	if err := parseBilling(t, billingPolicy).Plan(policytest.NewRequest(t, "GET /", "from 10.0.0.1", "X-Day: 15"), policytest.Now, &plan); err != nil {
		t.Fatal(err)
	}
	override := bucket.Limit{Count: 7, Window: bucket.Month, Algorithm: bucket.FixedWindow}
	limits := Overridden(plan.Checks[0].Limits, []bucket.Limit{override}, false)
	if got, want := spec.LimitTexts(limits), "7/month fixed_window renews_on=15"; got != want {
		t.Errorf("Overridden returned %s, want %s", got, want)
	}
}

func TestBillingDayDoesNotAllocate(t *testing.T) {
	p := parseBilling(t, billingPolicy)
	r := policytest.NewRequest(t, "GET /", "from 10.0.0.1", "X-Day: 2026-01-31")
	var plan Plan
	if n := testing.AllocsPerRun(100, func() { _ = p.Plan(r, policytest.Now, &plan) }); n != 0 {
		t.Errorf("Plan allocates %v times, want 0", n)
	}
}

func TestBillingProblems(t *testing.T) {
	const table = "tables: { accounts: accounts.csv }\nattributes: { day: { table: accounts, by: ip, column: day },"
	for _, c := range []struct{ old, new, want string }{
		{"renews_on: day", "renews_on: 15", "renews_on must name the attribute"},
		{"renews_on: day", "renews_on: dai", "unknown attribute"},
		{"/month", "/day", "renews_on has no effect"},
		{"header: X-Day", "query: day", "any caller can spoof day"},
		{"attributes: { day: { header: X-Day },", table, "is not a billing day"},
		{"rules:", "customer_page: { rules: { cals: { title: Calls } } }\nrules:", "unknown rule"},
		{"rules:", "customer_page: { rules: { calls: { unit: USD, hits_per_unit: 3 } } }\nrules:", "power of ten"},
		{"rules:", "customer_page: { rules: { calls: { hits_per_unit: 100 } } }\nrules:", "requires unit"},
	} {
		t.Run(c.want, func(t *testing.T) {
			files := []yamlfile.File{{Name: "billing.yaml", Src: []byte(strings.ReplaceAll(billingPolicy, c.old, c.new))}}
			if c.new == table {
				files = append(files, yamlfile.File{Name: "accounts.csv", Src: []byte("ip,day\n203.0.113.7,soon\n")})
			}
			_, problems := ParseAll(policytest.Day, files)
			for _, problem := range problems {
				if strings.Contains(problem.Message, c.want) {
					return
				}
			}
			t.Errorf("with %q, ParseAll reported %v, want %q", c.new, problems, c.want)
		})
	}
}

func TestDigestHasRenewal(t *testing.T) {
	want := parseBilling(t, billingPolicy).Digest()
	for _, c := range [][2]string{{"    renews_on: day\n", ""}, {"renews_on: day", "renews_on: quota"}} {
		if parseBilling(t, strings.Replace(billingPolicy, c[0], c[1], 1)).Digest() == want {
			t.Errorf("%q for %q does not change the digest", c[1], c[0])
		}
	}
}
