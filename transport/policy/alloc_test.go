//go:build !race

package policy

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

// With the race detector, sync.Pool drops values at random.
func TestPlanAllocatesNothing(t *testing.T) {
	lines := map[string][]string{"X-User-Id": {"42"}, "Authorization": {"Bearer abc"}, "X-Forwarded-For": {"198.51.100.1, 10.0.0.9"}}
	header := func(n string) []string { return lines[n] }
	for name, uri := range map[string]string{"web3market": "/verify?license_key=k&domain=d", "xola": "/api/x?a=b&seller=7", "ipto": "/assets", "license-api": "/"} {
		p := example(t, name)
		p.SetHashKey([]byte("a key"))
		r := &Request{Method: "GET", URI: uri, Peer: netip.MustParseAddr("10.0.0.1"), Header: header}
		var plan Plan
		n := testing.AllocsPerRun(200, func() {
			if err := p.Plan(r, t0, &plan); err != nil || len(plan.Checks) == 0 {
				t.Fatalf("Plan() = %v with %d checks, want checks and no error", err, len(plan.Checks))
			}
		})
		if n > 0 {
			t.Errorf("%s: %v allocations, want 0", name, n)
		}
	}
}

// The slower ways to find a row must not allocate either.
func TestTableLookupsDoNotAllocate(t *testing.T) {
	for name, c := range map[string]struct{ policy, table string }{
		"longest prefix": {strings.Replace(withTable, "by: api_key", "by: ip", 1), "ip,plan\n192.0.2.128/25,free\n192.0.0.0/16,pro\n"},
		"plain hash":     {withTable, fmt.Sprintf("api_key,plan\n%x,pro\n", sha256.Sum256([]byte("k1")))},
	} {
		p, _ := loadTable(c.policy, c.table)
		p.SetHashKey([]byte("a hash key"))
		wantTableLimit(t, p, "X-Api-Key: k1", "5/1m")
		r, plan := newRequest(t, "GET /", "X-Api-Key: k1"), new(Plan)
		if n := testing.AllocsPerRun(100, func() { _ = p.Plan(r, t0, plan) }); n > 0 {
			t.Errorf("%s: Plan allocates %v times, want 0", name, n)
		}
	}
}
