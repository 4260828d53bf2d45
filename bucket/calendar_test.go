package bucket

import (
	"strings"
	"testing"
	"time"
)

func limitOf(t testing.TB, text string) Limit {
	t.Helper()
	l, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// Windows start and end by the zone's wall clock.
func TestCalendar(t *testing.T) {
	for _, c := range []struct{ limit, now, begins, ends string }{
		{"9/day fixed_window time_zone=Asia/Shanghai", "2026-12-22T15:59:59Z", "2026-12-21T16:00:00Z", "2026-12-22T16:00:00Z"},
		{"9/day fixed_window time_zone=Asia/Shanghai", "2026-12-22T16:00:00Z", "2026-12-22T16:00:00Z", "2026-12-23T16:00:00Z"},
		{"9/day fixed_window time_zone=Asia/Kathmandu", "2026-12-22T16:00:00Z", "2026-12-21T18:15:00Z", "2026-12-22T18:15:00Z"},
		{"9/day fixed_window time_zone=UTC", "2026-12-22T16:00:00Z", "2026-12-22T00:00:00Z", "2026-12-23T00:00:00Z"},
		// A day of 23 hours, and one of 25.
		{"9/day fixed_window time_zone=Europe/Berlin", "2026-03-29T12:00:00Z", "2026-03-28T23:00:00Z", "2026-03-29T22:00:00Z"},
		{"9/day fixed_window time_zone=Europe/Berlin", "2026-10-25T00:30:00Z", "2026-10-24T22:00:00Z", "2026-10-25T23:00:00Z"},
		// Clocks go from 24:00 to 1:00, and from 24:00 back to 23:00.
		{"9/day fixed_window time_zone=Africa/Cairo", "2026-04-24T12:00:00Z", "2026-04-23T22:00:00Z", "2026-04-24T21:00:00Z"},
		{"9/day fixed_window time_zone=Africa/Cairo", "2026-10-29T21:30:00Z", "2026-10-28T21:00:00Z", "2026-10-29T22:00:00Z"},
		// It is midnight twice, and the first one counts.
		{"9/day fixed_window time_zone=America/Havana", "2025-11-02T05:30:00Z", "2025-11-02T04:00:00Z", "2025-11-03T05:00:00Z"},
		{"9/day fixed_window time_zone=America/Toronto", "2010-11-07T04:30:00Z", "2010-11-07T04:00:00Z", "2010-11-08T05:00:00Z"},
		// Samoa had no 30 December 2011.
		{"9/day fixed_window time_zone=Pacific/Apia", "2011-12-30T09:59:00Z", "2011-12-29T10:00:00Z", "2011-12-30T10:00:00Z"},
		{"9/day fixed_window time_zone=Pacific/Apia", "2011-12-30T10:00:00Z", "2011-12-30T10:00:00Z", "2011-12-31T10:00:00Z"},
		{"9/week fixed_window time_zone=Europe/Berlin", "2026-03-29T21:59:59Z", "2026-03-22T23:00:00Z", "2026-03-29T22:00:00Z"},
		{"9/month fixed_window time_zone=Europe/Berlin", "2026-10-31T22:59:59Z", "2026-09-30T22:00:00Z", "2026-10-31T23:00:00Z"},
		{"9/month fixed_window time_zone=America/New_York", "2026-03-01T04:59:59Z", "2026-02-01T05:00:00Z", "2026-03-01T05:00:00Z"},
	} {
		l := limitOf(t, c.limit)
		now, err := time.Parse(time.RFC3339, c.now)
		if err != nil {
			t.Fatal(err)
		}
		cal := l.CalendarAt(Instant(now.UnixMicro()))
		start, end := cal.Bounds(Instant(now.UnixMicro()))
		text := func(i Instant) string { return time.UnixMicro(int64(i)).UTC().Format(time.RFC3339) }
		if text(start) != c.begins || text(end) != c.ends || !cal.Fits(&l) {
			t.Errorf("%s at %s: Bounds() = %s to %s, want %s to %s and a calendar that fits", c.limit, c.now, text(start), text(end), c.begins, c.ends)
		}
		if _, aligned := l.Aligned(now); aligned.UTC().Format(time.RFC3339) != c.ends {
			t.Errorf("%s at %s: Aligned() ends at %v, want the end of the calendar's window", c.limit, c.now, aligned)
		}
	}
}

func TestUnknownTimeZones(t *testing.T) {
	for text, near := range map[string]string{"Asia/Shangai": "Asia/Shanghai", "shanghai": "Asia/Shanghai", "asia/shanghai": "Asia/Shanghai", "new york": "America/New_York",
		"Europe/Berln": "Europe/Berlin", "GMT+8": "", "CST": "", "+08:00": "", "Local": "", "": "", "../etc/passwd": "", "Beijing": ""} {
		_, err := ParseTimeZone(text)
		if err == nil || (near != "" && !strings.Contains(err.Error(), "did you mean "+near+"?")) || (near == "" && !strings.Contains(err.Error(), "use an IANA time zone name")) {
			t.Errorf("ParseTimeZone(%q) = %v, want an error that suggests %q, or the general hint", text, err, near)
		}
	}
}
