package lint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds the requests that no rule limits, and the attributes that no rule uses.

// checkAttributes warns about unused attributes.
func (f *File) checkAttributes() {
	for i, n := range f.NameAt {
		switch {
		case f.Used[i]:
		case f.Callers.Attributes[i].ComesFromApplication(): // the declaration also lets a gateway's headers count
		case f.Callers.ReadsClaim(i): // it serves for blocks
		case f.IsBooked(n.Value) || slices.ContainsFunc(f.Callers.Attributes[i].Sources, request.IsTable): // it serves for reports
		default:
			f.At(yamlfile.Warning, n, "", "attribute %s is not used by any key", yamlfile.Quote(n.Value))
		}
	}
}

// checkUncoveredValues warns about an attribute, such as the customer's plan, for which rules list several
// values but none covers the rest. A new or misspelled plan would have no limit.
func (f *File) checkUncoveredValues() {
	for a := range f.Callers.Attributes {
		if f.Callers.IsNetwork(a) || f.Callers.Attributes[a].Secret {
			continue
		}
		var open *spec.Rule // the first rule whose limits other values escape
		var all []string
		none, others := false, false
		for _, r := range f.Policy.Rules {
			c := r.Condition(a)
			if c == nil || r.Shadow {
				continue
			}
			none, others = none || c.Absent, others || c.Not || slices.Contains(c.Values, "*")
			all = yamlfile.AppendUnique(all, c.Values...)
			if open == nil && len(c.Values) > 0 && !r.Unlimited && !f.hasFallback(r, a) {
				open = r
			}
		}
		const maxValues = 10 // a longer list would make the warning unreadable
		if open == nil || others || len(all) < 2 || len(all) > maxValues {
			continue
		}
		rest := slices.DeleteFunc(slices.Clone(all), func(v string) bool { return slices.Contains(open.Condition(a).Values, v) })
		if len(rest) == 0 {
			continue
		}
		name, without := f.Callers.Attributes[a].Name, ", or requests without it"
		if none {
			without = ""
		}
		f.At(yamlfile.Warning, open.At.Name, fmt.Sprintf("when: { %s: { not: [%s] } }", name, strings.Join(rest, ", ")),
			"no rule like %s covers values of %s other than %s%s", yamlfile.Quote(open.Name), name, strings.Join(all, ", "), without)
	}
}

// hasFallback reports whether a rule with a rate limit and no condition on attribute a covers r's
// requests at the same cost, or is an unconditional `otherwise`.
func (f *File) hasFallback(r *spec.Rule, a int) bool {
	return slices.ContainsFunc(f.Policy.Rules, func(o *spec.Rule) bool {
		if o.Shadow || o.Per != r.Per || o.Condition(a) != nil {
			return false
		}
		sameRequests := o.Covers(r) && o.Cost.Text() == r.Cost.Text()
		catchAll := o.Otherwise && len(o.When) == 0
		isRateLimit := func(l transport.Limit) bool { return !cost.IsConcurrencyLimit(l) }
		return (sameRequests || catchAll) && slices.ContainsFunc(o.Limits, isRateLimit)
	})
}
