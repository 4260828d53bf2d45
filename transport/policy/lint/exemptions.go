package lint

import (
	"slices"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds exemptions and rules with `limits: unlimited` that exempt more than their author may expect.

func (f *File) checkUnlimitedRules() {
	for _, r := range f.Policy.Rules {
		switch {
		case !r.Unlimited || r.Otherwise || len(r.Descriptor) > 0:
		case len(r.When) > 0:
			f.noteSwitchedOffRules(r)
		default:
			for i := range r.Patterns {
				f.CheckExemptRoot(r.At.Match[i], &r.Patterns[i])
			}
		}
	}
}

// noteSwitchedOffRules names the rules that protect something, and that an unlimited plan passes too.
func (f *File) noteSwitchedOffRules(unlimited *spec.Rule) {
	names := f.Policy.RuleNames(func(r *spec.Rule) bool {
		protects := r.Blocked || len(r.Outcomes.Statuses) > 0 || (len(r.Patterns) > 0 && !r.CoversAll())
		isOfOtherPlan := slices.ContainsFunc(unlimited.When, func(c callers.Condition) bool { return r.Condition(c.Attribute) != nil })
		return protects && !r.Unlimited && !isOfOtherPlan && len(r.Descriptor) == 0 && mayShareRoute(r, unlimited)
	})
	if names == "" {
		return
	}
	f.At(yamlfile.Warning, unlimited.At.Name, "give it a high limit instead, if those must apply to its callers",
		"rule %s is unlimited, so it also switches off %s", yamlfile.Quote(unlimited.Name), names)
}

func mayShareRoute(a, b *spec.Rule) bool {
	return len(a.Patterns) == 0 || len(b.Patterns) == 0 || slices.ContainsFunc(a.Patterns, func(p pattern.Pattern) bool {
		return slices.ContainsFunc(b.Patterns, func(q pattern.Pattern) bool { return p.Overlaps(&q) })
	})
}

// checkSpoofableExemptions warns about exemptions that any caller can get by spoofing or omitting a
// value.
func (f *File) checkSpoofableExemptions() {
	for at, when := range f.Exempt {
		spoofable := func(c *callers.Condition) bool {
			a := &f.Callers.Attributes[c.Attribute]
			return a.Spoofable && !a.DependsOnPath && (c.Not || c.Absent || !a.Secret || slices.Contains(c.Values, "*"))
		}
		if len(when) > 0 && yamlfile.Every(when, spoofable) {
			f.At(yamlfile.Warning, at, "also require ip, or an attribute that your gateway sets",
				"any caller can bypass limits by sending a request where %s", f.Callers.ConditionText(&when[0]))
		}
	}
}

func (f *File) checkExemptsAll() {
	for _, e := range f.Policy.Exempt {
		if len(e.Patterns) > 0 && e.Patterns[0].Covers(&spec.EveryPath) {
			f.At(yamlfile.Warning, f.RulesAt, "", "exempt %s matches every request: this policy limits nothing", yamlfile.Quote(e.Patterns[0].Text))
			return
		}
	}
	for _, r := range f.Policy.Rules {
		if r.Unlimited && len(r.When) == 0 && len(r.Descriptor) == 0 && r.CoversAll() {
			f.At(yamlfile.Warning, r.At.Name, "use match: otherwise to exempt only requests that no other rule matches",
				"rule %s exempts every request: this policy limits nothing", yamlfile.Quote(r.Name))
			return
		}
	}
}
