// Package customers looks up what the policies know about the keys of the usage history: their billing
// periods and the values of their attributes. Reports and the customer page share it.
package customers

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/billing"
)

// A Lookup is the policies that were active at one moment.
type Lookup []*policy.Policy

func (l Lookup) named(name string) *policy.Policy {
	if i := slices.IndexFunc(l, func(p *policy.Policy) bool { return p.Name == name }); i >= 0 {
		return l[i]
	}
	return nil
}

// policyOf returns the policy that knows the customer of some usage, or nil. If the usage's own policy is
// no longer active, it may have been renamed, so any that has the attributes of the key stands in for it.
func (l Lookup) policyOf(key string, r usage.Rule) *policy.Policy {
	if p := l.named(r.Policy); p != nil || r.Policy == "" {
		return p
	}
	var first *policy.Policy
	for _, p := range l {
		switch {
		case !billing.KnowsKey(p, key):
		case p.HasMonthlyLimits():
			return p
		case first == nil:
			first = p
		}
	}
	return first
}

// Values returns the values that some attributes have now for a customer.
func (l Lookup) Values(key string, r usage.Rule, names []string) map[string]string {
	if p := l.policyOf(key, r); p != nil && key != "" {
		return billing.CustomerValues(p, key, names)
	}
	return nil
}

// MayCount implements usagehistory.Export.MayCount.
func (l Lookup) MayCount(key string, r usage.Rule) bool {
	p := l.named(r.Policy)
	return p == nil || billing.MayCount(p, key, r.Rule)
}

// LimitsLogins is a usage.LoginTest.
func (l Lookup) LimitsLogins(r usage.Rule) bool {
	p := l.named(r.Policy)
	return p != nil && billing.LimitsLogins(p, r.Rule)
}

// Month returns the limit whose windows are the billing periods of some usage. Only usage without a
// recorded calendar follows today's policy.
func (l Lookup) Month(key string, r usage.Rule, recorded usage.Calendar, now time.Time) (bucket.Limit, error) {
	if recorded != 0 {
		return recorded.Month(), nil
	}
	if p := l.policyOf(key, r); p != nil {
		return billing.Month(p, key, r.Rule, bucket.Instant(now.UnixMicro()))
	}
	return usage.NewCalendar(1, 0).Month(), nil
}

// Calendar implements usagehistory.Customers.
func (l Lookup) Calendar(e *usage.Entry, now time.Time) usage.Calendar {
	p := l.named(e.Policy)
	// A limit renews on the first if the caller's headers are not trusted. Its customer still has a billing day.
	mayLackDay := e.Calendar.Day() == 1 && p != nil && billing.HasRenewsOn(p, e.Rule.Rule)
	switch {
	case e.Calendar != 0 && !mayLackDay:
		return e.Calendar
	case p != nil && !p.HasMonthlyLimits(): // most policies need no lookup
		return usage.NewCalendar(1, p.TimeZone())
	}
	if shares := e.Shares(); e.Calendar == 0 && p != nil && len(shares) > 0 {
		columns := shares[len(shares)-1].Columns
		if month, ok := billing.FormerMonth(p, e.Key, e.Rule.Rule, columns, bucket.Instant(now.UnixMicro())); ok {
			return usage.CalendarOf(&month)
		}
	}
	month, _ := l.Month(e.Key, e.Rule, 0, now) // a billing day that comes with each request is in the request's own limit
	if e.Calendar != 0 {
		month.TimeZone = e.Calendar.TimeZone() // only the day was in doubt
	}
	return usage.CalendarOf(&month)
}

// Calendars returns those that a customer can have under the selected policy, or under any if that is "".
func (l Lookup) Calendars(selected string) (calendars []usage.Calendar) {
	for _, p := range l {
		if selected != "" && selected != p.Name {
			continue
		}
		for _, month := range billing.PossibleMonths(p) {
			calendars = append(calendars, usage.CalendarOf(&month))
		}
	}
	slices.Sort(calendars)
	return slices.Compact(calendars)
}

// IsBooked reports whether any policy stores an attribute with usage.
func (l Lookup) IsBooked(name string) bool {
	return slices.ContainsFunc(l, func(p *policy.Policy) bool { return p.IsBooked(name) })
}

// Columns implements usagehistory.Customers.
func (l Lookup) Columns(e *usage.Entry) string {
	if p := l.named(e.Policy); p != nil {
		return billing.Columns(p, e.Key)
	}
	return ""
}

// LacksRow implements usagehistory.Tables.
func (l Lookup) LacksRow(key string, r usage.Rule, now time.Time) (lacks, hadRow bool) {
	if p := l.policyOf(key, r); p != nil {
		return billing.LacksRow(p, key, r.Rule, bucket.Instant(now.UnixMicro()))
	}
	return false, false
}

// HasLostColumns implements usagehistory.Tables.
func (l Lookup) HasLostColumns(key string, r usage.Rule) bool {
	p := l.policyOf(key, r)
	return p != nil && billing.HasLostColumns(p, key, r.Rule)
}

// Period returns the current window of a monthly limit, or the last one that has ended.
func Period(month bucket.Limit, isLast bool, now time.Time) (from, to time.Time) {
	from, to = usagehistory.WindowAround(now, month)
	if isLast {
		return usagehistory.WindowAround(from.Add(-time.Second), month)
	}
	return from, to
}
