package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file tells the reader of a summary what a policy does although its file does not say so.

// defaultsInEffect returns a line for each such default.
func (p *Policy) defaultsInEffect() (lines []string) {
	for a := range p.identity.Attributes {
		countsBy := func(r *Rule) bool {
			has := func(key callers.Alternative) bool { return slices.Contains(key.Parts, a) }
			return has(r.Distinct) || slices.ContainsFunc(r.Alternatives, has)
		}
		if attribute := &p.identity.Attributes[a]; attribute.SecretByDefault && slices.ContainsFunc(p.rules, countsBy) {
			lines = append(lines, attribute.Name+" is a known credential, so it is counted by its hash, as with secret: true")
		}
	}
	for _, rest := range p.rules {
		if !rest.Otherwise || rest.Unlimited {
			continue
		}
		if names := p.ruleNames(func(r *Rule) bool { return p.leavesKeylessTo(r, rest) }); names != "" {
			lines = append(lines, fmt.Sprintf("%s also counts the %ss that lack the key of %s", rest.Name, rest.Per, names))
		}
	}
	deniesInMinority := func(r *Rule) bool {
		return r.Mode == transport.Deny && r.onSplit == transport.SplitDefault && !r.Shadow && !r.Unlimited && !r.Blocked
	}
	if names := p.ruleNames(deniesInMinority); names != "" {
		lines = append(lines, "without on_split or --on-split, the minority side of a network partition denies under "+names)
	}
	return lines
}

// ruleNames lists the rules that have a property, or returns "".
func (p *Policy) ruleNames(has func(*Rule) bool) string {
	var names []string
	for _, r := range p.rules {
		if has(r) {
			names = append(names, r.Name)
		}
	}
	const maxNamed = 10
	if more := len(names) - maxNamed; more > 0 {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

// leavesKeylessTo reports whether r can skip a request for lack of a key, which rest, an `otherwise`, then counts.
func (p *Policy) leavesKeylessTo(r, rest *Rule) bool {
	if !r.displacesOtherwise() || r.Unlimited || r.Per != rest.Per || len(r.Descriptor) > 0 {
		return false
	}
	isPresent := func(a *int) bool {
		requires := func(c callers.Condition) bool {
			return !holdsIfAbsent(&c) && (c.Attribute == *a || p.isLookedUpBy(c.Attribute, *a))
		}
		return p.IsNetwork(*a) || p.identity.Attributes[*a].DependsOnPath || slices.ContainsFunc(r.When, requires)
	}
	alwaysHasKey := slices.ContainsFunc(r.Keys, func(k callers.Key) bool { return yamlfile.Every(k, isPresent) })
	restSkipsToo := yamlfile.Every(rest.Keys, func(needed *callers.Key) bool {
		return slices.ContainsFunc(r.Keys, func(k callers.Key) bool { return callers.Subset(k, *needed) })
	})
	return !alwaysHasKey && !restSkipsToo
}
