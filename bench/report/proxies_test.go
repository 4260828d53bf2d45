package report

import (
	"strings"
	"testing"
)

// The table compares round by round. In the second round the machine is half as fast.
func TestProxiesAreComparedWithinARound(t *testing.T) {
	row := func(server string, open, cpu, p50 float64) *Row {
		x := &Row{Workload: "uniform", Batch: 1, Open: open, Server: server, Nodes: 1,
			Rounds: []Round{{Stats: Stats{CPU: cpu}, P50: p50}, {Stats: Stats{CPU: 2 * cpu}, P50: 2 * p50}}}
		x.Sum(nil, nil)
		return x
	}
	r := &Report{}
	for _, open := range []float64{0, 1000} {
		r.Rows = append(r.Rows, row("backend", open, 0, 100), row("reverseproxy", open, 40, 200),
			row("stint-proxy", open, 30, 220), row("stint-nginx", open, 60, 400))
	}
	var b strings.Builder
	r.proxyTable(&b)
	for _, want := range []string{
		"stint-proxy 45.0 0.50 – –", // a closed loop has no latency of its own
		"stint-proxy 45.0 0.50 0.18 1.20",
		"stint-nginx 90.0 1.00 0.45 3.00",
		"reverseproxy 60.0 0.67 0.15 1.00",
	} {
		if got := strings.Join(strings.Fields(b.String()), " "); !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, b.String())
		}
	}
	b.Reset()
	example().proxyTable(&b)
	if b.Len() > 0 {
		t.Errorf("a run without proxies has a table of them:\n%s", b.String())
	}
}
