package policy

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// Without `max`, nothing bounds a cost that cannot be read. Any number of hits could be too few, or more than the
// caller has meant to spend. So the rule refuses the request, with a check that no node allows. Only an unlimited
// override lifts that check.

// newRefusal returns the limit of that check, or nil if the rule's cost is always known.
func (r *Rule) newRefusal(policy string) *combination {
	if r.Cost.From.Name == "" || r.Cost.Max > 0 {
		return nil
	}
	limit := transport.NewLimit(policy, r.Name, transport.RefusalLimit())
	limit.Role, limit.Text = transport.RoleBlock, transport.UnreadableCost
	return r.newCombination([]transport.Limit{limit})
}

// refusesUnboundedCost reports whether a contribution refuses a request whose cost has no bound. Otherwise the request
// costs the default.
func (plan *Plan) refusesUnboundedCost(c *contribution) bool {
	l := &plan.lookup
	countsHits := slices.ContainsFunc(c.limits, func(limit transport.Limit) bool { return limit.Unit == bucket.Hits })
	awaitsBody := l.Deferred() && l.ReadsBody(c.rule.Cost.Value.Sources) // the plan with the body decides
	return countsHits && !awaitsBody && !c.rule.Shadow && !plan.policy.IsInShadow(c.rule)
}

// includePriced makes a contribution count, or the refusal that takes its place.
func (plan *Plan) includePriced(c contribution) {
	if c.hasUnboundedCost && plan.refusesUnboundedCost(&c) {
		c = contribution{
			rule: c.rule, by: c.by, key: c.key, combination: c.rule.refusal, source: limitSource{kind: fromRefusal},
			cost: blockedCost.Hits, assumed: c.assumed,
		}
	}
	plan.include(c)
}
