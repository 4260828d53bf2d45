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
