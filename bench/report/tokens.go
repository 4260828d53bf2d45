package report

import (
	"fmt"
	"strings"
)

// These servers get the same requests, which have a JSON Web Token.
const (
	proxyByHeader = "stint-proxy-header"
	proxyByClaim  = "stint-proxy-jwt"
)

// tokenCosts writes what a cached token costs, as the median of the ratios within each round.
func (r *Report) tokenCosts(b *strings.Builder) {
	for _, x := range r.Rows {
		if x.Server != proxyByClaim {
			continue
		}
		baseline := r.sibling(x, proxyByHeader)
		var ratios []float64
		for i, round := range x.Rounds {
			if other := baseline.round(i); other != nil {
				ratios = append(ratios, divide(round.CPU, other.CPU))
			}
		}
		if len(ratios) > 0 {
			fmt.Fprintf(b, "\nA request that is counted by a claim costs %s × the CPU of one that is counted by a header (%s)\n",
				ratio(median(ratios)), x.Workload)
		}
	}
}
