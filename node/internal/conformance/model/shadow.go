package model

import (
	"slices"
	"time"
)

// This file has the two ways in which an operator keeps limits from denying ("Shadow mode" and
// "Overrides" in docs/reference/overrides.md).

// noLimit stands in for the rates of an unlimited caller, whose costs are still reported. No rule has
// its window.
var noLimit = Limit{Count: 1 << 32, Window: 777 * time.Millisecond, Algorithm: FirstHitWindow}

// asUnlimited returns a charge that spends from no rate limit of its rule. It still takes slots.
func (c charge) asUnlimited() charge {
	c.lifted = c.limits
	if c.blocked {
		c.lifted = []Limit{{}}
	}
	c.limits = withSlots(c.limits, []Limit{{Unit: Concurrent, Count: 1000}})
	hasRate := c.blocked || len(withoutConcurrency(c.limits)) > 0
	c.limits = slices.DeleteFunc(c.limits, func(l Limit) bool { return l.Unit != Concurrent })
	if hasRate {
		c.limits = append(c.limits, noLimit)
	}
	c.blocked = false
	return c
}

// isInShadow reports whether shadow mode covers a charge. A blocked one is covered only by name.
func (m *Model) isInShadow(c charge, now time.Time) bool {
	return slices.ContainsFunc(m.shadows, func(s Command) bool {
		return s.isActive(now) && (s.Rule == c.rule.Name || (s.Rule == "" && !c.blocked))
	})
}

// isEnforced reports whether the limit can deny, and so is shown in responses.
func (d limitRequest) isEnforced() bool { return !d.inShadow && d.lifted == nil }

// shadowAmbiguity returns why the manual does not determine what a limit that cannot deny counts.
func (d limitRequest) shadowAmbiguity(now time.Time) string {
	switch {
	case d.isEnforced() || d.limit == noLimit:
		return ""
	case d.rule.Fair != nil:
		return "the shares of a fair limit decide what it counts in shadow mode"
	case !d.fits(now) && d.limit.Unit != Concurrent && (len(d.rule.Lockout) > 0 || d.needsResponse()):
		return "a limit in shadow mode has a violation, or a settlement without a reservation"
	}
	return ""
}
