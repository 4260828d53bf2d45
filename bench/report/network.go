package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// SlowAfter is the latency from which a request counts as slow. It is below TCP's first
// retransmission, and above a few round trips between zones.
const SlowAfter = 90 * time.Millisecond

// SlowPercent returns the share of the requests that took SlowAfter or longer.
func SlowPercent(h *hdrhistogram.Histogram) float64 {
	var slow int64
	for _, bar := range h.Distribution() {
		if bar.From >= SlowAfter.Nanoseconds() {
			slow += bar.Count
		}
	}
	return 100 * float64(slow) / float64(max(h.TotalCount(), 1))
}

var network = columns("workload", "server", "p99 of redis|×", fmt.Sprintf("over %d ms|%%", SlowAfter.Milliseconds()),
	"between zones|bytes/check", "")

// networkTable writes the results that matter with --rtt and --loss, if the run had them.
func (r *Report) networkTable(b *strings.Builder) {
	rows := slices.DeleteFunc(slices.Clone(r.Rows), func(x *Row) bool { return x.Median.Bytes == 0 })
	if len(rows) == 0 {
		return
	}
	b.WriteString("\nAcross the network\n")
	table(b, network, rows, func(x *Row) []string {
		return []string{ratio(x.Median.P99Redis), fmt.Sprintf("%.2f", x.Slow), fmt.Sprintf("%.0f", x.Median.Bytes), ""}
	})
}
