package portal

import (
	"context"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/customers"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

// A BillingPeriod is the customer's usage in one of their months, as `stint usage --billing` reports it.
type BillingPeriod struct {
	From time.Time `json:"from"` // in the time zone of the period
	To   time.Time `json:"to"`
	usage.Counts
	IsCurrent bool `json:"current"`
	// Complete is false if some usage may be missing.
	Complete bool `json:"complete"`
}

// billingReports are the current billing period of a customer and the last one.
type billingReports struct {
	lookup        customers.Lookup
	current, last usagehistory.Result
}

// readBilling returns nil if the door has no billing periods.
func (d *Door) readBilling(ctx context.Context, key string, now time.Time) *billingReports {
	if d.Customers == nil {
		return nil
	}
	lookup := d.Customers()
	return &billingReports{lookup, d.billingReport(ctx, lookup, key, false, now), d.billingReport(ctx, lookup, key, true, now)}
}

// daysCovered returns how many days in UTC, up to today, cover the periods that have usage.
func (b *billingReports) daysCovered(now time.Time) (days int) {
	if b == nil {
		return 0
	}
	day := usagehistory.Day.Length()
	for _, period := range slices.Concat(b.current.Periods, b.last.Periods) {
		if len(period.Entries) > 0 {
			days = max(days, int(now.Sub(period.From.Truncate(day))/day)+1)
		}
	}
	return days
}

// addTo adds the billing periods of each rule.
func (b *billingReports) addTo(p *cachedUsage, key string, now time.Time) {
	if b == nil {
		return
	}
	lookup, current, last := b.lookup, b.current, b.last
	for _, period := range slices.Concat(current.Periods, last.Periods) {
		for _, e := range period.Entries {
			p.rule(e.Rule)
		}
	}
	for i := range p.rules {
		r := &p.rules[i]
		month, err := lookup.Month(key, r.ID, 0, now)
		for _, report := range []*usagehistory.Result{&current, &last} {
			periods := periodsIn(report, r.ID)
			if len(periods) == 0 && err == nil { // otherwise only requests have the billing day
				from, to := customers.Period(month, report == &last, now)
				periods = []BillingPeriod{{From: from, To: to}}
			}
			for _, period := range periods {
				zone := month.TimeZone.Location()
				period.From, period.To, period.IsCurrent = period.From.In(zone), period.To.In(zone), report == &current
				if period.qualify(report, r.ID) {
					r.Billing = append(r.Billing, period)
				}
			}
		}
	}
}

// billingReport returns what `stint usage --billing` does for one key.
func (d *Door) billingReport(ctx context.Context, lookup customers.Lookup, key string, isLast bool, now time.Time) usagehistory.Result {
	e := usagehistory.Export{Query: usagehistory.Query{Key: key}, MayCount: lookup.MayCount}
	e.BillingPeriod = func(_ string, r usage.Rule, recorded usage.Calendar) (from, to time.Time, err error) {
		month, err := lookup.Month(key, r, recorded, now)
		from, to = customers.Period(month, isLast, now)
		return from, to, err
	}
	return usagehistory.Collect(&e.Query, "", func(sink usagehistory.Sink) (usagehistory.Result, error) {
		e.Sink = sink
		return d.Export(ctx, &e)
	})
}

// periodsIn returns the periods in which a rule has usage. They are several if the billing day has changed.
func periodsIn(report *usagehistory.Result, rule usage.Rule) (periods []BillingPeriod) {
	for _, period := range report.Periods {
		if i := slices.IndexFunc(period.Entries, func(e usagehistory.Row) bool { return e.Rule == rule }); i >= 0 {
			periods = append(periods, BillingPeriod{From: period.From, To: period.To, Counts: period.Entries[i].Counts})
		}
	}
	return periods
}

// qualify sets Complete. It returns false if the report has failed, or if the history begins after the period.
func (b *BillingPeriod) qualify(report *usagehistory.Result, rule usage.Rule) bool {
	b.Complete = !slices.ContainsFunc(report.Gaps, func(gap usagehistory.Gap) bool {
		return gap.Affects(rule) && gap.From.Before(b.To) && gap.To.After(b.From)
	})
	return report.Begins != nil && report.Begins.Before(b.To)
}
