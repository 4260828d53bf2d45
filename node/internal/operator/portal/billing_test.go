package portal

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/node/internal/operator/usagehistory"
)

// The counts of a longer range must not be shown as those of a billing period.
func TestAnInexactResultFillsNoBillingPeriod(t *testing.T) {
	from := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
	for _, isInexact := range []bool{false, true} {
		period := BillingPeriod{From: from, To: from.AddDate(0, 1, 0)}
		if got := period.fill(&usagehistory.Result{Begins: &from, Inexact: isInexact}, usage.Rule{}); got == isInexact {
			t.Errorf("fill() with Inexact %v = %v, want %v", isInexact, got, !isInexact)
		}
	}
}
