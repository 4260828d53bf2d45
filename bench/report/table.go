package report

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dustin/go-humanize"

	"github.com/stint-limiter/stint/bench/load"
)

// The columns of the two tables, with their units below.
var (
	costs = columns("workload", "server", "checks/s", "of echo|×", "of redis|×", "CPU|µs/check", "of echo|×",
		"allocated|/check", "generator|µs/check", "decided from|%")

	latencies = columns("workload", "server", "p50|ms", "p99|ms", "of echo|×", "p99.9|ms", "longest|ms", "admitted|hits",
		"expected|hits", "failed|checks", "")
)

// columns returns the first two lines of a table. A column is written NAME|UNIT.
func columns(all ...string) Table {
	head := make(Table, 2)
	for _, c := range all {
		name, unit, _ := strings.Cut(c, "|")
		head[0], head[1] = append(head[0], name), append(head[1], unit)
	}
	return head
}

// Heading says when, where and with which command the results were measured.
func (r *Report) Heading() string {
	return fmt.Sprintf("%s  %s\n%s\n", r.Started.Format(time.RFC3339), r.Command, r.Machine)
}

// Print writes the report as tables, with the machine above them and what was skipped or went wrong
// below.
func (r *Report) Print(w io.Writer) error {
	var b strings.Builder
	b.WriteString(r.Heading())
	if len(r.Rows) > 0 {
		b.WriteString("\nCost\n")
		table(&b, costs, r.Rows, (*Row).costCells)
		b.WriteString("\nLatency of requests, and counts\n")
		table(&b, latencies, r.Rows, (*Row).latencyCells)
		r.proxyTable(&b)
		r.tokenCosts(&b)
		r.envoyCosts(&b)
		r.networkTable(&b)
		r.baselineTable(&b)
	}
	for _, m := range r.Memory {
		m.print(&b)
	}
	if notes := r.notes(); notes != "" {
		b.WriteString("\n" + notes)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// table writes one line a row, with a line before each group but the first.
func table(b *strings.Builder, head Table, rows []*Row, cells func(*Row) []string) {
	lines := slices.Clone(head)
	var last, group string
	for _, x := range rows {
		if x.Group != group {
			group, last = x.Group, ""
			lines.Add("– " + group + " –")
		}
		name := x.name()
		if name == last {
			name = "" // once per block
		} else {
			last = name
		}
		lines = append(lines, append([]string{name, x.server()}, cells(x)...))
	}
	b.WriteString(lines.Align(0, 1, len(head[0])-1))
}

func (x *Row) name() string {
	n, _, numbered := strings.Cut(x.Workload, ":")
	n += textIf(numbered, ", %s keys", thousands(uint64(x.Keys)))
	n += textIf(x.Batch > 1, ", %d a request", x.Batch)
	n += textIf(x.Open > 0, ", open loop %s/s", thousands(uint64(x.Open)))
	return n + textIf(x.Share > 0, " (%g %%)", x.Share)
}

// textIf returns the formatted text if the condition is true, and "" otherwise.
func textIf(holds bool, format string, args ...any) string {
	if holds {
		return fmt.Sprintf(format, args...)
	}
	return ""
}

func (x *Row) server() string {
	s := x.Server
	if x.Nodes > 1 {
		s += fmt.Sprintf(", %d nodes", x.Nodes)
	} else if x.Server == "stint" {
		s += ", 1 node"
	}
	return s + textIf(x.Variant != "", ", %s", x.Variant)
}

func (x *Row) costCells() []string {
	m := x.Median
	return []string{
		thousands(uint64(m.Rate + 0.5)), ratio(m.RateOf), ratio(m.RateRedis),
		number(m.CPU), ratio(m.CPUOf), number(m.Allocs), number(m.OwnCPU), x.via(),
	}
}

// via lists the sources of the decisions, most frequent first. It omits those below half a percent.
func (x *Row) via() string {
	n := x.shares()
	var s []string
	for _, w := range slices.SortedFunc(maps.Keys(n), func(a, b string) int { return cmp.Or(cmp.Compare(n[b], n[a]), cmp.Compare(a, b)) }) {
		if p := fmt.Sprintf("%.0f", 100*n[w]); p != "0" && x.Server == "stint" {
			s = append(s, w+" "+p)
		}
	}
	return strings.Join(s, ", ")
}

func (x *Row) latencyCells() []string {
	l, v := x.Latency, x.Verdict
	c := []string{ms(l.P50), ms(l.P99), ratio(x.Median.P99Of), ms(l.P999), ms(l.Max)}
	if v == nil {
		return append(c, "–", "–", thousands(x.Median.Failed), "")
	}
	// Leave out what Finish spent in bulk, which would bury the checks in a twelve-digit number.
	due, judged := textIf(v.Refill, "≥ ")+thousands(v.Due-min(v.Due, v.Bulk)), ""
	switch {
	case v.Over > 0:
		judged = "FAILED: " + thousands(v.Over) + " over"
	case v.Under > 0 && v.Exact():
		judged = thousands(v.Under) + " under, lost in leases"
	case v.Under > 0:
		judged = "FAILED: " + thousands(v.Under) + " under"
	}
	return append(c, thousands(v.Admitted-min(v.Admitted, v.Bulk)), due, thousands(v.Failed), judged)
}

// notes says what the tables cannot.
func (r *Report) notes() string {
	var notes []string
	for _, x := range r.Rows {
		sayIf := func(so bool, format string, args ...any) {
			if so {
				notes = append(notes, textIf(x.Group != "", "%s: ", x.Group)+x.name()+", "+x.Server+": "+fmt.Sprintf(format, args...))
			}
		}
		v, claimed := cmp.Or(x.Verdict, &load.Verdict{}), x.shares()["claimed"]
		late := median(x.known(func(r Round) float64 { return r.Late }))
		sayIf(v.Bad != "", "%s", v.Bad)
		sayIf(v.Leased > 0, "%s hits were denied while leased to another node, and admitted on retry",
			thousands(v.Leased))
		sayIf(claimed > 0 || x.Wakes > 0,
			"nodes were starved for longer than their timers allow, %d times, and %.1f %% of the answers were claimed: "+
				"then a hit may count twice", x.Wakes, 100*claimed)
		sayIf(late > 0, "the generator itself was late by %s ms at p99, which is in the latency", ms(late))
		sayIf(x.Error != "", "first failure: %s", x.Error)
	}
	for _, x := range r.Rows {
		shared := fmt.Sprintf("%s: each process had GOMAXPROCS=%d, and all together the machine's %d processors",
			x.server(), x.Procs, r.Machine.Cores)
		if x.Procs > 0 && !slices.Contains(notes, shared) {
			notes = append(notes, shared)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.Skipped)) {
		notes = append(notes, name+": skipped: "+r.Skipped[name])
	}
	return strings.Join(append(notes, ""), "\n")
}

// A Table has lines of cells. A line of one cell is a heading.
type Table [][]string

// Add adds a line.
func (t *Table) Add(cells ...any) {
	line := make([]string, len(cells))
	for i, c := range cells {
		line[i] = fmt.Sprint(c)
	}
	*t = append(*t, line)
}

// Align formats the table with columns two spaces apart. The listed columns are left-aligned, and
// the others right-aligned.
func (t Table) Align(texts ...int) string {
	width := map[int]int{}
	for _, l := range t {
		for i, c := range l {
			if len(l) > 1 {
				width[i] = max(width[i], utf8.RuneCountInString(c))
			}
		}
	}
	var b strings.Builder
	for _, l := range t {
		line := ""
		for i, c := range l {
			if slices.Contains(texts, i) {
				line += fmt.Sprintf("%-*s  ", width[i], c)
			} else {
				line += fmt.Sprintf("%*s  ", width[i], c)
			}
		}
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	return b.String()
}

func thousands(n uint64) string { return humanize.Comma(int64(n)) }

// number writes three digits or so: 0.84, 11.2, 229.
func number(f float64) string {
	switch {
	case f == 0:
		return "–"
	case f < 10:
		return fmt.Sprintf("%.2f", f)
	case f < 100:
		return fmt.Sprintf("%.1f", f)
	}
	return fmt.Sprintf("%.0f", f)
}

func ratio(f float64) string {
	if f == 0 {
		return "–"
	}
	return fmt.Sprintf("%.2f", f)
}

func ms(us float64) string { return number(us / 1e3) }

// What the table of proxies compares with.
const (
	noProxy    = "backend"      // the API, called directly
	bareProxy  = "reverseproxy" // Go's own proxy, without limits
	caddy      = "caddy"        // also without limits
	nginxProxy = "stint-nginx"  // nginx, which calls a node
)

var proxies = columns("requests to an API", "through", "CPU|µs/request", "of nginx with Stint|×", "adds at p50|ms",
	"of a bare proxy|×", "")

// proxied reports whether the row's requests went through a proxy to an API that was also measured
// directly.
func (r *Report) proxied(x *Row) bool {
	return (x.Server == bareProxy || x.Server == caddy || x.Server == "stint-proxy" ||
		strings.HasPrefix(x.Server, nginxProxy)) && r.sibling(x, noProxy) != nil
}

// sibling returns the row of another server that took turns with x.
func (r *Report) sibling(x *Row, server string) *Row {
	for _, y := range r.Rows {
		if y.Server == server && y.Group == x.Group && y.Workload == x.Workload && y.Batch == x.Batch && y.Open == x.Open {
			return y
		}
	}
	return nil
}

// proxyCells compares round by round, and returns the medians. It omits latency for a closed loop,
// where the callers themselves fill the queues.
func (r *Report) proxyCells(x *Row) []string {
	direct := r.sibling(x, noProxy)
	bare := r.sibling(x, bareProxy)
	nginx := r.sibling(x, nginxProxy)
	var cpu, adds, of []float64
	for i, round := range x.Rounds {
		if n := nginx.round(i); n != nil {
			cpu = append(cpu, divide(round.CPU, n.CPU))
		}
		d := direct.round(i)
		if x.Open == 0 || d == nil || d.P50 == 0 {
			continue
		}
		adds = append(adds, round.P50-d.P50)
		if b := bare.round(i); b != nil && b.P50 > d.P50 {
			of = append(of, (round.P50-d.P50)/(b.P50-d.P50))
		}
	}
	return []string{number(x.Median.CPU), ratio(median(cpu)), ms(median(adds)), ratio(median(of)), ""}
}

// proxyTable writes what each proxy costs, if there are any.
func (r *Report) proxyTable(b *strings.Builder) {
	var some []*Row
	for _, x := range r.Rows {
		if r.proxied(x) {
			some = append(some, x)
		}
	}
	if len(some) > 0 {
		b.WriteString("\nProxies, beside the same API without one\n")
		table(b, proxies, some, r.proxyCells)
	}
}
