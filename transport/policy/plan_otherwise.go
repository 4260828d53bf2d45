package policy

import (
	"slices"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/spec"
)

// This file decides whether `match: otherwise` applies: to a request, to a request whose body is not
// read yet, and to any request of a caller.

// A pathSet is a set of interpretations of a request's path. Bit i stands for Lookup.Targets[i].
type pathSet uint64

// allPaths leaves out respellings, which neither leave a request to `otherwise` nor take it from there.
func (plan *Plan) allPaths() (all pathSet) {
	for i := range plan.lookup.Targets {
		if !plan.lookup.Targets[i].IsRespelled {
			all |= 1 << i
		}
	}
	return all
}

// claim records that a rule counts or exempts some interpretations of the path, by the pattern m. A
// condition that holds only through a spoofed or unreadable value claims nothing.
func (plan *Plan) claim(r *Rule, m *pattern.Pattern, paths pathSet) {
	if plan.policy.hasOtherwise && r.DisplacesOtherwise() && plan.lookup.AllHold(r.When, m, callers.Certainly) {
		plan.claimed |= paths
	}
}

// mayBeLeftToOtherwise reports whether `otherwise` can count a subject of the caller, which it cannot
// if a rule counts or exempts whatever the caller requests.
func (plan *Plan) mayBeLeftToOtherwise(per spec.Subject) bool {
	plan.claimed = 0
	for _, r := range plan.policy.rulesPer[per].enforced {
		if len(r.Patterns) == 0 && (slices.ContainsFunc(r.Keys, plan.alwaysHasKey) || plan.lookup.ExemptsCaller(r.Exempt)) {
			plan.claim(r, nil, plan.allPaths())
		}
	}
	return plan.isLeftToOtherwise()
}

// alwaysHasKey reports whether every request of the caller has a key.
func (plan *Plan) alwaysHasKey(key callers.Key) bool {
	l := &plan.lookup
	isMissing := func(attribute int) bool {
		_, _, ok := l.Value(attribute, nil)
		return !ok && !plan.policy.identity.IsNetwork(attribute)
	}
	return !slices.ContainsFunc(key, isMissing) && !l.KeyIsUntrusted(key...)
}

// isLeftToOtherwise reports whether the claims so far leave the request to `otherwise`. One
// unclaimed interpretation is enough, because the router may use that one.
func (plan *Plan) isLeftToOtherwise() bool { return plan.claimed != plan.allPaths() }

// otherwiseDependsOnBody reports whether the unread body could keep `otherwise` from applying.
func (plan *Plan) otherwiseDependsOnBody() bool {
	p, l := plan.policy, &plan.lookup
	isInBody := func(key callers.Key) bool { return slices.ContainsFunc(key, l.DependsOnBody) }
	mayClaim := func(r *Rule) bool {
		mayFindKey := slices.ContainsFunc(r.Keys, isInBody) || l.BodyMayExempt(r.Exempt)
		return r.DisplacesOtherwise() && (l.BodyDecides(r.Patterns, r.When) || (mayFindKey && plan.matchesPath(r)))
	}
	return slices.ContainsFunc(plan.rules().enforced, mayClaim) || l.BodyMayExempt(p.otherwiseExempt)
}
