package report

import (
	"fmt"
	"strings"
)

// These servers are the same Envoy without a limiter, and with envoyproxy/ratelimit and Redis.
const (
	envoyAlone     = "envoy"
	envoyRatelimit = "envoy-ratelimit"
)

// envoyCosts writes what each limiter adds to a request through Envoy. Each figure is the median of
// the differences, or of the ratios, within a round.
func (r *Report) envoyCosts(b *strings.Builder) {
	heading := fmt.Sprintf("\n%-22s %-9s %10s %10s %12s %13s\n", "behind Envoy", "workload", "added p50", "added p99", "limiter CPU", "of ratelimit")
	for _, x := range r.Rows {
		if x.Server != envoyRatelimit && !strings.HasPrefix(x.Server, "stint-envoy-") {
			continue
		}
		alone, ratelimit := r.sibling(x, envoyAlone), r.sibling(x, envoyRatelimit)
		var p50, p99, cpu []float64
		for i, round := range x.Rounds {
			if other := alone.round(i); other != nil {
				p50, p99 = append(p50, round.P50-other.P50), append(p99, round.P99-other.P99)
			}
			if other := ratelimit.round(i); other != nil {
				cpu = append(cpu, divide(round.CPU, other.CPU))
			}
		}
		if len(p50) == 0 {
			continue
		}
		fmt.Fprintf(b, "%s%-22s %-9s %7.2f ms %7.2f ms %9.0f µs %13s\n",
			heading, x.Server, x.Workload, median(p50)/1000, median(p99)/1000, x.Median.CPU, ratio(median(cpu)))
		heading = ""
	}
}
