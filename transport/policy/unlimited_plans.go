package policy

import (
	"net/http"
	"slices"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// A rule with `limits: unlimited` and `when` is a plan. It lifts the general limits of its callers, as an unlimited
// override does, and leaves the rules that protect something.

// compileUnlimitedRules turns the unlimited rules into exemptions. It must run before the rules' exemptions are read.
func (p *Policy) compileUnlimitedRules() {
	for _, r := range p.rules {
		free := callers.Exemption{Patterns: r.Patterns, When: r.When, Rule: r.Name}
		switch {
		case !r.Unlimited || len(r.Descriptor) > 0:
		case r.Otherwise:
			p.otherwiseExempt = append(p.otherwiseExempt, free)
		case len(r.When) == 0 || !slices.ContainsFunc(p.rules, func(other *Rule) bool { return p.spares(r, other) }):
			p.allExempt = append(p.allExempt, free)
		default:
			p.partlyExempt = append(p.partlyExempt, free)
			for _, other := range p.rules {
				if !other.Unlimited && !p.spares(r, other) {
					other.Exempt = append(slices.Clip(other.Exempt), free)
				}
			}
		}
	}
}

// doubtfullySpared returns the rules that an unlimited plan spares although they may be its customers' main limit, as one
// for POST /graphql may be.
func (p *Policy) doubtfullySpared(name string) (rules []string) {
	plan := p.byName[name]
	for _, r := range p.rules {
		hasOwnCondition := slices.ContainsFunc(plan.When, func(c callers.Condition) bool {
			isOnAttribute := func(own callers.Condition) bool { return own.Attribute == c.Attribute }
			return r.Condition(c.Attribute) != nil || slices.ContainsFunc(r.Exempt, func(e callers.Exemption) bool { return slices.ContainsFunc(e.When, isOnAttribute) })
		})
		if p.spares(plan, r) && !p.protects(r) && !p.countsAnonymous(r) && !r.Shadow && !hasOwnCondition {
			rules = append(rules, r.Name)
		}
	}
	return rules
}

// spares reports whether a rule still applies to the callers of an unlimited plan.
func (p *Policy) spares(plan, r *Rule) bool {
	switch {
	case r.Unlimited || r.Otherwise || len(r.Descriptor) > 0 || !r.mayShareRoute(plan):
		return false
	case len(plan.Patterns) > 0 && r.CoversRoutes(&plan.Rule) && !r.Blocked: // the plan names its routes
		return false
	}
	return p.protects(r) || (len(r.Patterns) > 0 && slices.ContainsFunc(p.rules, func(other *Rule) bool { return p.isGeneralBeside(other, r) }))
}

// protects reports whether a rule is against abuse, whatever the other rules are. One that only leaves out errors, as with
// `outcomes: 2xx`, is a quota.
func (p *Policy) protects(r *Rule) bool {
	locksOut := slices.ContainsFunc(r.Limits, func(l transport.Limit) bool { return l.LocksOut() })
	hasOutcomes := len(r.Outcomes.Statuses) > 0
	isLogin := len(r.Patterns) > 0 && ((locksOut && !r.coversAPI()) || (hasOutcomes && p.countsAnonymous(r)))
	return r.Blocked || isLogin || (hasOutcomes && !r.Outcomes.Count(http.StatusOK))
}

// isGeneralBeside reports whether other is a general limit, and r one for special routes.
//
// Among rules for the same sort of callers, the general one is wider. But a customers' limit for a whole API, such
// as /v1/, is never special, so that adding a quota changes nothing for the plan. A limit for anonymous callers, such as that of a login, is
// special beside any for customers on other routes, and makes none of those special.
func (p *Policy) isGeneralBeside(other, r *Rule) bool {
	switch {
	case other.Unlimited || other.Shadow || p.protects(other) || len(other.Descriptor) > 0 || other.Per != r.Per:
		return false
	case !p.countsAnonymous(r) && r.coversAPI():
		return false
	case p.countsAnonymous(other) == p.countsAnonymous(r):
		return other.isWiderThan(r)
	}
	return p.countsAnonymous(r) && !r.CoversRoutes(&other.Rule)
}

// countsAnonymous reports whether a rule's first key has nothing but addresses and fields of the body.
func (p *Policy) countsAnonymous(r *Rule) bool {
	isInBody := func(s request.Source) bool { return s.Kind == request.FromJSON || s.Kind == request.FromForm }
	return !slices.ContainsFunc(r.Keys[0], func(a int) bool {
		return !p.identity.IsNetwork(a) && !slices.ContainsFunc(p.identity.Attributes[a].LeafSources, isInBody)
	})
}

func (r *Rule) mayShareRoute(other *Rule) bool {
	return len(r.Patterns) == 0 || len(other.Patterns) == 0 || slices.ContainsFunc(r.Patterns, func(p pattern.Pattern) bool {
		return slices.ContainsFunc(other.Patterns, func(q pattern.Pattern) bool { return p.Overlaps(&q) })
	})
}
