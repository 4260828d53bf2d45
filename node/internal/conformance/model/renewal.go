package model

import (
	"strconv"
	"time"
)

// billingDay returns the day on which the rule's months start for this request ("Billing days" in
// docs/reference/limits.md).
func (r evaluation) billingDay(rule *Rule) int {
	if rule.RenewsOn == "" {
		return 1
	}
	text := r.withoutSpoofed().attribute(rule.RenewsOn).text()
	if date, err := time.Parse(time.DateOnly, text); err == nil {
		return date.Day()
	}
	if day, err := strconv.Atoi(text); err == nil && 1 <= day && day <= 31 {
		return day
	}
	return 1
}

// nextRenewal returns the first midnight after local at which a month with this billing day starts.
func nextRenewal(local time.Time, billingDay int) time.Time {
	year, month, day := local.Date()
	for {
		day++
		midnight := time.Date(year, month, day, 0, 0, 0, 0, local.Location())
		isLastDay := midnight.AddDate(0, 0, 1).Day() == 1
		if midnight.Day() == billingDay || (isLastDay && midnight.Day() < billingDay) {
			return midnight
		}
	}
}

// trackMonth detects a change of the billing day in a month whose hits were all refunded, or were
// never spent. Such a month may keep its end, so the scenario becomes undetermined.
func (m *Model) trackMonth(d limitRequest, now time.Time) {
	if d.rule.RenewsOn == "" || d.limit.Window != Month || len(d.counter.live(now)) > 0 {
		return
	}
	end := d.limit.windowEnd(now, m.policy.TimeZone)
	if now.Before(d.counter.monthEnd) && !end.Equal(d.counter.monthEnd) {
		m.Undetermined = "the billing day has changed in a month without hits"
	}
	d.counter.monthEnd = end
}
