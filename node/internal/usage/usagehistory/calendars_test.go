package usagehistory

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/usage"
)

// The customers are enough for a block with shards.
func TestUsageKeepsTheCalendarOfItsBooking(t *testing.T) {
	tokyo, _ := bucket.ParseTimeZone("Asia/Tokyo")
	own, followed := usage.NewCalendar(15, tokyo), usage.NewCalendar(31, 0)
	h := newHistory("", DayKeys)
	h.Customers = func() Customers { return fakeCustomers{calendar: followed} }
	const customers = unshardedEntries + 1
	for i := range customers {
		key := fmt.Append(nil, "user=", i)
		h.Recorder.Add(&usage.Decision{Key: key, Rule: search, Calendar: own, Allowed: true, Hits: 3})
		h.Recorder.Add(&usage.Decision{Key: key, Rule: search, Allowed: true, Hits: 4})
	}
	h.Rotate(monday.Add(usage.SliceTime))
	now := monday.Add(2 * day)
	h.Rotate(now)
	h.Maintain(now)
	h.Customers = nil

	lengths := map[usage.Calendar]time.Duration{0: time.Hour, own: day, followed: 2 * day}
	r := export(t, h, Export{BillingPeriod: func(_ string, _ usage.Rule, recorded usage.Calendar) (from, to time.Time, err error) {
		return monday, monday.Add(lengths[recorded]), nil
	}}, now)
	got := map[time.Duration]int64{}
	for _, p := range r.Periods {
		for _, e := range p.Entries {
			got[p.To.Sub(p.From)] += e.Hits
		}
	}
	if want := (map[time.Duration]int64{day: 3 * customers, 2 * day: 4 * customers}); !maps.Equal(got, want) {
		t.Errorf("the hits by the length of their period are %v, want %v", got, want)
	}
	plain := runQuery(t, now, Query{From: monday, To: now, Key: "user=7"}, h)
	if rows := plain.Periods[0].Entries; len(rows) != 1 || rows[0].Hits != 7 {
		t.Errorf("a report of a time range has %+v, want one row with 7 hits", rows)
	}
}

func TestEarlierUsageTakesTheOlderCalendar(t *testing.T) {
	old, changed := usage.NewCalendar(15, 0), usage.NewCalendar(1, 0)
	closed, today := window{10, 20}, window{15, 25}
	windows := map[account]window{
		{"user=ann", search, 0}: today, {"user=ann", search, old}: closed, {"user=ann", search, changed}: today, {"user=idle", search, 0}: today,
	}
	inheritCalendars(windows)
	if ann, idle := windows[account{"user=ann", search, 0}], windows[account{"user=idle", search, 0}]; ann != closed || idle != today {
		t.Errorf("usage without a calendar has the periods %v and %v, want %v, and %v for a customer with no other", ann, idle, closed, today)
	}
}

func TestTablesAreReadOutsideTheLock(t *testing.T) {
	h, lookups := withRequests(0), 0
	h.Customers = func() Customers {
		if h.mu.TryLock() {
			lookups++
			h.mu.Unlock()
		}
		return fakeCustomers{}
	}
	h.Recorder.Add(new(used("ann", 1)))
	now := monday.Add(usage.SliceTime)
	h.blocksFor(&NodeQuery{Unit: Hour, To: now.Unix()}, func(RunID) bool { return true }, now)
	h.Rotate(now)
	expectEqual(t, "the lookups of a query and a rotation that find the lock free", lookups, 2)
}
