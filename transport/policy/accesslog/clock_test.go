package accesslog

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	haproxyLine = `203.0.113.9:33317 [%s] web app/n1 10/0/30/69/109 200 2750 - - ---- 1/1/1/1/0 0/0 "GET / HTTP/1.1"` + "\n"
	haproxyTime = "02/Jan/2006:15:04:05.000"
	jsonLine    = `{"time":"%s","method":"GET","path":"/"}` + "\n"
)

// mergedTimes merges logs with lines at times of one day, such as "02:59 02:00". It returns the resulting times.
func mergedTimes(t *testing.T, day, line, layout string, logs ...string) (string, *Merged) {
	t.Helper()
	var inputs []Log
	for _, times := range logs {
		var text strings.Builder
		for minute := range strings.FieldsSeq(times) {
			at, err := time.Parse("2006-01-02 15:04", day+" "+minute)
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&text, line, at.Format(layout))
		}
		inputs = append(inputs, Log{Open: func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(text.String())), nil }})
	}
	m, err := Merge(Form{}, inputs)
	var got []string
	for err == nil {
		var e *Entry
		if e, err = m.Next(); err == nil {
			got = append(got, e.Time.UTC().Format("15:04"))
		}
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return strings.Join(got, " "), m
}

// In Berlin, the hour from 02:00 came twice on 25 October 2026.
func TestTheSecondPassThroughAnHourFollowsTheFirst(t *testing.T) {
	const night = "01:59 02:00 02:59 02:01 02:25 02:50 03:10"
	const twoNights = "01:59 01:59 02:00 02:00 02:59 02:59 03:01 03:01 03:25 03:25 03:50 03:50 04:10 04:10"
	for name, c := range map[string]struct {
		logs  []string
		want  string
		steps int
	}{
		"one log":                      {[]string{night}, "01:59 02:00 02:59 03:01 03:25 03:50 04:10", 0},
		"slow requests":                {[]string{"02:59 02:01 02:58 02:02 02:30 02:59 03:00 02:57"}, "02:58 02:59 03:01 03:02 03:30 03:57 03:59 04:00", 0},
		"a request of the hour before": {[]string{"02:59 02:01 01:50 02:02"}, "01:50 02:59 03:01 03:02", 1},
		"a rotated log":                {[]string{"03:20", "02:59 02:01 03:10"}, "02:59 03:01 04:10 04:20", 0},
		"two servers":                  {[]string{night, night}, twoNights, 0},
		"two servers in one file":      {[]string{night + " " + night}, twoNights, 1},
		"two servers in UTC":           {[]string{"02:00 02:59 03:10 02:01 02:58"}, "02:00 02:01 02:58 02:59 03:10", 1},
		"a reversed log":               {[]string{"03:00 02:40 02:20 02:15"}, "02:15 02:20 02:40 03:00", 2},
	} {
		got, m := mergedTimes(t, "2026-10-25", haproxyLine, haproxyTime, c.logs...)
		if steps, _ := m.SetBack(); got != c.want || steps != c.steps {
			t.Errorf("%s: got %s and %d steps back, want %s and %d", name, got, steps, c.want, c.steps)
		}
	}
}

func TestASmallStepBackIsReportedUnlikeSlowRequests(t *testing.T) {
	for name, c := range map[string]struct {
		log  string
		want time.Duration
	}{
		"a clock that is set back": {"12:10 " + strings.Repeat("12:07 ", 50) + "12:08 12:11", 3 * time.Minute},
		"slow requests":            {strings.Repeat("12:10 12:07 ", 50), 0},
		"slower and slow ones":     {"12:10 " + strings.Repeat("12:07 12:09 ", 50), 0},
	} {
		_, m := mergedTimes(t, "2026-06-01", jsonLine, time.RFC3339, c.log)
		if _, got := m.SetBack(); got != c.want {
			t.Errorf("%s: the time goes back by %v, want %v", name, got, c.want)
		}
	}
}

func TestOnlyLocalTimeRepeatsAnHour(t *testing.T) {
	const w3cLine = "#Fields: date time cs-method cs-uri-stem\n%s GET /\n"
	for name, c := range map[string]struct {
		day, line, layout string
		isRepeated        bool
	}{
		"HAProxy in New York": {"2026-11-01", haproxyLine, haproxyTime, true},
		"JSON in London":      {"2026-10-25", jsonLine, time.DateTime, true},
		"another Sunday":      {"2026-10-18", haproxyLine, haproxyTime, false},
		"the start of summer": {"2026-03-29", haproxyLine, haproxyTime, false},
		"JSON with a zone":    {"2026-11-01", jsonLine, time.RFC3339, false},
		"W3C":                 {"2026-11-01", w3cLine, time.DateTime, false},
	} {
		want, wantHours := "01:00 01:59", 0
		if c.isRepeated {
			want, wantHours = "01:59 02:00", 1
		}
		if got, m := mergedTimes(t, c.day, c.line, c.layout, "01:59 01:00"); got != want || len(m.RepeatedHours()) != wantHours {
			t.Errorf("%s: got %s and the repeated hours %v, want %s and %d", name, got, m.RepeatedHours(), want, wantHours)
		}
	}
}

func TestEachDaylightZoneRepeatsAnHour(t *testing.T) {
	var hours []time.Time
	for at := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC); at.Year() == 2025; at = at.Add(time.Hour) {
		hours = append(hours, at)
	}
	for _, zone := range daylightZones {
		repeated := slices.DeleteFunc(slices.Clone(hours), func(hour time.Time) bool { return !repeatsHour(zone, hour) })
		if len(repeated) != 1 {
			t.Errorf("in 2025, %s repeats the hours %v, want one", zone, repeated)
		}
	}
}
