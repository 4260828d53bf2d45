// Package inspect finds the parts of a policy that need something of their deployment: a proxy that
// sees messages, joined regions, an application that supplies attributes, or an API that reports its
// tokens. It is not stable.
package inspect

import (
	"iter"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/internal/engine"
	"github.com/stint-limiter/stint/transport/policy"
)

// MessageRules returns the names of the rules with `per: message`.
func MessageRules(p *policy.Policy) (names []string) {
	for _, r := range (*engine.Policy)(p).RequestRules() {
		if r.Per == engine.PerMessage {
			names = append(names, r.Name)
		}
	}
	return names
}

// LocalRules returns the names of the rules that have `regions: local`.
func LocalRules(p *policy.Policy) (names []string) {
	for _, r := range (*engine.Policy)(p).Rules() {
		if r.Regions == engine.LocalRegion {
			names = append(names, r.Name)
		}
	}
	return names
}

// UnsharedLimits yields the limits on hits and requests that each region counts for itself. With each comes the
// only key of its rule, or "" if there can be several.
func UnsharedLimits(p *policy.Policy) iter.Seq2[bucket.Limit, string] {
	return (*engine.Policy)(p).UnsharedLimits
}

// SharedRules returns the limits that joined regions count together and their keys, by POLICY/RULE.
func SharedRules(policies []*policy.Policy) map[string]string {
	rules := map[string]string{}
	for _, p := range policies {
		for _, r := range (*engine.Policy)(p).Rules() {
			if texts := r.SharedLimits(); len(texts) > 0 {
				rules[p.Name+"/"+r.Name] = strings.Join(texts, " and ") + " by " + (*engine.Policy)(p).DescribeKeys(r)
			}
		}
	}
	return rules
}

// ApplicationAttributes returns the names of the attributes that have `application: true`.
func ApplicationAttributes(p *policy.Policy) []string {
	return (*engine.Policy)(p).ApplicationAttributes()
}
