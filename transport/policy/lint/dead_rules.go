package lint

import (
	"slices"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds rules that never apply, and an `otherwise` that always does.

func (f *File) checkDeadRules() {
	for _, r := range f.Policy.Rules {
		if r.Unlimited || len(r.Descriptor) > 0 {
			continue
		}
		name := yamlfile.Quote(r.Name)
		if by := f.exemptionOfWholeRule(r); by != nil {
			f.At(yamlfile.Warning, r.At.Name, "narrow the exemption, or remove the rule",
				"rule %s never applies: its requests are %s", name, by.Text(f.Callers))
		} else if requiresNoKey(r) {
			f.At(yamlfile.Warning, r.At.Name, "give it another key, such as key: [ip]",
				"rule %s never applies: its when condition selects only requests that lack its key", name)
		}
	}
}

// exemptionOfWholeRule returns one of the exemptions that together cover all requests of r, or nil if some are left.
func (f *File) exemptionOfWholeRule(r *spec.Rule) (by *callers.Exemption) {
	exemptions := slices.Concat(r.Exempt, f.exemptionsBeside(r))
	patterns := r.Patterns
	if len(patterns) == 0 {
		patterns = []pattern.Pattern{spec.EveryPath}
	}
	for i := range patterns {
		route := spec.Rule{Patterns: patterns[i : i+1], When: r.When}
		at := slices.IndexFunc(exemptions, func(e callers.Exemption) bool {
			exempted := spec.Rule{Patterns: e.Patterns, When: e.When}
			return exempted.Covers(&route)
		})
		if at < 0 {
			return nil
		}
		by = &exemptions[at]
	}
	return by
}

// exemptionsBeside returns what exempts requests from r, apart from its own list. It leaves out an exemption of every
// request, about which checkExemptsAll warns once.
func (f *File) exemptionsBeside(r *spec.Rule) (list []callers.Exemption) {
	for _, e := range f.Policy.AllExempt {
		if len(e.When) > 0 || !(&spec.Rule{Patterns: e.Patterns}).CoversAll() {
			list = append(list, e)
		}
	}
	if !r.Otherwise {
		return list
	}
	for _, other := range f.Policy.Rules {
		if other.Otherwise && other.Unlimited {
			list = append(list, callers.Exemption{When: other.When, Rule: other.Name})
		}
	}
	return list
}

// requiresNoKey reports whether each key of r has a part that its condition requires to be absent.
func requiresNoKey(r *spec.Rule) bool {
	mustBeAbsent := func(a int) bool {
		c := r.Condition(a)
		return c != nil && c.Absent && !c.Not && len(c.Values) == 0
	}
	return len(r.Keys) > 0 && yamlfile.Every(r.Keys, func(k *callers.Key) bool { return slices.ContainsFunc(*k, mustBeAbsent) })
}

// checkLoneOtherwise warns about an `otherwise` whose author expects it to give way to a rule for all requests.
func (f *File) checkLoneOtherwise() {
	for _, r := range f.Policy.Rules {
		if !r.Otherwise || len(r.When) > 0 {
			continue
		}
		isPeer := func(other *spec.Rule) bool { return other.Per == r.Per && !other.Otherwise }
		selects := func(other *spec.Rule) bool { return isPeer(other) && other.SelectsRequests }
		forAll := f.Policy.RuleNames(func(other *spec.Rule) bool { return isPeer(other) && !other.Shadow })
		if forAll != "" && !slices.ContainsFunc(f.Policy.Rules, selects) {
			f.At(yamlfile.Warning, r.At.Name, "give the other rule a match or a when, or remove match: otherwise",
				"rule %s applies to every %s: otherwise does not give way to a rule for all, such as %s", yamlfile.Quote(r.Name), r.Per, forAll)
		}
	}
}
