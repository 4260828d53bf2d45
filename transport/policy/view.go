package policy

import (
	"bytes"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/callers"
)

// Operator commands, the quota page and the customer page all show how a caller's next request
// would be counted. This file derives that from the code that plans real requests. The plan's
// lookup tracks which parts of the request are unknown.

// Terms says how one rule counts the next request of a caller.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type Terms struct {
	Policy, Rule, Key string
	// Cost is the number of hits of a request. If it depends on the request, it is the default. Under
	// `reserve: false` it is 1, which is all that a request needs to pass.
	Cost int64
	// Value is the hash of the value that the rule's distinct limits count, or 0 if it is not known.
	Value bucket.JobID
	// Conditional reports that the rule's `when` depends on something that is not known.
	Conditional bool
	// DependsOn names the attribute that sets the limit, if its value is not known. The peek then
	// has the rule's `at_most`.
	DependsOn string
	// UnknownRenewal reports that the caller's billing day comes with each request. The peek then
	// has calendar months, and only a counter with hits knows when it resets.
	UnknownRenewal bool
	// Limits are those that the policy gives the caller, without an operator's override.
	Limits []transport.Limit
	// Fair reports that tenants share the rule's limits.
	Fair bool
}

// RuleTerms holds the [Terms] of several rules and keys.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type RuleTerms []Terms

// Of returns the terms of a peek, or the zero Terms.
func (list RuleTerms) Of(peek *transport.Check) Terms {
	l := &peek.Limits[0]
	for _, t := range list {
		if t.Rule == l.Rule && t.Policy == l.Policy && t.Key == string(peek.Key) {
			return t
		}
	}
	return Terms{}
}

// A view is the check that one rule makes for a caller's next request.
type view struct {
	Terms
	rule  *rule
	parts callers.Key
	check transport.Check // without limits if the caller is exempt or unlimited
}

// views returns the views of all rules that may count the caller, in file order.
func (plan *Plan) views(now bucket.Instant) (list []view) {
	p, l := plan.policy, &plan.lookup
	for _, rule := range p.requestRules {
		if (rule.otherwise && !plan.mayBeLeftToOtherwise(rule.per)) || !l.AllHold(rule.when, nil, callers.Possibly) {
			continue
		}
		if v := plan.view(rule, now); v != nil {
			list = append(list, *v)
		}
	}
	return list
}

// view returns the view of a rule, or nil if the caller has none of its keys.
func (plan *Plan) view(rule *rule, now bucket.Instant) *view {
	p, l := plan.policy, &plan.lookup
	c, ok := plan.contribution(rule, nil, now, true)
	if !ok {
		return nil
	}
	key := &plan.keys[c.key]
	v := &view{rule: rule, parts: c.by.Parts, Terms: Terms{Policy: p.Name, Rule: rule.name, Key: string(key.text)}}
	v.Fair = rule.fair != nil
	v.Conditional = slices.ContainsFunc(rule.when, func(c callers.Condition) bool { return l.IsUnknown(c.Attribute) })
	exempt := l.ExemptsCaller(p.allExempt) || l.ExemptsCaller(rule.exempt) || (rule.otherwise && l.ExemptsCaller(p.otherwiseExempt))
	if exempt || len(c.limits) == 0 {
		v.check.Key = bytes.Clone(key.text)
		return v
	}
	if rule.quota != nil && c.override == -1 && l.IsUnknown(rule.quota.from) {
		v.DependsOn = l.Attributes[rule.quota.from].Name
		c.combination = rule.newCombination(rule.quotaLimits(rule.quota.atMost.Count)).renewing(c.billingDay)
	}
	v.UnknownRenewal = rule.renewal != nil && l.IsUnknown(rule.renewal.from)
	plan.add(c, nil)
	added := &plan.applied[len(plan.applied)-1]
	if added.limits[0].Text != Blocked && !plan.knowsCost(rule) {
		added.cost = rule.cost.HitsOrOne()
	}
	plan.addCheck(key, added.combination, added)
	v.check = plan.Checks[len(plan.Checks)-1]
	v.check.Key = bytes.Clone(key.text)
	v.check.Tenant = plan.knownTenant(rule.fair, v.check.Tenant)
	v.Cost, v.Limits = v.check.Hits, added.limits
	if rule.outcomes.NoReserve && !hasBlocked(v.check.Limits) {
		v.Cost = 1 // the request passes while one hit remains
	}
	if !slices.ContainsFunc(rule.distinct.Parts, l.IsUnknown) {
		v.Value = v.check.Value
	}
	if v.DependsOn != "" && v.check.Limits[0].Text != added.limits[0].Text {
		v.DependsOn = "" // an operator has set the limit
	}
	return v
}

// knowsCost reports whether a rule's cost follows from what is known of the caller.
func (plan *Plan) knowsCost(rule *rule) bool {
	if rule.cost.From.Expr == nil {
		return false
	}
	_, err := plan.lookup.Evaluate(&rule.cost.From, nil)
	return err == nil
}

// appendPeeks appends a peek at each limit of the view.
func (v *view) appendPeeks(all []transport.Check) []transport.Check {
	if len(v.check.Limits) > 0 {
		from := len(all)
		all = appendPeeks(all, v.rule, v.check.Key, v.check.Limits)
		for i := range all[from:] {
			all[from+i].Tenant = v.check.Tenant
		}
		return all
	}
	none := transport.Limit{Policy: v.Policy, Rule: v.Rule, Text: Unlimited, Shadow: v.rule.shadow}
	return append(all, transport.Check{Key: v.check.Key, Limits: []transport.Limit{none}})
}
