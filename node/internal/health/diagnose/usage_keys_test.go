package diagnose

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

// Health ignores a finding without a count.
func TestCrowdedUsageIsAFindingBeforeAnyLoss(t *testing.T) {
	now := time.Now()
	got := UsageKeys(usagehistory.Overflow{LastCrowded: now, CrowdedRules: "api/calls"}, now)
	if len(got) != 1 || got[0].Count == 0 {
		t.Errorf("UsageKeys() = %+v, want one finding with a count", got)
	}
}
