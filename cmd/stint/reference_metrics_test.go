package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/docs/manual"
)

// A metricGroup is a section of the site's list of metrics.
type metricGroup struct {
	heading string
	names   []string // patterns for path.Match, without the stint_ prefix
}

// metricGroups has the sections in the order of the page. Each metric must match exactly one.
var metricGroups = []metricGroup{
	{"Node health", []string{"info", "ready", "not_ready", "*_warning", "loop_*", "wakes_total", "stopped_*",
		"checks_extended_total", "abandoned_total", "timeout_factor", "clock_*", "log_*", "spans_*"}},
	{"Checks and requests", []string{"checks_total", "checks_refused_total", "check_*", "http_*", "jobs_total", "job_*", "ids_*", "settlements_*", "key_pauses_total"}},
	{"Rules and policies", []string{"rule_*", "fair_*", "waiters*", "policy_*"}},
	{"JSON Web Tokens", []string{"jwt_*"}},
	{"Reverse proxy", []string{"proxy_*", "backend_*"}},
	{"Counters and memory", []string{"lines", "lines_max", "lines_bytes", "lines_fill_*", "lines_expired_total",
		"lines_evicted_total", "lines_left_*", "checks_full_total"}},
	{"Cluster membership", []string{"members", "members_*", "split_*"}},
	{"Partitions and replication", []string{"partition*", "backup_*", "handoff_*", "longest_freeze_*", "lines_sent_total",
		"returns_*", "histories_*"}},
	{"Traffic between nodes", []string{"peer_*", "forward_*", "relays_total", "mail_*", "control_*"}},
	{"Regions", []string{"region_*"}},
	{"Leases and cached denials", []string{"loan*", "purse_*", "denials_*"}},
	{"Persistence", []string{"snapshot_*", "usage_*"}},
	{"Webhooks", []string{"notices_*"}},
	{"Resource budgets", []string{"share_*"}},
	{"Tokens, secrets and TLS", []string{"requests_refused_total", "token_*", "secret*", "tls_*"}},
}

func (g metricGroup) has(metric string) bool {
	return slices.ContainsFunc(g.names, func(pattern string) bool {
		matched, _ := path.Match("stint_"+pattern, metric) // a bad pattern leaves its metrics without a group
		return matched
	})
}

// metricsReference returns a heading, an introduction and a table for each group of metrics.
func metricsReference(t *testing.T) string {
	metrics := manual.Metrics(t)
	slices.SortFunc(metrics, func(a, b manual.Metric) int { return strings.Compare(a.Name, b.Name) })
	histograms := histogramNames(t)

	rows := map[string][]string{} // by heading
	for _, m := range metrics {
		var headings []string
		for _, g := range metricGroups {
			if g.has(m.Name) {
				headings = append(headings, g.heading)
			}
		}
		if len(headings) != 1 {
			t.Errorf("%s is in the groups %q, want exactly one: update metricGroups", m.Name, headings)
			continue
		}
		kind := "gauge"
		if histograms[m.Name] {
			kind = "histogram"
		} else if strings.HasSuffix(m.Name, "_total") {
			kind = "counter"
		}
		labels := ""
		if len(m.Labels) > 0 {
			labels = "`" + strings.Join(m.Labels, "`, `") + "`"
		}
		row := fmt.Sprintf("| `%s` | %s | %s | %s |", m.Name, kind, labels, links(inCell(m.Help)))
		rows[headings[0]] = append(rows[headings[0]], row)
	}

	var sections []string
	for _, g := range metricGroups {
		if len(rows[g.heading]) == 0 {
			t.Errorf("the group %q has no metrics: remove it from metricGroups", g.heading)
		}
		table := manualTable("metric | type | labels | description", rows[g.heading])
		sections = append(sections, introduction(t, g.heading)+table)
	}
	return "## All metrics\n\n" + strings.Join(sections, "\n")
}

// introduction returns the heading of a group of metrics, and the text that precedes its table.
// The texts are Markdown, with links relative to docs/reference.
func introduction(t *testing.T, title string) string {
	const file = "cmd/stint/testdata/introductions/metrics.txt"
	heading := "### " + title + "\n\n"
	_, rest, found := strings.Cut(manual.Page(t, file), heading)
	if !found {
		t.Errorf("%s has no section %q: add one that introduces the group", file, title)
	}
	text, _, _ := strings.Cut(rest, "\n### ")
	return heading + strings.TrimSpace(text) + "\n\n"
}

// histogramNames returns the metrics for which package metrics reports a histogram value.
func histogramNames(t *testing.T) map[string]bool {
	files, err := fs.Glob(os.DirFS(manual.Root(t)), "node/internal/metrics/*.go")
	if err != nil {
		t.Fatal(err)
	}
	call := regexp.MustCompile(`\.metric\("(\w+)",\s+".*",\s+histogram\{`)
	names := map[string]bool{}
	for _, file := range files {
		for _, m := range call.FindAllStringSubmatch(manual.Page(t, file), -1) {
			names["stint_"+m[1]] = true
		}
	}
	return names
}

// Every metric that the manual names exists.
func TestManualNamesMetrics(t *testing.T) {
	known := map[string]bool{"stint_row": true} // a column that a push adds to a table
	for _, m := range manual.Metrics(t) {
		known[m.Name] = true
	}
	for name := range histogramNames(t) {
		for _, suffix := range []string{"_bucket", "_count", "_sum"} {
			known[name+suffix] = true
		}
	}
	// The nginx guide has variables such as $stint_limit and locations such as @stint_down.
	metric := regexp.MustCompile(`(?:^|[^$@\w])(stint_[a-z_]+)`)
	lists := wholeLists(t)
	for _, page := range manual.Files(t, ".md") {
		for _, m := range metric.FindAllStringSubmatch(manual.Page(t, page)+lists[page], -1) {
			name := m[1]
			if !known[name] {
				t.Errorf("%s names %s, which is not a metric", page, name)
			}
		}
	}
}
