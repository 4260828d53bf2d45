//go:build e2e

package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/report"
)

// Every door and proxy starts and admits exactly what is due, and the proxy table lists them.
func TestDoorsAndProxiesCount(t *testing.T) {
	dir := t.TempDir()
	binary, err := proc.BuildShared(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	servers := []string{"stint-auth", "stint-resp", "stint-gubernator", "stint-rls", "stint-ext-authz", "backend",
		"reverseproxy", "caddy", "stint-proxy", "stint-nginx", "stint-nginx-keepalive",
		"stint-traced", "stint-unsampled", "stint-proxy-traced", "stint-proxy-logged",
		"stint-proxy-header", "stint-proxy-jwt", "envoy", "stint-envoy-rls", "stint-envoy-ext-authz"}
	file := filepath.Join(dir, "x.json")
	out := bench(t, "run --stint-flags=--patience=20 --nodes 1 --workloads over --duration 100ms --rounds 1 --callers "+
		"4 --servers "+strings.Join(servers, ",")+" --json "+file+" --stint "+binary)
	rep, err := report.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	servers = slices.DeleteFunc(servers, func(name string) bool {
		why, skipped := rep.Skipped[name]
		if skipped {
			t.Run(name, func(t *testing.T) { prereq.Missing(t, "%s", why) })
		}
		// other programs, which may be absent
		return skipped && (name == "caddy" || strings.HasPrefix(name, "stint-nginx") || strings.Contains(name, "envoy"))
	})
	if len(rep.Rows) != len(servers) {
		t.Fatalf("got %d rows, want %d; skipped: %v", len(rep.Rows), len(servers), rep.Skipped)
	}
	for i, r := range rep.Rows {
		// On a busy machine, these time out before a node has decided.
		hasty := r.Server == "stint-rls" || r.Server == "stint-ext-authz"
		if r.Server != servers[i] || r.Median.Rate == 0 || (r.Median.Failed > 0 && !hasty) {
			t.Errorf("%s: got %+v, error %q; want a nonzero rate and no failures", servers[i], r.Median, r.Error)
		}
		if counts := strings.HasPrefix(r.Server, "stint"); counts != (r.Verdict != nil) {
			t.Errorf("%s: verdict = %+v, want one only for Stint", r.Server, r.Verdict)
		} else if counts && (!r.Verdict.Exact() || r.Verdict.Admitted+r.Verdict.Failed < 400 || r.Verdict.Admitted > 404 ||
			r.Verdict.Requested <= r.Verdict.Due) {
			t.Errorf("%s: %+v, want 4 keys of 100", r.Server, r.Verdict)
		}
	}
	if !strings.Contains(out, "counted by a claim costs") {
		t.Errorf("no ratio for tokens:\n%s", out)
	}
	_, table, ok := strings.Cut(out, "\nProxies")
	if !ok || !strings.Contains(table, "stint-proxy") || !strings.Contains(table, "reverseproxy") {
		t.Errorf("no table of proxies:\n%s", out)
	}
}
