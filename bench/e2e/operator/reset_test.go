//go:build e2e

package operator

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

func TestResetOfACredentialResetsTheCustomerOnlyUnderItsRule(t *testing.T) {
	t.Parallel()
	at := "--admin=" + startCustomersCluster(t, 1).Nodes[0].Admin()
	const note = "the counters of customer=acme, which other credentials share"
	kit.Expect(t, kit.ExitUse, "run: stint reset customer=acme", "reset", "api_key=safe-secret", at)
	kit.Expect(t, kit.ExitOK, note, "reset", "api_key=safe-secret", "--rule=api", "--dry-run", at)
	out, code := kit.Stint(t, "reset", "api_key=safe-secret", "--rule=api", at)
	before, after, _ := strings.Cut(out, "customer=acme has been reset")
	if code != kit.ExitOK || !strings.Contains(before, note) || !strings.Contains(after, note) {
		t.Errorf("status %d and %q, want %q before and after the result", code, out, note)
	}
	if out, _ := kit.Stint(t, "reset", "customer=acme", at); strings.Contains(out, "share") {
		t.Errorf("the reset of the customer printed %q, want no note", out)
	}
}
