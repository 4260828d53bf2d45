package usagehistory

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

func TestAPeriodWithoutAnyRunIsNotComplete(t *testing.T) {
	h := opened(t, t.TempDir()) // it began two hours before monday
	at := func(days int) time.Time { return monday.AddDate(0, 0, days) }
	h.runs.learn(&run{RunID: RunID{"n0", 1}, Began: at(-20).Unix(), Through: at(-10).Unix(), Ended: true})
	now := at(2)
	for name, c := range map[string]struct {
		from, to     int
		wantComplete bool
	}{
		"before the first run": {-40, -30, false},
		"between two runs":     {-8, -3, false},
		"the first days":       {-30, -15, true},
		"a quiet run":          {-18, -12, true},
		"a quiet running node": {0, 1, true},
		"a pause and two runs": {-12, 1, true},
	} {
		bill := Export{BillingPeriod: func(string, usage.Rule, usage.Calendar) (from, to time.Time, err error) {
			return at(c.from), at(c.to), nil
		}}
		strictByHour := Export{Query: Query{From: at(c.from), To: at(c.to), Each: true, Unit: Hour}, IsStrict: true}
		for _, e := range []Export{bill, {Query: Query{From: at(c.from), To: at(c.to)}}, strictByHour} {
			r := export(t, h, e, now)
			expectEqual(t, name+": complete", r.Complete, c.wantComplete)
			if r.Complete {
				continue
			}
			wantGap(t, r, reasonNoHistory)
			mustSucceed(t, CheckGapID(r.Gaps[0].ID, now))
			expectEqual(t, name+": complete once it is accepted", export(t, h, e, now.Add(day), r.Gaps[0].ID).Complete, true)
		}
	}
}

func TestAReportByTheHourHasItsRunsInsteadOfThatGap(t *testing.T) {
	q := Query{From: monday.Add(-2 * day), To: monday.Add(-day), Each: true, Unit: Hour}
	expectEqual(t, "the gaps", gapTexts(export(t, opened(t, t.TempDir()), Export{Query: q}, monday).Gaps), nil)
}

func TestABillIsCompleteOnlyIfThePeriodOfEachCustomerIsKnown(t *testing.T) {
	before, during := window{monday.AddDate(0, 0, -31).Unix(), monday.Add(-day).Unix()}, window{monday.Add(-day).Unix(), monday.Add(day).Unix()}
	for name, c := range map[string]struct {
		// The key "" stands for customers without a billing day.
		periods      map[string]window
		wantComplete bool
	}{
		"one customer's period is before the start": {map[string]window{"": during, "user=1": during, "user=2": before}, false},
		"only the calendar month is":                {map[string]window{"": before, "user=1": during}, true},
		"the periods of all customers are":          {map[string]window{"": during, "user=1": before, "user=2": before}, false},
	} {
		h := opened(t, t.TempDir())
		for key := range c.periods {
			if key != "" {
				h.add(slice(monday, key, search, 1))
			}
		}
		e := Export{BillingPeriod: func(key string, _ usage.Rule, _ usage.Calendar) (from, to time.Time, err error) {
			from, to = c.periods[key].times()
			return from, to, nil
		}}
		expectEqual(t, name+": complete", export(t, h, e, monday.Add(2*day)).Complete, c.wantComplete)
	}
}
