package overrides

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// This file decides which rules an override leaves alone. Whether a rule is narrow depends on the other rules, so the
// answers for the rules of its day are stored with the override.

// maxListedRules bounds ForRules and NotForRules. For further rules, the policy of the day decides.
const maxListedRules = 32

// IsNarrow reports whether a limit's rule is narrow for an override with this extent.
func (e *Extent) IsNarrow(l *transport.Limit, policies []*policy.Policy) bool {
	isRule := func(listed string) bool {
		policyName, rule, _ := strings.Cut(listed, "/")
		return rule == l.Rule && policyName == l.Policy
	}
	if slices.ContainsFunc(e.ForRules, isRule) {
		return false
	}
	if slices.ContainsFunc(e.NotForRules, isRule) || policy.IsOfNarrowRule(policies, l) {
		return true
	}
	// The rule is newer than the override. If a listed one is gone, it may be that under a new name.
	isGone := func(listed string) bool {
		policyName, rule, _ := strings.Cut(listed, "/")
		return !slices.ContainsFunc(policies, func(p *policy.Policy) bool { return p.Name == policyName && p.RuleNamed(rule) != nil })
	}
	isListComplete := len(e.ForRules) > 0 && len(e.ForRules) < maxListedRules
	return isListComplete && policy.IsForSingleRoutes(policies, l) && !slices.ContainsFunc(e.ForRules, isGone)
}

// Skips reports whether the override leaves a limit's rule alone.
func (e *Extent) Skips(l *transport.Limit, policies []*policy.Policy) bool {
	return e.SkipsNarrowRules && e.IsNarrow(l, policies)
}

// ListRules fills ForRules and NotForRules. Where an earlier override of the key has listed a rule, that holds.
func (r *Record) ListRules(policies []*policy.Policy, earlier *Extent) {
	var forRules, notForRules []string
	for _, p := range policies {
		if !r.SkipsNarrowRules || (r.Policy != "" && r.Policy != p.Name) {
			continue
		}
		_, rules := inspect.Use(p, r.Key)
		for _, rule := range rules {
			list := &forRules
			if earlier.IsNarrow(&transport.Limit{Policy: p.Name, Rule: rule}, policies) {
				list = &notForRules
			}
			if len(*list) < maxListedRules {
				*list = append(*list, p.Name+"/"+rule)
			}
		}
	}
	r.ForRules, r.NotForRules = forRules, notForRules
}

// Under returns the records that count for a limit's rule. s may be nil.
func (s *Match) Under(l *transport.Limit, policies []*policy.Policy) *Match {
	if s == nil {
		return nil
	}
	skips := func(o Limits) bool { return o.Skips(l, policies) }
	wider := s.Wider.Under(l, policies)
	if wider == s.Wider && !slices.ContainsFunc(s.Overrides, skips) {
		return s
	}
	return &Match{Block: s.Block, Overrides: slices.DeleteFunc(slices.Clone(s.Overrides), skips), Wider: wider}
}
