package report

import (
	"strings"
	"testing"
)

func TestLimitersBehindEnvoyAreComparedWithinARound(t *testing.T) {
	row := func(server string, added, cpu float64) *Row {
		r := &Row{Workload: "uniform", Batch: 1, Server: server, Median: Stats{CPU: cpu}}
		for _, slowdown := range []float64{1, 5, 2} {
			r.Rounds = append(r.Rounds, Round{Stats: Stats{CPU: slowdown * cpu}, P50: 300*slowdown + added, P99: 900*slowdown + 3*added})
		}
		return r
	}
	var b strings.Builder
	(&Report{Rows: []*Row{row(envoyAlone, 0, 0), row(envoyRatelimit, 500, 200), row("stint-envoy-rls", 250, 80)}}).envoyCosts(&b)
	got := strings.Join(strings.Fields(b.String()), " ")
	for _, want := range []string{"envoy-ratelimit uniform 0.50 ms 1.50 ms 200 µs 1.00", "stint-envoy-rls uniform 0.25 ms 0.75 ms 80 µs 0.40"} {
		if !strings.Contains(got, want) {
			t.Errorf("envoyCosts wrote %q, want it to have %q", got, want)
		}
	}
}
