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
		for _, e := range []Export{bill, {Query: Query{From: at(c.from), To: at(c.to)}}} {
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

// The customers of the first billing day may not have returned since the history was lost.
func TestABillIsNotCompleteIfOnePossiblePeriodIsUnknown(t *testing.T) {
	first, fifteenth := usage.NewCalendar(1, 0), usage.NewCalendar(15, 0)
	e := Export{Calendars: []usage.Calendar{first, fifteenth}}
	e.BillingPeriod = func(_ string, _ usage.Rule, c usage.Calendar) (from, to time.Time, err error) {
		if c == first {
			return monday.AddDate(0, 0, -31), monday.AddDate(0, 0, -1), nil
		}
		return monday.AddDate(0, 0, -16), monday.AddDate(0, 0, 14), nil
	}
	wantGap(t, export(t, opened(t, t.TempDir()), e, monday.AddDate(0, 0, 20)), reasonNoHistory)
}
