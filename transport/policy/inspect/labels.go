package inspect

import "github.com/stint-limiter/stint/transport/policy"

// Labels holds the names that the customer page shows to one caller.
type Labels struct {
	// Provider and Customer are empty if the policy does not have them.
	Provider, Customer string
	// Rules is keyed by rule name, and must not be modified.
	Rules map[string]policy.RuleLabel
}

// LabelsFor returns the names that the customer page shows to the caller with this key.
func LabelsFor(p *policy.Policy, key string) Labels {
	page := p.CustomerPage()
	labels := Labels{Provider: page.Provider, Rules: page.Rules}
	name, ok := p.Identity().ParseName(key)
	if !ok || len(page.Customer) == 0 {
		return labels
	}
	plan, named := p.Assume(name, false, 0)
	defer plan.Lookup().End()
	plan.Lookup().ConsultTables(named)
	if text, _, ok := plan.Lookup().Value(page.Customer[0], nil); ok {
		labels.Customer = string(text)
	}
	return labels
}
