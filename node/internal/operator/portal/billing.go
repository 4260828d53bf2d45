package portal

import (
	"context"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/node/internal/operator/usagehistory"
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

// longestBilling is how long ago the last billing period can have begun.
const longestBilling = 63 * 24 * time.Hour

// readBilling adds the billing periods of each rule. It also adds the rules that have counted the
// customer only before the last 30 days.
func (d *Door) readBilling(ctx context.Context, p *cachedUsage, key string, now time.Time) {
	if d.BillingMonth == nil {
		return
	}
	results := map[[2]int64]*usagehistory.Result{} // most rules have the same periods
	query := func(from, to time.Time) *usagehistory.Result {
		id := [2]int64{from.Unix(), to.Unix()}
		if results[id] == nil {
			results[id] = new(d.History(ctx, &usagehistory.Query{From: from, To: to, Key: key}))
		}
		return results[id]
	}
	for _, period := range query(now.Add(-longestBilling).Truncate(usagehistory.Day.Length()), now).Periods {
		for _, e := range period.Entries {
			p.rule(e.Rule)
		}
	}
	for i := range p.rules {
		r := &p.rules[i]
		month, err := d.BillingMonth(r.ID, key, now)
		if err != nil {
			continue // only requests have the billing day
		}
		for _, isCurrent := range []bool{true, false} {
			from, to := usagehistory.WindowAround(now, month)
			if !isCurrent {
				from, to = usagehistory.WindowAround(from.Add(-time.Second), month)
			}
			zone := month.TimeZone.Location()
			period := BillingPeriod{From: from.In(zone), To: to.In(zone), IsCurrent: isCurrent}
			if period.fill(query(from, to), r.ID) {
				r.Billing = append(r.Billing, period)
			}
		}
	}
}

// fill takes the counts of a rule from a result. It returns false if the history cannot give the period,
// or begins after it.
func (b *BillingPeriod) fill(result *usagehistory.Result, rule usage.Rule) bool {
	if result.Inexact {
		return false
	}
	for _, period := range result.Periods {
		if i := slices.IndexFunc(period.Entries, func(e usagehistory.Row) bool { return e.Rule == rule }); i >= 0 {
			b.Counts = period.Entries[i].Counts
		}
	}
	b.Complete = !slices.ContainsFunc(result.Gaps, func(gap usagehistory.Gap) bool { return gap.Affects(rule) })
	return result.Begins != nil && result.Begins.Before(b.To)
}
