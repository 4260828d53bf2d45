package billing

import (
	"slices"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// LimitsLogins reports whether a rule counts only login names and addresses. Anyone can make those up, so they are no
// customers.
func LimitsLogins(p *policy.Policy, ruleName string) bool {
	r := p.RuleNamed(ruleName)
	if r == nil {
		return false
	}
	hasName := func(a callers.Alternative) bool {
		return slices.ContainsFunc(a.Parts, func(attribute int) bool { return isLoginName(p, attribute) })
	}
	isOther := func(a callers.Alternative) bool {
		isAddress := len(a.Parts) == 1 && p.Identity().IsNetwork(a.Parts[0])
		return !isAddress && !hasName(a)
	}
	return slices.ContainsFunc(r.Alternatives, hasName) && !slices.ContainsFunc(r.Alternatives, isOther)
}

// isLoginName reports whether an attribute is what someone types into a login: a secret in which case does not matter,
// unlike in an API key. It names a customer all the same if the policy looks it up, or sells anything by it.
func isLoginName(p *policy.Policy, attribute int) bool {
	a := &p.Identity().Attributes[attribute]
	isElsewhere := func(s request.Source) bool {
		return !request.IsField(s) && s.Kind != request.FromQuery && s.Kind != request.FromBasic
	}
	if !a.Secret || !a.Lower || a.UsedAsInput || slices.ContainsFunc(a.Sources, isElsewhere) {
		return false
	}
	return !slices.ContainsFunc(p.Rules(), func(r *policy.Rule) bool { return r.KeyWith(attribute) >= 0 && sellsUsage(r) })
}

func sellsUsage(r *policy.Rule) bool {
	c := &r.Cost
	hasCost := c.HitsOrOne() > 1 || c.From.Name != "" || len(c.ByPattern) > 0 || c.Response.Known()
	return hasCost || r.Quota != nil || slices.ContainsFunc(r.AllLimits(), func(l transport.Limit) bool { return l.IsMonthly() })
}
