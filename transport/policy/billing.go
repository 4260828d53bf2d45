package policy

import (
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/callers"
)

// This file tells usage reports what the policy knows about the customer behind a key.

// BillingMonth implements [bridge.Policy].
func (p policyHooks) BillingMonth(key, ruleName string, now bucket.Instant) (bucket.Limit, error) {
	calendarMonth := bucket.Limit{Window: bucket.Month, Algorithm: bucket.FixedWindow, TimeZone: p.timeZone}
	plan := p.assumeCustomer(key, now)
	if plan == nil {
		return calendarMonth, nil
	}
	l := &plan.lookup
	defer l.End()
	own := p.byName[ruleName]
	month, by := plan.billingMonth(own, now)
	if by == nil {
		return calendarMonth, nil
	}
	if by == own && own.renewal != nil && l.IsUnknown(own.renewal.from) {
		return month, fmt.Errorf("rule %s/%s takes the billing day of %s from each request, so a report cannot know it: "+
			"take %s from a table, or report by --since and --until", p.Name, ruleName, key, l.Attributes[own.renewal.from].Name)
	}
	return month, nil
}

// billingMonth returns the caller's monthly quota under a rule, which may be nil, and the rule that
// has this quota, or nil.
func (plan *Plan) billingMonth(own *rule, now bucket.Instant) (month bucket.Limit, by *rule) {
	if own != nil {
		if month, ok := plan.monthOf(own, now); ok {
			return month, own
		}
	}
	// An unlimited customer has a billing day too, although the rule that reads it is for other plans.
	for _, mustApply := range []bool{true, false} {
		for _, r := range plan.policy.requestRules {
			if r.shadow || (mustApply && !plan.lookup.AllHold(r.when, nil, callers.Possibly)) || (!mustApply && r.renewal == nil) {
				continue
			}
			if month, ok := plan.monthOf(r, now); ok {
				return month, r
			}
		}
	}
	return month, nil
}

// LacksBillingRow implements [bridge.Policy].
func (p policyHooks) LacksBillingRow(key, ruleName string, now bucket.Instant) (lacks, hadRow bool) {
	own := p.byName[ruleName]
	plan := p.assumeCustomer(key, now)
	if plan == nil { // the key was too long, and is only a hash
		return own != nil && own.renewal != nil, false
	}
	l := &plan.lookup
	defer l.End()
	month, by := plan.billingMonth(own, now)
	if by == nil || by.renewal == nil || month.RenewsOn != 0 || !l.LacksRowFor(by.renewal.from) {
		return false, false
	}
	return true, own != nil && !l.AllHold(own.when, nil, callers.Possibly)
}

// monthOf returns the monthly limit that a rule has for the caller.
func (plan *Plan) monthOf(r *rule, now bucket.Instant) (month bucket.Limit, ok bool) {
	c, ok := plan.contribution(r, nil, now, true)
	if !ok {
		return month, false
	}
	for _, limits := range [][]transport.Limit{c.limits, r.limits} { // an override may have removed it
		if i := slices.IndexFunc(limits, func(l transport.Limit) bool { return l.IsMonthly() }); i >= 0 {
			return limits[i].Renewing(c.billingDay), true
		}
	}
	return month, false
}

// assumeCustomer returns a plan that knows a key and its rows in the tables, or nil if the key is not
// one of this policy. The caller must end its lookup.
func (p *Policy) assumeCustomer(key string, now bucket.Instant) *Plan {
	name, ok := p.identity.ParseName(key)
	if !ok {
		return nil
	}
	plan, named := p.assume(name, false, now)
	plan.lookup.ConsultTables(named)
	return plan
}

// CustomerValues implements [bridge.Policy].
func (p policyHooks) CustomerValues(key string, names []string) map[string]string {
	plan := p.assumeCustomer(key, 0)
	if plan == nil {
		return nil
	}
	defer plan.lookup.End()
	values := map[string]string{}
	for i := range p.identity.Attributes {
		if a := &p.identity.Attributes[i]; !a.Secret && slices.Contains(names, a.Name) {
			if text, _, ok := plan.lookup.Value(i, nil); ok {
				values[a.Name] = string(text)
			}
		}
	}
	return values
}

// CustomerAttributes implements [bridge.Policy].
func (p policyHooks) CustomerAttributes() (names []string) {
	for i := range p.identity.Attributes {
		if a := &p.identity.Attributes[i]; !a.Secret && !a.Computed {
			names = append(names, a.Name)
		}
	}
	return names
}

// MayCount implements [bridge.Policy].
func (p policyHooks) MayCount(key, ruleName string) bool {
	r := p.byName[ruleName]
	name, ok := p.identity.ParseName(key)
	if r == nil || r.unlimited || !ok {
		return true
	}
	var parts callers.Key
	for _, part := range name {
		parts = append(parts, part.Attribute)
	}
	return slices.ContainsFunc(r.alternatives, func(a callers.Alternative) bool {
		return a.Whole || (callers.Subset(a.Parts, parts) && callers.Subset(parts, a.Parts))
	})
}
