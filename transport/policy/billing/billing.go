// Package billing tells usage reports and the customer page what a policy knows about the customer behind a key.
package billing

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/callers"
)

// Month returns the monthly quota whose windows are a customer's billing periods under a rule.
// That is the rule's own, or else that of another rule for this key, or else the calendar month in
// the policy's time zone. It returns an error if the rule's billing day comes with each request.
func Month(p *policy.Policy, key, ruleName string, now bucket.Instant) (bucket.Limit, error) {
	calendarMonth := bucket.Limit{Window: bucket.Month, Algorithm: bucket.FixedWindow, TimeZone: p.TimeZone()}
	plan := p.AssumeCustomer(key, now)
	if plan == nil {
		return calendarMonth, nil
	}
	l := plan.Lookup()
	defer l.End()
	own := p.RuleNamed(ruleName)
	month, by := plan.BillingMonth(own, now)
	if by == nil {
		return calendarMonth, nil
	}
	if by == own && own.Renewal != nil && l.IsUnknown(own.Renewal.From) {
		return month, fmt.Errorf("rule %s/%s takes the billing day of %s from each request, so a report cannot know it: "+
			"take %s from a table, or report by --since and --until", p.Name, ruleName, key, l.Attributes[own.Renewal.From].Name)
	}
	return month, nil
}

// FormerMonth is like Month for a customer whose billing day the tables no longer have. It reads the columns that
// were booked with a request instead. It returns false for any other customer.
func FormerMonth(p *policy.Policy, key, ruleName, columns string, now bucket.Instant) (bucket.Limit, bool) {
	if !hasLostBillingDay(p, key, columns) {
		return bucket.Limit{}, false
	}
	plan := p.AssumeCustomer(key, now)
	if plan == nil {
		return bucket.Limit{}, false
	}
	defer plan.Lookup().End()
	for name, value := range lifetime.Columns(columns) {
		plan.Lookup().AssumeColumn(name, value)
	}
	month, by := plan.BillingMonth(p.RuleNamed(ruleName), now)
	return month, by != nil
}

func hasLostBillingDay(p *policy.Policy, key, columns string) bool {
	for name, value := range lifetime.Columns(columns) {
		renewsOnIt := func(r *policy.Rule) bool {
			return r.Renewal != nil && p.Identity().Attributes[r.Renewal.From].Name == name
		}
		if value != "" && slices.ContainsFunc(p.Rules(), renewsOnIt) && len(CustomerValues(p, key, []string{name})) == 0 {
			return true
		}
	}
	return false
}

// PossibleMonths returns the limits that Month can return under the rules of a policy. A billing day that comes from
// an attribute can be any.
func PossibleMonths(p *policy.Policy) []bucket.Limit {
	months := []bucket.Limit{{Window: bucket.Month, Algorithm: bucket.FixedWindow, TimeZone: p.TimeZone()}}
	for _, r := range p.Rules() {
		for _, l := range r.Limits {
			if !l.IsMonthly() {
				continue
			}
			months = append(months, l.Limit)
			for day := uint8(1); day <= 31 && r.Renewal != nil; day++ {
				months = append(months, l.Renewing(day))
			}
		}
	}
	return months
}

// HasRenewsOn reports whether a rule takes the billing day from an attribute.
func HasRenewsOn(p *policy.Policy, ruleName string) bool {
	r := p.RuleNamed(ruleName)
	return r != nil && r.Renewal != nil
}

// KnowsKey reports whether a policy has the attributes of a key.
func KnowsKey(p *policy.Policy, key string) bool {
	_, ok := p.Identity().ParseName(key)
	return ok
}

// LacksRow reports whether the billing day of a key that has usage under a rule comes from a
// table without a row for it. hadRow says that the rule no longer applies to the key, so the row was
// removed. Otherwise the key may never have had one.
func LacksRow(p *policy.Policy, key, ruleName string, now bucket.Instant) (lacks, hadRow bool) {
	own := p.RuleNamed(ruleName)
	plan := p.AssumeCustomer(key, now)
	if plan == nil { // the key was too long, and is only a hash
		return own != nil && own.Renewal != nil, false
	}
	l := plan.Lookup()
	defer l.End()
	month, by := plan.BillingMonth(own, now)
	if by == nil || by.Renewal == nil || month.RenewsOn != 0 || !l.LacksRowFor(by.Renewal.From) {
		return false, false
	}
	return true, own != nil && !l.AllHold(own.When, nil, callers.Possibly)
}

// CustomerValues returns the values that some attributes have for the customer with this key. It omits
// those that are absent or secret.
func CustomerValues(p *policy.Policy, key string, names []string) map[string]string {
	plan := p.AssumeCustomer(key, 0)
	if plan == nil {
		return nil
	}
	defer plan.Lookup().End()
	values := map[string]string{}
	for i := range p.Identity().Attributes {
		if a := &p.Identity().Attributes[i]; !a.Secret && slices.Contains(names, a.Name) {
			if text, _, ok := plan.Lookup().Value(i, nil); ok {
				values[a.Name] = string(text)
			}
		}
	}
	return values
}

// Columns returns the columns that a key has now, as in transport.Check. It returns "" if none has a value,
// because the row may have been removed since the customer's request.
func Columns(p *policy.Policy, key string) string {
	names := p.ColumnNames(key)
	if len(names) == 0 {
		return ""
	}
	values := CustomerValues(p, key, names)
	if len(values) == 0 {
		return ""
	}
	var columns []byte
	for _, name := range names {
		columns = lifetime.AppendColumn(columns, name, []byte(values[name]))
	}
	return string(columns)
}

// UpdateColumns returns the columns that a client has sent for a key, with the values that the customer's rows
// have now. The client's value stands if there is no row, or if the rows differ.
func UpdateColumns(p *policy.Policy, key, sent string) (columns []byte) {
	names := p.ColumnNames(key)
	if len(names) == 0 {
		return []byte(sent)
	}
	l := p.AssumeCustomer(key, 0).Lookup()
	defer l.End()
	values := maps.Collect(lifetime.Columns(sent))
	for name, value := range lifetime.Columns(Columns(p, key)) {
		if _, isSent := values[name]; !isSent {
			values[name] = value
		}
	}
	for i, a := range l.Attributes {
		if slices.Contains(names, a.Name) && l.IsFromRows(i) {
			value, _, _ := l.Value(i, nil)
			values[a.Name] = string(value)
		}
	}
	// In the policy's order, the text equals that of a request through any other integration.
	for _, name := range slices.Concat(names, slices.Sorted(maps.Keys(values))) {
		if value, ok := values[name]; ok {
			columns = lifetime.AppendColumn(columns, name, []byte(value))
			delete(values, name)
		}
	}
	return columns
}

// HasLostColumns reports whether the row of a key that has usage under a rule was removed: the key has no
// columns, and the rule no longer applies to it.
func HasLostColumns(p *policy.Policy, key, ruleName string) bool {
	rule := p.RuleNamed(ruleName)
	if rule == nil || len(p.ColumnNames(key)) == 0 || Columns(p, key) != "" {
		return false
	}
	l := p.AssumeCustomer(key, 0).Lookup()
	defer l.End()
	return !l.AllHold(rule.When, nil, callers.Possibly)
}

// customerAttributes returns the names of the attributes that CustomerValues can return.
func customerAttributes(p *policy.Policy) (names []string) {
	for i := range p.Identity().Attributes {
		if a := &p.Identity().Attributes[i]; !a.Secret && !a.Computed {
			names = append(names, a.Name)
		}
	}
	return names
}

// MayCount reports whether a rule can have usage under a key. It is false only if the rule is known to
// count by other attributes.
func MayCount(p *policy.Policy, key, ruleName string) bool {
	r := p.RuleNamed(ruleName)
	if r == nil || r.Unlimited || !KnowsKey(p, key) {
		return true
	}
	parts := attributesOf(p, key)
	return slices.ContainsFunc(r.Alternatives, func(a callers.Alternative) bool {
		return a.Whole || (callers.Subset(a.Parts, parts) && callers.Subset(parts, a.Parts))
	})
}

// HasUnlimitedPlan reports whether an unlimited rule applies to all requests of the caller with this
// key. No rule then counts by the key, but it has usage.
func HasUnlimitedPlan(p *policy.Policy, key string) bool {
	plan := p.AssumeCustomer(key, 0)
	if plan == nil {
		return false
	}
	defer plan.Lookup().End()
	plans := slices.DeleteFunc(slices.Concat(p.AllExempt(), p.OtherwiseExempt(), p.UnlimitedPlans()), func(e callers.Exemption) bool { return e.Rule == "" })
	return plan.Lookup().ExemptsCaller(plans)
}

// CheckCustomerValue returns an error unless one of the policies has an attribute of this name that
// CustomerValues can return.
func CheckCustomerValue(policies []*policy.Policy, name string) error {
	var known []string
	for _, p := range policies {
		for _, attribute := range customerAttributes(p) {
			if !slices.Contains(known, attribute) {
				known = append(known, attribute)
			}
		}
	}
	if slices.Contains(known, name) {
		return nil
	}
	return fmt.Errorf("%.64q is not an attribute, or is secret (the policies have: %s). "+
		"For a column of a table, add an attribute such as { table: customers, by: customer, column: NAME }", name, strings.Join(known, ", "))
}
