package usagehistory

import (
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/usage"
)

// billedFrom gives customers a period of twelve hours from their offset to monday.
func billedFrom(offsets map[string]time.Duration) BillingPeriod {
	return func(key string, _ usage.Rule, _ usage.Calendar) (from, to time.Time, err error) {
		from = monday.Add(offsets[key])
		return from, from.Add(12 * time.Hour), nil
	}
}

func TestABillCoversAllPeriodsAndNamesTheirGaps(t *testing.T) {
	h := withRequests(1)
	unsettled := slice(monday.Add(20*time.Hour), "user=2", search, 1)
	unsettled.Entries[0].HitsError = 7
	h.add(unsettled)
	r := reportOf(t, Cluster{Nodes: only(h)}, Export{BillingPeriod: billedFrom(map[string]time.Duration{"user=1": -time.Hour, "user=2": 18 * time.Hour})})
	expectEqual(t, "the range", describeRange(r.From, r.To), describeRange(monday.Add(-time.Hour), monday.Add(day)))
	expectEqual(t, "the gaps", gapTexts(r.Gaps), []string{" 18:00-00:00 " + reasonUnsettled})

	r = reportOf(t, Cluster{Nodes: only(h)}, Export{BillingPeriod: billedFrom(map[string]time.Duration{"user=1": time.Minute})})
	if !strings.Contains(r.Failed[""], "has expired") {
		t.Errorf("a period that begins in an expired minute gives %+v, want an error", r)
	}
}

func TestARemovedRowMattersOnlyIfTheBillReadsIt(t *testing.T) {
	h := withRequests(0)
	h.Calendars = func() CalendarFunc {
		return func(*usage.Entry, time.Time) usage.Calendar { return usage.NewCalendar(1, 0) }
	}
	h.add(sliceWithKeys(monday, maxNamedKeys+2))
	h.add(slice(monday.Add(20*time.Hour), "user=later", search, 1))
	e := Export{BillingPeriod: billedFrom(nil), LacksRow: func(string, usage.Rule) (lacks, hadRow bool) { return true, true }}
	expectEqual(t, "the gaps without columns", reportOf(t, Cluster{Nodes: only(h)}, e).Gaps, nil)
	e.ReadsAttributes = true
	if gaps := reportOf(t, Cluster{Nodes: only(h)}, e).Gaps; len(gaps) != 1 || !strings.HasSuffix(gaps[0].Reason, " and 2 more") {
		t.Errorf("with columns, the gaps are %+v, want one for the 12 customers that have a row in the bill", gaps)
	}
}
