package bucket

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Walks through every day of a leap year and the year after it, and expects a renewal exactly on the
// billing day, or on the last day of a shorter month.
func TestRenewalDays(t *testing.T) {
	for _, zone := range []string{"", " time_zone=America/Los_Angeles", " time_zone=Pacific/Kiritimati"} {
		for day := 1; day <= MaxRenewalDay; day++ {
			text := fmt.Sprintf("5/month fixed_window%s renews_on=%d", zone, day)
			l, err := Parse(text)
			if err != nil || l.String() != text || !l.Valid() {
				t.Fatalf("Parse(%q) = %v, %v; want a valid limit with the same text", text, l, err)
			}
			for i := range 731 {
				midnight := time.Date(2028, 1, 1+i, 0, 0, 0, 0, l.TimeZone.Location())
				isLastDay := midnight.AddDate(0, 0, 1).Day() == 1
				renews := midnight.Day() == day || (isLastDay && midnight.Day() < day)
				before, end := l.Aligned(midnight.Add(-time.Microsecond))
				after, _ := l.Aligned(midnight)
				if end.Equal(midnight) != renews || (after == before+1) != renews {
					t.Fatalf("%s: window %d ends at %v, and %v is in window %d; want a renewal then: %t", text, before, end, midnight, after, renews)
				}
				if c := l.CalendarAt(Instant(midnight.UnixMicro())); !c.Fits(&l) {
					t.Fatalf("%s: a holder would refuse the calendar at %v", text, midnight)
				}
			}
		}
	}
}

func TestRenewalDayErrors(t *testing.T) {
	for text, want := range map[string]string{
		"5/month fixed_window renews_on=0":   "from 1 to 31",
		"5/month fixed_window renews_on=32":  "from 1 to 31",
		"5/month fixed_window renews_on=day": "renews_on: ATTRIBUTE",
		"5/day fixed_window renews_on=3":     "only to a fixed_window of a month",
		"5/30d renews_on=3":                  "only to a fixed_window of a month",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%q) returned %v, want an error with %q", text, err, want)
		}
	}
}
