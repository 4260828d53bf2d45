package policy

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/internal/cost"
)

// This file applies overrides to a rule's limits, whether they come from the policy file or from an operator.

// Override returns the limit that applies when l overrides a rule's limits. The result inherits the
// lockout, the renewal day and the unit (`requests` or `distinct`) of the limit that it stands for,
// unless l has its own. That is the rule's limit with the same window, or else its first rate limit.
func Override(rule []transport.Limit, l bucket.Limit) bucket.Limit {
	rates, _ := cost.WithoutConcurrencyLimits(rule)
	if len(rates) == 0 || l.Unit == bucket.Places {
		return l
	}
	of := counterpart(rates, l)
	l.Lockout = cmp.Or(l.Lockout, of.Lockout)
	l = l.Renewing(of.RenewsOn)
	if l.Unit != bucket.Hits {
		return l
	}
	inherited := l
	inherited.Unit = of.Unit
	if of.Unit == bucket.Values {
		inherited.Count = min(l.Count, bucket.MaxValues)
	}
	if !inherited.Valid() {
		return l
	}
	return inherited
}

// counterpart returns the limit that is most similar to l.
func counterpart(rates []transport.Limit, l bucket.Limit) transport.Limit {
	likeness := func(r transport.Limit) int {
		if r.Window != l.Window {
			return 0
		}
		n := 1
		if r.Unit == l.Unit {
			n += 2
		}
		if r.Algorithm == l.Algorithm {
			n++
		}
		return n
	}
	return slices.MaxFunc(rates, func(a, b transport.Limit) int { return cmp.Compare(likeness(a), likeness(b)) })
}

// Overridden returns the limits of one rule under an operator's override, and those that the
// override lifts: they stop counting, and no new limit has their window and unit. Concurrency
// limits always stay. With keepOthers, nothing is lifted. It does not modify its arguments.
func Overridden(rule []transport.Limit, override []bucket.Limit, keepOthers bool) (limits, lifted []transport.Limit) {
	first := slices.IndexFunc(rule, func(l transport.Limit) bool { return !cost.IsConcurrencyLimit(l) })
	if first < 0 {
		return rule, nil
	}
	added := make([]transport.Limit, len(override))
	for i, l := range override {
		added[i] = overrideLimit(rule, &rule[first], l)
	}
	for i, old := range rule {
		if i == first {
			limits = append(limits, added...)
		}
		replaces := func(l transport.Limit) bool { return l.Window == old.Window && l.Unit == old.Unit }
		switch {
		case old.Text == Blocked || slices.ContainsFunc(added, replaces):
		case keepOthers || cost.IsConcurrencyLimit(old):
			limits = append(limits, old)
		default:
			lifted = append(lifted, old)
		}
	}
	return limits, lifted
}

// overrideLimit returns l as a limit of a rule, with the rule-level settings copied from like.
func overrideLimit(rule []transport.Limit, like *transport.Limit, l bucket.Limit) transport.Limit {
	l = Override(rule, l)
	countsValues := func(r transport.Limit) bool { return r.Unit == bucket.Values }
	if l.Unit == bucket.Values && !slices.ContainsFunc(rule, countsValues) {
		l.Unit = bucket.Hits // the rule names no attribute whose values could be counted
	}
	limit := transport.NewLimit(like.Policy, like.Rule, l.In(like.PolicyZone).Renewing(like.BillingDay))
	limit.Shadow = like.Shadow
	limit.CountDenied = like.CountDenied
	limit.PolicyZone = like.PolicyZone
	if like.Shared {
		limit.Share()
	}
	return limit
}

// withRuleConcurrency adds the concurrency limits of a rule to an override in the file, unless the
// override has its own or is unlimited.
func withRuleConcurrency(override, rule []transport.Limit) []transport.Limit {
	if len(override) == 0 || cost.HasConcurrencyLimit(override) {
		return override
	}
	for _, l := range rule {
		if cost.IsConcurrencyLimit(l) {
			override = append(override, l)
		}
	}
	return override
}
