package lint

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds exemptions and rules with `limits: unlimited` that exempt more than their author may expect.

func (f *File) checkUnlimitedRules() {
	for _, r := range f.Policy.Rules {
		if !r.Unlimited || r.Otherwise || len(r.Descriptor) > 0 {
			continue
		}
		if len(r.When) > 0 {
			f.checkSparedRules(r)
			continue
		}
		for i := range r.Patterns {
			f.CheckExemptRoot(r.At.Match[i], &r.Patterns[i])
		}
	}
}

func (f *File) checkSparedRules(plan *spec.Rule) {
	if spared := f.DoubtfullySpared(plan.Name); len(spared) > 0 {
		f.At(yamlfile.Warning, plan.At.Name, "to lift such a rule, give it an exempt with the plan's condition; to keep it, end this line with # stint:ignore",
			"rule %s is unlimited, but the limits for single routes still apply to its callers: %s", yamlfile.Quote(plan.Name), strings.Join(spared, ", "))
	}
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
