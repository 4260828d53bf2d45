package policy

import (
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// A pattern such as /{org}/{repo} does not show whether it was written with an application's root path, and
// neither does an expression that counts segments. The policy's other patterns usually do.

// compileFirstSegments leaves out the patterns that tell no more than an earlier one.
func (p *Policy) compileFirstSegments() {
	isKnown := map[string]bool{}
	for _, rule := range p.rules {
		for _, m := range rule.Patterns {
			if len(m.Segments) > 0 && !m.Segments[0].Wild && !isKnown[m.Root()] {
				isKnown[m.Root()] = true
				p.firstSegments = append(p.firstSegments, m)
			}
		}
	}
}

// spellingOf returns how the policy's patterns spell the routes of a request that has an alias.
func (p *Policy) spellingOf(t *pattern.Target) (s pattern.Spelling) {
	s = t.SpellingIn(p.firstSegments)
	for i := range p.exempt {
		s |= t.SpellingIn(p.exempt[i].Patterns).OnlyWithRoot() // /healthz often lies outside the root path
	}
	return s
}

// setSpelling tells the targets of a request what the policy's patterns have in common.
func (plan *Plan) setSpelling(r *request.Request) {
	if request.AliasOf(r) == "" {
		return
	}
	for i := range plan.lookup.Targets {
		t := &plan.lookup.Targets[i]
		t.SetSpelling(plan.policy.spellingOf(t))
	}
}
