package report

import (
	"strings"
	"testing"
)

func TestTokensAreComparedWithinARound(t *testing.T) {
	row := func(server string, cpu float64) *Row {
		rounds := []Round{{Stats: Stats{CPU: cpu}}, {Stats: Stats{CPU: 2 * cpu}}}
		return &Row{Workload: "uniform", Batch: 1, Server: server, Rounds: rounds}
	}
	var b strings.Builder
	(&Report{Rows: []*Row{row(proxyByClaim, 63)}}).tokenCosts(&b)
	if b.Len() > 0 {
		t.Errorf("without a baseline, tokenCosts wrote %q, want nothing", b.String())
	}
	(&Report{Rows: []*Row{row(proxyByHeader, 60), row(proxyByClaim, 63)}}).tokenCosts(&b)
	if !strings.Contains(b.String(), "costs 1.05 ×") {
		t.Errorf("tokenCosts wrote %q, want the ratio 1.05", b.String())
	}
}
