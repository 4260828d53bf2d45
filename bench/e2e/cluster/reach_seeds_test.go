//go:build e2e

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/node/server"
)

// A node whose seed is down reports that, and responds immediately that it cannot decide.
func TestSeedIsDown(t *testing.T) {
	t.Parallel()
	p := kit.FreePorts(t, 2)
	seed := kit.Loopback(p[1] + server.GossipOffset)
	n := startAlone(t, kit.NewGroup(t), "n", "127.0.0.1", p[0], "--join", seed)
	kit.WaitFor(t, "the reason at /readyz", func() bool {
		status, page, err := proc.Page(t.Context(), "http://"+n.Admin()+"/readyz")
		return err == nil && status == 503 && strings.Contains(string(page), seed)
	})
	if out, _ := kit.Stint(t, "members", "--admin", n.Admin()); !strings.Contains(out, seed) {
		t.Errorf("stint members does not name %s: %s", seed, out)
	}
	kit.WaitFor(t, "the reason in the log", func() bool { return strings.Contains(n.Tail(100), "waiting to join the cluster") })
	keys := manyKeys(t.Name())
	// Each check could take up to its timeout of a second. The bound is far below the sum of the
	// timeouts.
	began := time.Now()
	for range 20 {
		if admitted, undecided := countAdmitted(t, n.Checks(), keys[:1]); admitted > 0 || undecided != 1 {
			t.Fatalf("%d admitted, %d undecided; want 0 and 1", admitted, undecided)
		}
	}
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("20 checks took %v, want them to fail without waiting for their timeouts", took)
	}
}
