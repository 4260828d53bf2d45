package table

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// Around midnight two nodes whose clocks differ bring different calendars. The holder counts in one
// window all the same.
func TestCalendarsOfClocksThatDiffer(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range randomRuns(3000) {
		w := request(mustParse(t, "9/"+[]string{"day", "week", "month"}[r.IntN(3)]+" fixed_window time_zone="+zonesOfTests[r.IntN(len(zonesOfTests))]), "k")
		_, midnight := w.Limit.Aligned(time.UnixMicro(int64(noon) + r.Int64N(int64(400*24*hour))))
		now := bucket.Instant(midnight.UnixMicro()) + bucket.Instant(r.Int64N(int64(2*minute))) - minute
		ahead, behind := w, w
		ahead.Calendar, behind.Calendar = w.Limit.CalendarAt(now+2*minute), w.Limit.CalendarAt(now-2*minute)
		_, a := ahead.Bounds(now)
		_, b := behind.Bounds(now)
		if a != b || a <= now {
			t.Fatalf("%s at %v: the window ends at %v or at %v", w.Limit, time.UnixMicro(int64(now)).UTC(), time.UnixMicro(int64(a)).UTC(), time.UnixMicro(int64(b)).UTC())
		}
	}
}

// A day of 25 hours is told to callers in full. Its count moves with the partition, and the entry is
// not kept for another day after it.
func TestLongDay(t *testing.T) {
	w := request(mustParse(t, "2/day fixed_window time_zone=Europe/Berlin"), "k")
	begins := bucket.Instant(time.Date(2026, 10, 24, 22, 0, 0, 0, time.UTC).UnixMicro())
	w.Calendar = w.Limit.CalendarAt(begins)
	p := openPartition(100)
	allowed(t, p, begins, 2, w)
	q := openPartition(100)
	q.Replace(prepare(t, q, begins+second, p.ExportAll(begins+second, true)))
	if out := take(t, q, begins+second, 1, w); out.Allowed || out.Retry != 25*time.Hour-time.Second || out.Reset != out.Retry {
		t.Errorf("denied for %v, and should be for 25 hours but a second", out.Retry)
	}
	if out := take(t, q, begins+25*hour-1, 1, w); out.Allowed {
		t.Error("the day has ended too early")
	}
	q.expire(begins + 26*hour)
	if q.Len() != 0 {
		t.Error("the line is kept after the day")
	}
	allowed(t, q, begins+25*hour, 2, w)
}

// With another zone, the window that runs ends as it began. What was spent counts until then.
func TestChangedTimeZone(t *testing.T) {
	old, changed := request(mustParse(t, "2/day fixed_window"), "k"), request(mustParse(t, "2/day fixed_window time_zone=Asia/Shanghai"), "k")
	changed.Calendar = changed.Limit.CalendarAt(noon)
	p := openPartition(100)
	allowed(t, p, noon, 2, old)
	if out := take(t, p, noon+5*hour, 1, changed); out.Allowed || out.Retry != 7*time.Hour {
		t.Errorf("after the change: %+v", out)
	}
	allowed(t, p, noon+12*hour, 2, changed)
	if out := take(t, p, noon+12*hour, 1, changed); out.Allowed || out.Retry != 16*time.Hour {
		t.Errorf("the next window does not end at midnight in Shanghai: %+v", out)
	}
}

// Windows are numbered one after the other, whatever the clocks on the wall do.
func TestAlignedNumbers(t *testing.T) {
	for _, zone := range zonesOfTests {
		for _, window := range []string{"day", "week", "month"} {
			l := mustParse(t, "9/"+window+" fixed_window time_zone="+zone)
			at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
			before, end := l.Aligned(at)
			for range 400 {
				number, next := l.Aligned(end)
				if number != before+1 || !next.After(end) {
					t.Fatalf("%s: window %d ends at %v, and %d at %v", l, before, end, number, next)
				}
				before, end = number, next
			}
		}
	}
}
