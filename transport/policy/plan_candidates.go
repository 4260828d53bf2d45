package policy

import (
	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// This file selects the rules whose routes can match a request, so that a plan's cost does not grow with the policy.

// A ruleSet holds rules that count one subject, in file order.
type ruleSet struct{ enforced, shadow []*Rule }

func (s *ruleSet) add(r *Rule) {
	if r.Shadow {
		s.shadow = append(s.shadow, r)
	} else {
		s.enforced = append(s.enforced, r)
	}
}

func (s *ruleSet) isEmpty() bool { return len(s.enforced) == 0 && len(s.shadow) == 0 }

// indexedRules are all rules that count one subject.
type indexedRules struct {
	ruleSet
	byRoute pattern.Index // its IDs are Rule.Index
}

func (s *indexedRules) add(r *Rule) {
	s.ruleSet.add(r)
	s.byRoute.Add(r.Index, r.Patterns...)
}

// candidates are the rules that may match a plan's request.
type candidates struct {
	ruleSet
	areKnown bool // Plan.Begin clears it
	ids      []int
}

// rules returns the rules for the plan's subject, except most of those whose patterns do not match the request.
func (plan *Plan) rules() *ruleSet {
	all, c := &plan.policy.rulesPer[plan.subject()], &plan.candidates
	if plan.reasons != nil { // an explanation also says why each other rule does not match
		return &all.ruleSet
	}
	if !c.areKnown {
		c.areKnown, c.enforced, c.shadow = true, c.enforced[:0], c.shadow[:0]
		c.ids = all.byRoute.Find(c.ids, plan.lookup.Targets)
		for _, id := range c.ids {
			c.add(plan.policy.rules[id])
		}
	}
	return &c.ruleSet
}
