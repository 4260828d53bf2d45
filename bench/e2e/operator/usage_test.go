//go:build e2e

package operator

import (
	"encoding/csv"
	"encoding/json"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/node/admin/adminapi"
)

// The requests to several nodes form one history, at any node. It survives a restart, and names the
// nodes that are missing from it.
func TestUsage(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2, "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy), "--data", t.TempDir(), "--drain=0s", "--log-denials=60")
	const formula = "=1+1,\"a\"\nb\t;%"
	for i := range 20 {
		kit.CheckAsUser(t, c.Nodes[i%2], "busy", "/search")
	}
	kit.Expect(t, kit.ExitOK, "allowed", "check", "--addr="+c.Nodes[0].Checks(), formula, "9/1h", "--hits=3")
	address := "--admin=" + c.Nodes[1].Admin()
	usage := func(flags ...string) (u adminapi.History) {
		t.Helper()
		out, code := kit.Stint(t, append([]string{"usage", "--json", address}, flags...)...)
		if err := json.Unmarshal([]byte(out), &u); err != nil || code != kit.ExitOK || len(u.Periods) != 1 {
			t.Fatalf("usage %v: exit %d, %v: %s; want JSON with one period", flags, code, err, out)
		}
		return u
	}
	check := func(when string) {
		t.Helper()
		u := usage()
		if e := u.Periods[0].Entries; u.Nodes != 2 || len(e) != 2 || e[0].Key != "user=busy" || e[0].Rule.Rule != "search" || e[0].Allowed != 2 || e[0].Denied != 18 || e[0].Hits != 2 || e[0].Error != 0 {
			t.Errorf("%s: %+v, want 2 nodes and 2 entries, first user=busy with 2 allowed and 18 denied", when, u)
		}
	}
	check("at once")
	if e := usage("--by=rule", "--per=day").Periods[0].Entries; len(e) != 2 || e[0].Rule.Rule != "inline" || e[0].Allowed != 1 || e[0].Hits != 3 || e[1].Denied != 18 {
		t.Errorf("by rule: %+v, want inline with 1 allowed and 3 hits, then 18 denied", e)
	}
	kit.Expect(t, kit.ExitOK, "user=busy  shop/search  2        18      2     0", "usage", "--key=user=busy", address)
	kit.Expect(t, kit.ExitUse, "want minute, hour, day or month", "usage", "--per=week", address)
	kit.Expect(t, kit.ExitUse, "such as 90m, 24h or 7d", "usage", "--since=soon", address)
	kit.Expect(t, kit.ExitUse, "query a shorter range", "usage", "--since=90d", "--per=minute", address)
	kit.WaitFor(t, "a line of the log", func() bool {
		return strings.Contains(c.Nodes[0].Tail(50), `"key":"user=busy","policy":"shop","rule":"search"`)
	})

	// No CSV cell is a spreadsheet formula, and the key can be recovered.
	out, err := exec.Command(kit.Binary, "usage", "--csv", "--rule=inline", address).Output()
	if err != nil {
		t.Fatal(err)
	}
	rows, err := csv.NewReader(strings.NewReader(string(out))).ReadAll()
	if err != nil || len(rows) != 2 || len(rows[0]) != 17 || rows[0][1] != "key" {
		t.Fatalf("parse the CSV: %v: %s; want 2 rows of 17 columns", err, out)
	}
	if key, err := url.PathUnescape(strings.TrimPrefix(rows[1][1], "'")); err != nil || key != formula || rows[1][1][0] != '\'' {
		t.Errorf("%s decodes to %q, %v; want %q, escaped with a quote", rows[1][1], key, err, formula)
	}

	kit.RestartAll(t, c)
	check("after a restart of everything")
	// The manual's billing export has --strict, so it needs every node. Its month is before this cluster's first start.
	var before adminapi.History
	report, _ := kit.Stint(t, "usage", "--json", "--since=2026-11-01", "--until=2026-12-01", address)
	if err := json.Unmarshal([]byte(report), &before); err != nil || len(before.Gaps) != 1 {
		t.Fatalf("a month before the first start: %v: %s; want JSON with one gap", err, report)
	}
	kit.Expect(t, kit.ExitOK, "accepted", "usage", "accept", before.Gaps[0].ID, "--reason=the cluster is new", address)
	tryManual(t, address)

	c.Nodes[0].Kill()
	kit.Expect(t, kit.ExitOK, "nodes not included: n0 (", "usage", address)
}

// A shadow rule reports whom it would deny, how often and since when. A billing report has all
// hits, including those of customers that it does not list.
func TestUsageNamesWhomAShadowRuleWouldDeny(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2, "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy+"  new: { match: /new, limits: 5/1h, shadow: true }\n"))
	for i := range 20 {
		kit.CheckAsUser(t, c.Nodes[i%2], "42", "/new")
		if i < 3 {
			kit.CheckAsUser(t, c.Nodes[0], "7", "/new")
		}
	}
	address := "--admin=" + c.Nodes[1].Admin()
	out, _ := kit.Stint(t, "usage", "--denied", address)
	if !regexp.MustCompile(`(?m)^user=42  shop/new  20 +0 +20 +0 +15 +\d\d:\d\d`).MatchString(out) || strings.Contains(out, "user=7") {
		t.Errorf("usage --denied = %s, want only user=42, with 15 shadow denials", out)
	}
	kit.Expect(t, kit.ExitOK, "unlisted keys had 3 hits in total", "usage", "--rows=1", address)
	report, err := exec.Command(kit.Binary, "usage", "--per=month", "--csv", "--rows=1", address).Output()
	if err != nil {
		t.Fatal(err)
	}
	rows, err := csv.NewReader(strings.NewReader(string(report))).ReadAll()
	if err != nil || len(rows) != 3 || rows[1][1] != "user=42" || rows[1][6] != "20" || rows[1][11] != "15" || rows[2][1] != "" || rows[2][6] != "3" {
		t.Errorf("the report: %v: %s; want 20 hits of user=42 and 3 of unlisted keys", err, report)
	}
	c.Nodes[0].Kill()
	report, _ = exec.Command(kit.Binary, "usage", "--per=month", "--csv", address).Output()
	rows, err = csv.NewReader(strings.NewReader(string(report))).ReadAll()
	const missing = 13
	if err != nil || len(rows) < 2 || !strings.HasPrefix(rows[1][missing], "n0 (") {
		t.Errorf("the report does not name the missing node:\n%s", report)
	}
}

// tryManual runs each command of the manual that shows usage.
func tryManual(t *testing.T, address string) {
	t.Helper()
	pages := manual.Page(t, "docs/guides/dashboard.md") + manual.Page(t, "docs/guides/billing.md")
	commands := regexp.MustCompile(`(?m)^(?:\$ )?stint ((?:top|usage) [^#>\n]*)`).FindAllStringSubmatch(pages, -1)
	if len(commands) < 5 {
		t.Errorf("the pages have %d commands, want at least 5", len(commands))
	}
	for _, c := range commands {
		if strings.Contains(c[1], "--column") {
			continue // it needs a table: see runLagoRecipe
		}
		kit.Expect(t, kit.ExitOK, "", append(strings.Fields(c[1]), address)...)
	}
}
