package usagehistory

import (
	"cmp"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// This file finds the assumed costs that a change of the setup would prevent. They come from the history, so that
// their warnings outlast a restart, and cover the records of Go clients.

// maxCostFaults bounds them, because clients name their own rules.
const maxCostFaults = 100

// A CostFault is the last request under a rule that has lacked its price, or the last that has lacked its response.
type CostFault struct {
	Rule usage.Rule
	lifetime.Assumption
	// At can be up to an hour early for an earlier run.
	At time.Time
}

// noteAssumed remembers the faults in some usage. The caller holds h.mu.
func (h *History) noteAssumed(entries []usage.Entry, at time.Time) {
	h.costFaults = slices.DeleteFunc(h.costFaults, func(f CostFault) bool { return at.Sub(f.At) >= health.AIUsage.ClearsAfter })
	for i := range entries {
		for _, a := range entries[i].Assumed() {
			if a.Cause == lifetime.ResponseUnseen || a.Cause == lifetime.PriceUnknown {
				h.noteCostFault(CostFault{entries[i].Rule, a.Assumption, at})
			}
		}
	}
}

func (h *History) noteCostFault(f CostFault) {
	i, isKnown := slices.BinarySearchFunc(h.costFaults, f, func(a, b CostFault) int {
		return cmp.Or(a.Rule.Compare(b.Rule), cmp.Compare(a.Cause, b.Cause))
	})
	switch {
	case isKnown && !f.At.Before(h.costFaults[i].At):
		h.costFaults[i] = f
	case !isKnown && len(h.costFaults) < maxCostFaults:
		h.costFaults = slices.Insert(h.costFaults, i, f)
	}
}

// RecallAssumed restores the faults of this node's earlier runs. It reads the disk.
func (h *History) RecallAssumed(now time.Time) {
	h.reading.RLock()
	defer h.reading.RUnlock()
	isEarlierRun := func(id RunID) bool { return id.Node == h.Self.Node && id != h.Self }
	h.mu.Lock()
	blocks := h.cover(Hour, now.Add(-health.AIUsage.ClearsAfter).Unix(), now.Unix()+1, isEarlierRun)
	h.mu.Unlock()
	for _, b := range blocks {
		totals, _ := h.sum([]block{b}, (&NodeQuery{ByRule: true}).selection()) // queries report a block that cannot be read
		if !slices.ContainsFunc(totals.Rules, func(r usage.RuleTotal) bool { return r.Estimated != 0 }) {
			continue
		}
		sums, _ := h.sum([]block{b}, new(NodeQuery).selection())
		h.mu.Lock()
		h.noteAssumed(sums.Entries, time.Unix(b.Start, 0))
		h.mu.Unlock()
	}
}

// CostFaults returns the recent ones, by rule and cause. It never waits for the disk.
func (h *History) CostFaults() []CostFault {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.costFaults)
}
