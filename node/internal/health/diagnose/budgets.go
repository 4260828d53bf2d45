package diagnose

import (
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

// Budgets returns a finding for each budget that has refused something.
func Budgets(refusals []resources.Refusal, wasShortOfCPU func(at time.Time) bool) (findings []health.Finding) {
	for _, r := range refusals {
		if r.Fact != "" && wasShortOfCPU(r.LastAt) { // more memory would only hold a longer queue
			r.Text = r.Fact + " The node was short of CPU then. " + health.ShortOfCPU.Advice
		}
		findings = append(findings, health.Budget.Happened(r.LastAt, r.Text).Times(r.Count))
	}
	return findings
}

// UsageKeys returns a finding if the node has had more customers than its history keeps, or soon will.
func UsageKeys(overflow usagehistory.Overflow, now time.Time) []health.Finding {
	if text := overflow.Warning(now); text != "" {
		return []health.Finding{health.UsageKeys.Holds(text).Times(max(overflow.Count, 1))}
	}
	return nil
}
