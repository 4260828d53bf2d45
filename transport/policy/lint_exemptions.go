package policy

import (
	"slices"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file notes rules with `limits: unlimited` that exempt more than their author may expect.

func (d *parser) lintUnlimitedRules() {
	for _, r := range d.p.rules {
		switch {
		case !r.Unlimited || r.Otherwise || len(r.Descriptor) > 0:
		case len(r.When) > 0:
			d.noteSwitchedOffRules(r)
		default:
			for i := range r.Patterns {
				d.NoteExemptRoot(r.at.match[i], &r.Patterns[i])
			}
		}
	}
}

// noteSwitchedOffRules names the rules that protect something, and that an unlimited plan passes too.
func (d *parser) noteSwitchedOffRules(unlimited *Rule) {
	names := d.p.ruleNames(func(r *Rule) bool {
		protects := r.Blocked || len(r.Outcomes.Statuses) > 0 || (len(r.Patterns) > 0 && !coversAll(r))
		isOfOtherPlan := slices.ContainsFunc(unlimited.When, func(c callers.Condition) bool { return r.condition(c.Attribute) != nil })
		return protects && !r.Unlimited && !isOfOtherPlan && len(r.Descriptor) == 0 && mayShareRoute(r, unlimited)
	})
	if names == "" {
		return
	}
	d.At(yamlfile.Note, unlimited.at.name, "give it a high limit instead, if those must apply to its callers",
		"rule %s is unlimited, so it also switches off %s", yamlfile.Quote(unlimited.Name), names)
}

func mayShareRoute(a, b *Rule) bool {
	return len(a.Patterns) == 0 || len(b.Patterns) == 0 || slices.ContainsFunc(a.Patterns, func(p pattern.Pattern) bool {
		return slices.ContainsFunc(b.Patterns, func(q pattern.Pattern) bool { return p.Overlaps(&q) })
	})
}
