//go:build e2e

package operator

import (
	"bufio"
	"encoding/csv"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/node/admin/adminapi"
)

var historyMB = flag.Int("history-mb", 30, "the size of the usage history in TestEveryNodeWithAHistoryIsReplaced; a node keeps at most 768")

// A pastRequest is an entry of a test's ledger.
type pastRequest struct {
	at        time.Time
	rule, key string
	hits      int64
}

// generateHistory returns a data directory in which the node n0 has served requests under the policy shop.
func generateHistory(t *testing.T, requests []pastRequest) (dir string) {
	t.Helper()
	dir = t.TempDir()
	in, out := io.Pipe()
	defer in.Close()
	go func() {
		w := bufio.NewWriter(out)
		for _, r := range requests {
			fmt.Fprintln(w, r.at.Unix(), "shop", r.rule, r.key, r.hits)
		}
		out.CloseWithError(w.Flush())
	}()
	generate := exec.Command("go", "run", "github.com/stint-limiter/stint/node/internal/usage/usagehistory/generate", dir, "n0")
	generate.Stdin = in
	if text, err := generate.CombinedOutput(); err != nil {
		t.Fatalf("generate a history: %v: %s", err, text)
	}
	return dir
}

func hitsBetween(requests []pastRequest, from, to time.Time) map[string]int64 {
	hits := map[string]int64{}
	for _, r := range requests {
		if !r.at.Before(from) && r.at.Before(to) {
			hits[r.key] += r.hits
		}
	}
	return hits
}

// export returns the rows of a strict report, each by the names of its columns.
func export(t *testing.T, n *proc.Node, args ...string) (rows []map[string]string) {
	t.Helper()
	var notes strings.Builder
	command := exec.Command(kit.Binary, append([]string{"usage", "--csv", "--strict", "--admin=" + n.Admin()}, args...)...)
	command.Stderr = &notes
	out, err := command.Output()
	if err != nil {
		t.Fatalf("stint usage %v: %v: %s", args, err, &notes)
	}
	lines, err := csv.NewReader(strings.NewReader(string(out))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range lines[1:] {
		row := map[string]string{}
		for i, name := range lines[0] {
			row[name] = line[i]
		}
		rows = append(rows, row)
	}
	return rows
}

func waitUntilSettled(t *testing.T, n *proc.Node) {
	t.Helper()
	kit.Within(t, 10*time.Minute, func() error {
		out, status := kit.Stint(t, "health", "--settled", "--admin="+n.Admin())
		return kit.Unless(status == kit.ExitOK, "%s", out)
	})
}

// The first node leaves at once, and the second is killed when the cluster has settled.
func TestEveryNodeWithAHistoryIsReplaced(t *testing.T) {
	t.Parallel()
	// Long random keys fill the file quickly. Each day has them once in a quarter, an hour
	// and the day. With fewer days, a history at the cap would have more keys than a node counts.
	const days, keyBytes = 27, 200
	zone, _ := time.LoadLocation("Asia/Kathmandu")
	today := time.Now().UTC().Truncate(24 * time.Hour)
	random := rand.NewChaCha8([32]byte{})
	keys := make([]string, *historyMB<<20/(days*3*(keyBytes+30)))
	for i := range keys {
		id := make([]byte, keyBytes)
		_, _ = random.Read(id)
		keys[i] = fmt.Sprintf("user=%x", id)
	}
	var requests []pastRequest
	for day := range days {
		at := today.AddDate(0, 0, day-days-3).Add(18*time.Hour + time.Duration(day%2*20)*time.Minute) // around midnight there
		for i, key := range keys {
			requests = append(requests, pastRequest{at, "quota", key, int64(1 + (i+day)%7)})
		}
	}
	compare := func(when string, n *proc.Node) {
		t.Helper()
		midnight := func(daysAgo int) time.Time {
			return time.Date(today.Year(), today.Month(), today.Day()-daysAgo, 0, 0, 0, 0, zone)
		}
		for _, period := range [][2]time.Time{{midnight(30), midnight(12)}, {midnight(12), midnight(1)}} {
			got := map[string]int64{}
			for _, row := range export(t, n, "--time-zone", zone.String(), "--since", period[0].Format(time.DateOnly), "--until", period[1].Format(time.DateOnly)) {
				got[row["key"]], _ = strconv.ParseInt(row["hits"], 10, 64)
			}
			if want := hitsBetween(requests, period[0], period[1]); !maps.Equal(got, want) {
				t.Errorf("%s, from %v: %d keys, the first with %d hits; want %d and %d", when, period[0], len(got), got[keys[0]], len(want), want[keys[0]])
			}
		}
	}
	c := kit.StartCluster(t, 1, "--data", generateHistory(t, requests), "--drain=0s")
	add := func() *proc.Node {
		n, err := c.Add("--data", t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		kit.BecomesReady(t, n)
		return n
	}
	second := add()
	if err := c.Nodes[0].Stop(10 * time.Minute); err != nil {
		t.Fatal(err)
	}
	compare("after a handover", second)

	third := add()
	waitUntilSettled(t, third)
	second.Kill()
	kit.Within(t, time.Minute, func() error {
		out, status := kit.Stint(t, "forget", second.Name, "--admin="+third.Admin())
		return kit.Unless(status == kit.ExitOK, "%s", out)
	})
	compare("after a crash", third)
}

func TestAGapCanBeAcceptedOnAllNodes(t *testing.T) {
	t.Parallel()
	c := kit.StartWithDisks(t, 2, "--policy", kit.TempFile(t, "shop.yaml", quotaPolicy), "--drain=0s")
	crashed, other := c.Nodes[0], c.Nodes[1]
	began := time.Now()
	kit.WaitFor(t, "two slices of usage", func() bool {
		kit.CheckAsUser(t, crashed, "acme", "/")
		return time.Since(began) > 12*time.Second
	})
	crashed.Kill()
	if err := c.Restart(crashed); err != nil {
		t.Fatal(err)
	}
	kit.BecomesReady(t, crashed)
	var u adminapi.History
	kit.Within(t, time.Minute, func() error { // until the gap has stopped growing
		u, _ = report(t, other)
		return kit.Unless(len(u.Gaps) == 1 && u.To.Sub(u.Gaps[0].To) > 10*time.Second, "the gaps are %v, want one that has ended", u.Gaps)
	})
	id := u.Gaps[0].ID
	kit.Expect(t, kit.ExitFailed, "hits under shop/quota; other rules may lack usage too\n  to accept it: stint usage accept "+id,
		"usage", "--strict", "--admin="+other.Admin())
	kit.Expect(t, kit.ExitOK, "is accepted", "usage", "accept", id, "--admin="+other.Admin())
	kit.Expect(t, kit.ExitOK, "accepted: n0 (from", "usage", "--strict", "--admin="+crashed.Admin())
	kit.Expect(t, kit.ExitOK, "no longer accepted", "usage", "accept", "--undo", id, "--admin="+crashed.Admin())
	kit.Expect(t, kit.ExitFailed, "incomplete: n0", "usage", "--strict", "--admin="+other.Admin())
	kit.Expect(t, kit.ExitUse, "not the ID of a gap", "usage", "accept", "n0", "--admin="+other.Admin())
}

const billingPolicy = `
name: shop
time_zone: Asia/Kolkata
tables: { customers: customers.csv }
attributes:
  user:         { header: X-User }
  plan:         { table: customers, by: user, column: plan }
  day:          { table: customers, by: user, column: day }
  subscription: { table: customers, by: user, column: subscription }
key: [user]
rules:
  calls:      { when: { plan: { not: enterprise } }, limits: 100000/month fixed_window, renews_on: day }
  enterprise: { when: { plan: enterprise }, limits: unlimited }
`

func TestEachCustomerIsBilledForTheirOwnPeriod(t *testing.T) {
	t.Parallel()
	zone, _ := time.LoadLocation("Asia/Kolkata")
	now := time.Now().In(zone)
	// No period ends while the test runs.
	days := map[string]int{"user=acme": (now.Day()+5)%28 + 1, "user=globex": (now.Day()+17)%28 + 1}
	var requests []pastRequest
	for at := now.AddDate(0, 0, -63); at.Before(now.Add(-time.Hour)); at = at.Add(11 * time.Hour) {
		at := at.Truncate(time.Minute)
		requests = append(requests, pastRequest{at, "calls", "user=acme", 3}, pastRequest{at, "enterprise", "user=globex", 1})
	}
	policy := kit.TempFile(t, "shop.yaml", billingPolicy)
	kit.WriteFile(t, filepath.Join(filepath.Dir(policy), "customers.csv"),
		fmt.Sprintf("user,plan,day,subscription\nacme,pro,%d,sub_acme\nglobex,enterprise,%d,sub_globex\n", days["user=acme"], days["user=globex"]))
	n := kit.StartCluster(t, 1, "--policy", policy, "--data", generateHistory(t, requests),
		"--customer-pages", "http://limits.example", "--secret-file", kit.TempFile(t, "secret", strings.Repeat("0123456789abcdef", 4))).Nodes[0]
	kit.Within(t, time.Minute, func() error { // until it has read its file
		u, _ := report(t, n)
		return kit.Unless(u.Complete, "the gaps are %v", u.Gaps)
	})

	rows := export(t, n, "--billing", "last", "--column", "subscription")
	ids := map[string]bool{}
	for _, row := range rows {
		to := time.Date(now.Year(), now.Month(), days[row["key"]], 0, 0, 0, 0, zone)
		if to.After(now) {
			to = to.AddDate(0, -1, 0)
		}
		from := to.AddDate(0, -1, 0)
		want := fmt.Sprint(from.UTC().Format(time.RFC3339), to.UTC().Format(time.RFC3339), hitsBetween(requests, from, to)[row["key"]])
		if got := row["from"] + row["to"] + row["hits"]; got != want || row["column.subscription"] != "sub_"+row["key"][len("user="):] {
			t.Errorf("the row is %v, want %s and the subscription", row, want)
		}
		ids[row["id"]] = true
		link, status := kit.Stint(t, "customer", "link", row["key"], "--admin="+n.Admin())
		if status != kit.ExitOK {
			t.Fatalf("stint customer link %s: %s", row["key"], link)
		}
		_, page := kit.Fetch(t, http.DefaultClient, strings.Replace(strings.Fields(link)[0], "limits.example", n.Checks(), 1))
		if text := "Last billing period, " + from.Format("Jan 2, 2006, 15:04"); !strings.Contains(page, text) || !strings.Contains(page, "<b>"+row["hits"]+"</b>") {
			t.Errorf("the page of %s lacks %q with %s hits", row["key"], text, row["hits"])
		}
	}
	if len(ids) != 2 {
		t.Fatalf("the rows are %v, want two with different IDs", rows)
	}

	kit.CheckAsUser(t, n, "globex", "/")
	current := export(t, n, "--billing", "current", "--rule", "enterprise")
	from, _ := time.Parse(time.RFC3339, current[0]["from"])
	if want := hitsBetween(requests, from, now)["user=globex"] + 1; len(current) != 1 || current[0]["hits"] != fmt.Sprint(want) || current[0]["id"] != "" {
		t.Errorf("the current period has %v, want %d hits and no ID", current, want)
	}
	kit.Expect(t, kit.ExitUse, "is not an attribute", "usage", "--column", "iban", "--admin="+n.Admin())

	since := now.AddDate(0, 0, -40).Truncate(time.Hour)
	due := hitsBetween(requests, since, now)
	due["user=globex"]++
	t.Run("the manual's recipe for Lago", func(t *testing.T) { runLagoRecipe(t, n, since, due) })
}

// A request that cannot be met exactly gets a report and a warning in every format. Only --strict fails.
func TestAnInexactReportSaysSo(t *testing.T) {
	t.Parallel()
	day := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -5) // its minutes have expired
	text := func(sinceMidnight time.Duration) string { return day.Add(sinceMidnight).Format(time.RFC3339) }
	data := generateHistory(t, []pastRequest{
		{day.Add(10*time.Hour + time.Minute), "calls", "user=ann", 7},
		{day.Add(12 * time.Hour), "calls", "user=ann", 100},
	})
	n := kit.StartCluster(t, 1, "--data", data).Nodes[0]
	usage := func(args ...string) []string { return append([]string{"usage", "--admin=" + n.Admin()}, args...) }
	kit.Within(t, time.Minute, func() error {
		out, status := kit.Stint(t, usage("--since", "7d", "--strict")...)
		return kit.Unless(status == kit.ExitOK && strings.Contains(out, "user=ann"), "%s", out)
	})

	expired := []string{"--since", text(10*time.Hour + 7*time.Minute), "--until", text(10*time.Hour + 51*time.Minute + time.Second)}
	from, to := text(10*time.Hour), text(11*time.Hour)
	for warning, args := range map[string][]string{
		"the report covers " + from + " to " + to: expired,
		"usage is kept by the minute":             {"--since", "7d", "--until", time.Now().Add(-time.Minute).UTC().Format("2006-01-02T15:04") + ":01Z"},
		`unknown rule "cals"`:                     {"--rule", "cals"},
		`unknown policy "shp"`:                    {"--policy", "shp"},
	} {
		for _, format := range []string{"--csv=false", "--csv", "--json"} {
			kit.Expect(t, kit.ExitOK, warning, append(usage(args...), format)...)
		}
		kit.Expect(t, kit.ExitFailed, "not exactly", append(usage(args...), "--strict")...)
	}
	for format, want := range map[string]string{
		"--csv=false": day.Format(time.DateOnly) + " 10:00 to " + day.Format(time.DateOnly) + " 11:00 UTC",
		"--csv":       from + ",user=ann,shop,calls,1,0,7,0,0,0,0,0,,," + to,
		"--json":      `"from":"` + from + `","to":"` + to + `"`,
	} {
		kit.Expect(t, kit.ExitOK, want, append(usage(expired...), format)...)
	}
	kit.Expect(t, kit.ExitOK, "user=ann", usage("--since", from, "--until", to, "--strict")...)

	beforeTheFirstStart := []string{"--since", text(-48 * time.Hour), "--until", text(-24 * time.Hour), "--per", "hour", "--json"}
	kit.Expect(t, kit.ExitOK, `"complete":true`, usage(beforeTheFirstStart...)...)
	kit.Expect(t, kit.ExitFailed, "no-history@", append(usage(beforeTheFirstStart...), "--strict")...)
}
