package pace

import (
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// This file parses numbers, delays and times from response headers, in the many formats that APIs
// use. An unrecognized value is Unknown. Fractions are rounded up, so that a caller does not retry
// too early.

// maxReset caps the delays that are taken from headers.
const maxReset = 366 * 24 * time.Hour

// minTimestamp distinguishes timestamps from delays. A smaller reset is a delay in seconds. A
// larger one is a Unix time in seconds, and each further factor of 1000 selects milliseconds,
// microseconds and nanoseconds. Only a delay of 30 years or a clock before September 2001 would be
// misread.
const minTimestamp = 1_000_000_000

// dateLayouts are the accepted formats besides HTTP dates. A time without a zone is UTC.
var dateLayouts = [...]string{
	time.RFC3339,
	"2006-01-02T15:04Z07:00",
	"2006-01-02T15:04:05",
	"2006-01-02 15:04:05",
	"2006-01-02 15:04:05 UTC",
	"2006-01-02 15:04:05Z07:00",
	time.RFC1123Z,
	"Mon, 02 Jan 2006 15:04:05 UTC",
	"Mon Jan 02 2006 15:04:05 GMT-0700",
}

// readWaits returns the delays in a header's lines. A malformed value is Unknown.
func readWaits(lines []string, h http.Header, now time.Time) (waits []time.Duration) {
	for _, line := range lines {
		if at, ok := parseDate(line); ok { // a date may contain a comma
			waits = append(waits, until(at, h, now))
			continue
		}
		for _, part := range split(line, ',') {
			waits = append(waits, readWait(part, h, now))
		}
	}
	return waits
}

// retryAfterMs returns the delay in the header Retry-After-Ms, or 0.
func retryAfterMs(h http.Header) time.Duration {
	text := h.Get("Retry-After-Ms")
	ms, err := strconv.ParseFloat(text, 64)
	if err != nil || strings.Trim(text, "0123456789.") != "" {
		return 0
	}
	return time.Duration(min(ms*float64(time.Millisecond), float64(maxReset)))
}

func readWait(s string, h http.Header, now time.Time) time.Duration {
	if at, ok := parseDate(s); ok {
		return until(at, h, now)
	}
	s = unquote(s)
	n, billionths, ok := parseNumber(s)
	// Accept "30 seconds", but not the 22 of "22 Nov 2026 12:00:10 EST".
	if _, unit, _ := strings.Cut(s, " "); unit != "" && unit[0] != 's' {
		return Unknown
	}
	if !ok {
		d, err := time.ParseDuration(s) // 1m30s
		if err != nil || d < 0 {
			return Unknown
		}
		return min(d, maxReset)
	}
	if n < minTimestamp {
		return seconds(n, billionths)
	}
	if n == math.MaxInt64 {
		return maxReset
	}
	units := int64(1) // per second
	for n/units >= 1000*minTimestamp {
		units *= 1000
	}
	unit := int64(time.Second) / units
	at := time.Unix(n/units, n%units*unit+(billionths*unit+minTimestamp-1)/minTimestamp)
	return until(at, h, now)
}

// until returns the time from the response's Date header, or from now if it has none, to at. The
// result is never negative.
func until(at time.Time, h http.Header, now time.Time) time.Duration {
	if parseDate, err := http.ParseTime(h.Get("Date")); err == nil {
		now = parseDate
	}
	return min(max(at.Sub(now), 0), maxReset)
}

func seconds(n, billionths int64) time.Duration {
	if n >= int64(maxReset/time.Second) {
		return maxReset
	}
	return time.Duration(n)*time.Second + time.Duration(billionths)
}

func parseDate(s string) (time.Time, bool) {
	s = unquote(s)
	if at, err := http.ParseTime(s); err == nil {
		return at, true
	}
	s, _, _ = strings.Cut(s, " (") // JavaScript adds the zone's name
	for _, form := range dateLayouts {
		if at, err := time.Parse(form, s); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}

// parseNumber reads the number at the beginning of a value such as `100`, `"100"`, `100;w=60` or
// `1616320000.5`. It accepts no sign and no exponent. The fraction is returned in billionths,
// rounded up. A number that is too large becomes math.MaxInt64.
func parseNumber(s string) (whole, billionths int64, ok bool) {
	s = unquote(s)
	if end := strings.IndexAny(s, ",; \t"); end >= 0 {
		s = s[:end]
	}
	before, after, _ := strings.Cut(s, ".")
	if before+after == "" || strings.Trim(before+after, "0123456789") != "" {
		return 0, 0, false
	}
	if before != "" {
		var err error
		whole, err = strconv.ParseInt(before, 10, 64)
		if err != nil {
			return math.MaxInt64, 0, true
		}
	}
	for i := range 9 {
		billionths *= 10
		if i < len(after) {
			billionths += int64(after[i] - '0')
		}
	}
	if len(after) > 9 && strings.Trim(after[9:], "0") != "" {
		billionths++
	}
	return whole, billionths, true
}

// unquote trims spaces, and removes the quotes if the whole value is quoted.
func unquote(s string) string {
	s = strings.TrimSpace(s)
	if len(s) < 2 || s[0] != '"' || s[len(s)-1] != '"' {
		return s
	}
	s = s[1 : len(s)-1]
	if strings.IndexByte(s, '\\') < 0 {
		return strings.TrimSpace(s)
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+1 < len(s) {
			i++
		}
		b.WriteByte(s[i])
	}
	return b.String()
}

// split splits a value at each separator outside quotes, and trims the parts. It returns at least
// one part.
func split(s string, sep byte) []string {
	var parts []string
	from, quoted := 0, false
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == '\\' && quoted:
			i++
		case s[i] == '"':
			quoted = !quoted
		case s[i] == sep && !quoted:
			parts = append(parts, strings.TrimSpace(s[from:i]))
			from = i + 1
		}
	}
	return append(parts, strings.TrimSpace(s[from:]))
}
