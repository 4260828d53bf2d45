// Package inspect finds the parts of a policy that need something of their deployment: a proxy that
// sees messages, joined regions, an application that supplies attributes, or an API that reports its
// tokens. It also compares two versions of a policy, and describes a caller to operators and on the customer page.
package inspect

import (
	"maps"
	"strings"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/spec"
)

// MessageRules returns the names of the rules with `per: message`.
func MessageRules(p *policy.Policy) (names []string) {
	for _, r := range p.RequestRules() {
		if r.Per == spec.PerMessage {
			names = append(names, r.Name)
		}
	}
	return names
}

// SharedRules returns the limits that joined regions count together and their keys, by POLICY/RULE.
func SharedRules(policies []*policy.Policy) map[string]string {
	rules := map[string]string{}
	for _, p := range policies {
		for _, r := range p.Rules() {
			if texts := r.SharedLimits(); len(texts) > 0 {
				rules[p.Name+"/"+r.Name] = strings.Join(texts, " and ") + " by " + describeKeys(p, r)
			}
		}
	}
	return rules
}

// A Part is one thing in a policy that joined regions compare.
type Part = policy.Part

// RulePart returns the name of the Part for a key of SharedRules.
func RulePart(rule string) string { return policy.RulePart(rule) }

// Parts returns all that decides shared limits, by names for operators. withFetchedRows adds the content of
// tables from URLs.
func Parts(policies []*policy.Policy, withFetchedRows bool) map[string]Part {
	parts := map[string]Part{}
	for _, p := range policies {
		maps.Copy(parts, p.Parts(withFetchedRows))
	}
	return parts
}
