//go:build e2e

package operator

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

func TestDashboardShowsShadowModeUntilItIsRemoved(t *testing.T) {
	t.Parallel()
	n := startCustomersCluster(t, 1).Nodes[0]
	kit.Expect(t, kit.ExitOK, "is in shadow mode", "shadow", "start", "--policy=maps", "--for=1h", "--reason=load test", "--admin="+n.Admin())
	b := openBrowser(t, n.AdminURL()+"/")
	b.waitFor("#problems", `Shadow mode is on for policy "maps"`, "load test")
	b.waitFor("#records", "all callers", "shadow mode")
	b.click("#records button", "Remove")
	b.waitFor("#confirm", "Remove")
	b.click("#confirm button", "Remove")
	b.waitFor("#records", "No overrides")
	kit.WaitFor(t, "the warning to end", func() bool { return !strings.Contains(b.text("body"), "Shadow mode is on") })
}
