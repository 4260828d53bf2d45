package inspect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
)

// This file says what joined regions count together.

// A RegionLimit is a limit on hits or requests that a rule can have.
type RegionLimit struct {
	bucket.Limit
	Rule string // POLICY/RULE
	// IsShared means that regions count it together.
	IsShared bool
	// OnlyKey is the key of all its counters, or "" if there can be several.
	OnlyKey string
}

// regionLimits returns those of all rules and their overrides.
func regionLimits(p *policy.Policy) (list []RegionLimit) {
	for _, r := range p.Rules() {
		limits, onlyKey := slices.Clone(r.Limits), ""
		for _, o := range r.Overrides {
			limits = append(limits, o.Limits...)
		}
		if r.Quota != nil {
			limits = append(limits, r.Quota.AtMost)
		}
		if r.EveryoneKey() == 0 {
			onlyKey = callers.Everyone
		}
		for _, l := range limits {
			isFair := r.Fair != nil && l.CanBeFair()
			if l.Unit < bucket.Slots {
				list = append(list, RegionLimit{l.Limit, p.Name + "/" + r.Name, r.Regions != spec.LocalRegion && !isFair, onlyKey})
			}
		}
	}
	return list
}

// describeKeys returns the rule's keys, with all that makes one caller's key differ between regions.
func describeKeys(p *policy.Policy, r *policy.Rule) string {
	var keys []string
	for _, k := range r.Keys {
		text := p.Identity().KeyText(k)
		for _, a := range k {
			sources := p.Identity().Attributes[a].Sources
			if slices.ContainsFunc(sources, func(s request.Source) bool { return s.Secret }) {
				text += " (" + p.Identity().Attributes[a].Name + " is secret)"
			}
			if slices.ContainsFunc(sources, func(s request.Source) bool { return s.Lower }) {
				text += " (" + p.Identity().Attributes[a].Name + " in lower case)"
			}
		}
		keys = append(keys, text)
	}
	return cmp.Or(strings.Join(keys, " or "), "its descriptor")
}

// LocalRules returns the names of the rules that have `regions: local`.
func LocalRules(p *policy.Policy) (names []string) {
	for _, r := range p.Rules() {
		if r.Regions == spec.LocalRegion {
			names = append(names, r.Name)
		}
	}
	return names
}

// UnsharedLimits returns the limits on hits and requests that each region counts for itself.
func UnsharedLimits(policies []*policy.Policy) (list []RegionLimit) {
	for _, p := range policies {
		list = append(list, regionLimits(p)...)
	}
	return slices.DeleteFunc(list, func(l RegionLimit) bool { return l.IsShared })
}

// UncomparedQuotas describes the shared quotas that do not catch up in another region, because their counters look
// like those of an unshared limit.
func UncomparedQuotas(policies []*policy.Policy) (texts []string) {
	unshared := UnsharedLimits(policies)
	for _, p := range policies {
		for _, l := range regionLimits(p) {
			i := slices.IndexFunc(unshared, func(o RegionLimit) bool {
				return o.Window == l.Window && o.Algorithm == l.Algorithm && (o.OnlyKey == "" || o.OnlyKey == l.OnlyKey)
			})
			if i >= 0 && l.IsShared && table.IsCompared(l.Window, l.Algorithm) {
				texts = append(texts, fmt.Sprintf("%s does not catch up under its window %v, because the local or fair rule %s has the same "+
					"window and algorithm; change one of them there", l.Rule, l.Window, unshared[i].Rule))
			}
		}
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}
