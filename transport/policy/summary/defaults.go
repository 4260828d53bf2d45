package summary

import (
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file tells the reader of a summary what a policy does although its file does not say so.

// defaultsInEffect returns a line for each such default.
func defaultsInEffect(p *spec.Policy) (lines []string) {
	for a := range p.Identity.Attributes {
		countsBy := func(r *spec.Rule) bool {
			has := func(key callers.Alternative) bool { return slices.Contains(key.Parts, a) }
			return has(r.Distinct) || slices.ContainsFunc(r.Alternatives, has)
		}
		if attribute := &p.Identity.Attributes[a]; attribute.SecretByDefault && slices.ContainsFunc(p.Rules, countsBy) {
			lines = append(lines, attribute.Name+" is a known credential, so it is counted by its hash, as with secret: true")
		}
	}
	for _, rest := range p.Rules {
		if !rest.Otherwise || rest.Unlimited {
			continue
		}
		if names := p.RuleNames(func(r *spec.Rule) bool { return leavesKeylessTo(p, r, rest) }); names != "" {
			lines = append(lines, fmt.Sprintf("%s also counts the %ss that lack the key of %s", rest.Name, rest.Per, names))
		}
	}
	deniesInMinority := func(r *spec.Rule) bool {
		return r.Mode == transport.Deny && r.OnSplit == transport.SplitDefault && !r.Shadow && !r.Unlimited && !r.Blocked
	}
	if names := p.RuleNames(deniesInMinority); names != "" {
		lines = append(lines, "without on_split or --on-split, the minority side of a network partition denies under "+names)
	}
	return lines
}

// leavesKeylessTo reports whether r can skip a request for lack of a key, which rest, an `otherwise`, then counts.
func leavesKeylessTo(p *spec.Policy, r, rest *spec.Rule) bool {
	if !r.DisplacesOtherwise() || r.Unlimited || r.Per != rest.Per || len(r.Descriptor) > 0 {
		return false
	}
	isPresent := func(a *int) bool {
		requires := func(c callers.Condition) bool {
			return !c.HoldsIfAbsent() && (c.Attribute == *a || p.Identity.IsLookedUpBy(c.Attribute, *a))
		}
		return p.Identity.IsNetwork(*a) || p.Identity.Attributes[*a].DependsOnPath || slices.ContainsFunc(r.When, requires)
	}
	alwaysHasKey := slices.ContainsFunc(r.Keys, func(k callers.Key) bool { return yamlfile.Every(k, isPresent) })
	restSkipsToo := yamlfile.Every(rest.Keys, func(needed *callers.Key) bool {
		return slices.ContainsFunc(r.Keys, func(k callers.Key) bool { return callers.Subset(k, *needed) })
	})
	return !alwaysHasKey && !restSkipsToo
}
