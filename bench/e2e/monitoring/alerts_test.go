//go:build e2e

package monitoring

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/docs/manual"
)

// promtool validates the rules, and tests them with prepared series for faults that no test can inject.
func TestAlertRules(t *testing.T) {
	t.Parallel()
	promtool := prereq.Program(t, "promtool")
	root := manual.Root(t)
	for _, args := range [][]string{{"check", "rules", "stint.rules.yaml"}, {"test", "rules", "stint.rules.test.yaml"}} {
		cmd := exec.CommandContext(t.Context(), promtool, args...)
		cmd.Dir = filepath.Join(root, "docs", "prometheus")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s", args, err, out)
		}
	}
}
