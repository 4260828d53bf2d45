package policy

import (
	"slices"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// This file finds what a plan assumes beyond the amount of a cost: that a rule counts the request at all.

// assumedCaller returns why a contribution may be for the wrong caller, or "". A stand-in that is no address has identified
// itself. Marking its hits would let it hold back its own bill with a header.
func (plan *Plan) assumedCaller(c *contribution) lifetime.Cause {
	if !c.isStandIn {
		return ""
	}
	if _, isAddress := caller.Address(plan.keys[c.key].text); isAddress || c.by == &byAddress {
		return lifetime.CallerUntrusted
	}
	return ""
}

// assumedChoice returns why a rule that applies might not, had Stint seen the whole request. Otherwise it returns "".
func (plan *Plan) assumedChoice(r *Rule, m *pattern.Pattern) lifetime.Cause {
	p, l := plan.policy, &plan.lookup
	if plan.stream != nil {
		return ""
	}
	if slices.ContainsFunc(r.When, func(c callers.Condition) bool { return l.HoldsOnlyIfUnclear(&c, m) }) {
		return lifetime.CostUnreadable
	}
	if !l.IsBodyUnseen() {
		return ""
	}
	isChosen := l.HasTestedBodyField(r.When) || l.BodyFieldMayExempt(r.Exempt) || l.BodyFieldMayExempt(p.allExempt)
	if r.Otherwise && !isChosen {
		mayClaim := func(other *Rule) bool {
			return other.DisplacesOtherwise() && l.BodyFieldDecides(other.Patterns, other.When)
		}
		isChosen = slices.ContainsFunc(plan.rules().enforced, mayClaim) || l.BodyFieldMayExempt(p.otherwiseExempt)
	}
	if isChosen {
		return lifetime.BodyUnseen
	}
	return ""
}

// assumptionOf returns that of the check which has the limits of c, for the contributions that share a check with like.
// If it lists rules for different causes, it has the cause of the first.
func (plan *Plan) assumptionOf(c *combination, like *contribution) (a lifetime.Assumption) {
	isReplacedByResponse := like.settling != nil && like.settling.Cost.Known()
	if like.assumed.Exists() && !isReplacedByResponse {
		return like.assumed
	}
	list := func(cause lifetime.Cause, rules string) {
		if a.Exists() {
			a.Subject += lifetime.RuleSeparator + rules
		} else {
			a = lifetime.Assumption{Cause: cause, Subject: rules}
		}
	}
	if c.statusRules != "" && plan.seesResponse == 0 {
		list(lifetime.StatusUnseen, c.statusRules)
	}
	for i := range plan.applied {
		other := &plan.applied[i]
		isInCheck := other.choice != "" && other.key == like.key && !other.dropped && other.sharesCheck(like)
		if isInCheck && (!a.Exists() || a.Spares(other.rule.Name)) {
			list(other.choice, other.rule.Name)
		}
	}
	if !a.Exists() {
		return like.assumed
	}
	return a
}
