// Package spec has what a valid policy file says: its rules and their settings, as data.
//
// The parser in package policy fills these types, and nothing changes them once the policy is compiled. They know
// nothing of a request. So the packages that only read a policy, lint and watch, need nothing else, and cannot
// reach the state from which requests are planned.
package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/response"
)

// A Policy has the parts of a compiled policy that concern its rules. It shares their memory, so they must not be modified.
type Policy struct {
	Name     string
	Identity *callers.Config // how callers are identified
	Rules    []*Rule         // in file order
	// Exempt has the entries of the policy's `exempt`. AllExempt adds the unlimited rules that exempt from the whole policy.
	Exempt, AllExempt []callers.Exemption
	// CallerKeys name the caller of a request that no rule counts. The first one that the request has applies.
	CallerKeys  []callers.Alternative
	Denied      *response.Denied // of the rules that have none of their own
	CountDenied bool
	TimeZone    bucket.TimeZone // where calendar days, weeks and months start
}

// DenialOf returns the response to a request that a rule denies.
func (p *Policy) DenialOf(r *Rule) *response.Denied { return cmp.Or(r.Denied, p.Denied) }

// CountsBy reports whether an attribute selects a counter or a tenant under some rule.
func (p *Policy) CountsBy(attribute int) bool {
	return slices.ContainsFunc(p.Rules, func(r *Rule) bool {
		isBillingDay := r.Renewal != nil && r.Renewal.From == attribute
		isTenant := r.Fair != nil && slices.Contains(r.Fair.By.Parts, attribute)
		return isBillingDay || isTenant || r.KeyWith(attribute) >= 0 || slices.Contains(r.Distinct.Parts, attribute)
	})
}

// RuleNames lists the rules that have a property, or returns "".
func (p *Policy) RuleNames(has func(*Rule) bool) string {
	var names []string
	for _, r := range p.Rules {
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
