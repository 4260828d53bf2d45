package policy

// A RuleLabel says how the customer page presents a rule. Fields that the policy omits are zero.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type RuleLabel struct {
	// Title replaces the rule's name.
	Title string
	// Unit names what the rule's hits stand for, such as "tokens" or "USD".
	Unit string
	// HitsPerUnit is the number of hits in one Unit, a power of ten.
	HitsPerUnit int64
}

// Labels holds the names that the customer page shows to one caller.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type Labels struct {
	// Provider and Customer are empty if the policy does not have them.
	Provider, Customer string
	// Rules is keyed by rule name, and must not be modified.
	Rules map[string]RuleLabel
}

// LabelsFor returns the names that the customer page shows to the caller with this key.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) LabelsFor(key string) Labels {
	page := p.own().CustomerPage()
	labels := Labels{Provider: page.Provider}
	if page.Rules != nil {
		labels.Rules = make(map[string]RuleLabel, len(page.Rules))
	}
	for rule, label := range page.Rules {
		labels.Rules[rule] = RuleLabel(label)
	}
	name, ok := p.own().Identity().ParseName(key)
	if !ok || len(page.Customer) == 0 {
		return labels
	}
	plan, named := p.own().Assume(name, false, 0)
	defer plan.Lookup().End()
	plan.Lookup().ConsultTables(named)
	if text, _, ok := plan.Lookup().Value(page.Customer[0], nil); ok {
		labels.Customer = string(text)
	}
	return labels
}
