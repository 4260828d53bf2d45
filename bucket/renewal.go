package bucket

import (
	"strconv"
	"time"
)

// MaxRenewalDay is the largest value of [Limit.RenewsOn].
const MaxRenewalDay = 31

const renewsOnWord = "renews_on="

// IsMonthly reports whether the limit's windows are months, so that it can have a renewal day.
func (l *Limit) IsMonthly() bool { return l.Algorithm == FixedWindow && l.Window == Month }

// Renewing returns the limit with its months starting on a day from 1 to [MaxRenewalDay]. A limit
// that has a renewal day already, or other windows, is returned as it is.
func (l Limit) Renewing(day uint8) Limit {
	if l.RenewsOn == 0 && l.IsMonthly() {
		l.RenewsOn = day
	}
	return l
}

func (l *Limit) validRenewal() bool { return l.IsMonthly() && l.RenewsOn <= MaxRenewalDay }

// renewalDate returns midnight UTC of a day of a month, or of its last day if the month is shorter.
// Day 0 is the first.
func renewalDate(year int, month time.Month, day uint8) time.Time {
	last := time.Date(year, month+1, 0, 0, 0, 0, 0, time.UTC).Day()
	return time.Date(year, month, min(max(int(day), 1), last), 0, 0, 0, 0, time.UTC)
}

// renewsOn reads `renews_on=DAY`. The window and the algorithm of the limit are known.
func (p *parser) renewsOn(l *Limit, w word) uint8 {
	text := w.s[len(renewsOnWord):]
	day, err := strconv.ParseUint(text, 10, 8)
	switch {
	case err != nil || day < 1 || day > MaxRenewalDay:
		p.fail(w.at+len(renewsOnWord), len(text), "renews_on must be a day of the month from 1 to 31",
			"to take the day from an attribute, give the rule the field renews_on: ATTRIBUTE")
	case !l.IsMonthly():
		p.fail(w.at, len(w.s), "renews_on applies only to a fixed_window of a month", "such as 1000/month fixed_window "+w.s)
	}
	return uint8(day)
}
