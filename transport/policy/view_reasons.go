package policy

import (
	"strings"

	"github.com/stint-limiter/stint/transport/policy/callers"
)

// ReasonOf says why a rule counts a named caller, and with which limits. It returns "" if the rule
// treats all callers alike.
func (plan *Plan) ReasonOf(v *View, named *callers.Assumed) string {
	var texts []string
	if v.Rule.Otherwise {
		texts = append(texts, "it takes the requests that no other rule matches")
	}
	for i := range v.Rule.When {
		texts = append(texts, plan.describeValue(v.Rule.When[i].Attribute, named))
	}
	if v.override != nil {
		texts = append(texts, "the policy has an override for "+plan.lookup.ConditionsText(v.override.Match))
	} else if v.Rule.Quota != nil {
		texts = append(texts, "its limit follows from "+plan.describeValue(v.Rule.Quota.From, named))
	}
	return strings.Join(texts, ", and ")
}

// ReasonAgainst names the condition of a rule that is false for a named caller, or returns "".
func (plan *Plan) ReasonAgainst(rule *Rule, named *callers.Assumed) string {
	l := &plan.lookup
	for i := range rule.When {
		c := &rule.When[i]
		if l.Holds(c, nil, callers.Possibly) {
			continue
		}
		return plan.describeValue(c.Attribute, named) + ", but the rule requires that " + l.ConditionsText(rule.When[i:i+1])
	}
	return ""
}

// describeValue returns a text such as "plan=Pro (customers.csv, row 17)".
func (plan *Plan) describeValue(attribute int, named *callers.Assumed) string {
	l := &plan.lookup
	if l.IsUnknown(attribute) {
		return "a request's " + l.Attributes[attribute].Name + ", which the key does not tell"
	}
	text := l.Describe(attribute, nil)
	for input := range l.Attributes {
		isInput := input == attribute || (l.Attributes[attribute].Computed && l.DependOn([]int{attribute}, input))
		if !isInput {
			continue
		}
		if row := l.RowBehind(input, named); row != "" {
			return text + " (" + row + ")"
		}
	}
	return text
}
