package policy

import (
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// This file provides what access logs and traces may say about a request.

// Record returns what the policy read from r, which must be the request that was just planned.
func (plan *Plan) Record(r *request.Request) request.Recorded {
	out := plan.lookup.Record(r, plan.policy.spec.CountsBy)
	for i := range plan.applied {
		c := &plan.applied[i]
		if c.rule.Cost.From.Name == "" || hasBlocked(c.limits) {
			continue
		}
		if out.Costs == nil {
			out.Costs = map[string]uint32{}
		}
		out.Costs[c.rule.Name] = c.cost
	}
	return out
}

// RecordedAttributes returns the attributes that an access log must have recorded, because they
// follow from neither the client's address nor the path.
func (p *Policy) RecordedAttributes() (names []string) {
	for i := range p.identity.Attributes {
		if a := &p.identity.Attributes[i]; !a.Computed && p.identity.IsRecorded(i, p.spec.CountsBy) {
			names = append(names, a.Name)
		}
	}
	return names
}

// assessCost sets the cost of a contribution, and why it is assumed, if it is.
func (plan *Plan) assessCost(c *contribution, m *pattern.Pattern) {
	if recorded := plan.lookup.Request.Recorded; recorded != nil && c.rule.Cost.From.Name != "" {
		_, isGiven := plan.lookup.Request.Given(c.rule.Cost.From.Name)
		if hits := recorded.Costs[c.rule.Name]; hits > 0 && !isGiven {
			c.cost = hits
			return
		}
	}
	due := c.rule.Cost.Assess(&plan.lookup, m)
	c.cost, c.hasUnboundedCost = due.Hits, due.IsUnbounded
	switch {
	case plan.seesResponse == 0 && c.rule.Cost.Response.Known():
		c.assumed.Cause = lifetime.ResponseUnseen
	case due.IsAssumed:
		c.assumed.Cause = lifetime.CostUnreadable
	case c.rule.Cost.From.Name != "" && !c.rule.Cost.Response.Known():
		c.assumed = c.rule.Cost.AssumedInput(&plan.lookup, m)
	}
}
