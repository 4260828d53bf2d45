//go:build e2e && long

package cluster

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

func TestAFreezeThatOutlastsTheIDsBillsNothingTwice(t *testing.T) {
	t.Parallel()
	if inDoubt := freezeBeforeReading(t, kit.StartWithDisks(t, 3), 75*time.Second); inDoubt != 2*batchSize {
		t.Errorf("%d checks are in doubt, want the %d checks and refunds", inDoubt, 2*batchSize)
	}
}
