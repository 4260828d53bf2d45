package bucket

import (
	"strconv"
	"time"

	"github.com/stint-limiter/stint/bucket/internal/zones"
)

// A TimeZone is an IANA time zone, such as Asia/Shanghai. The zero value means none. Its numeric
// value is meaningful only within one program.
type TimeZone uint16

// ParseTimeZone parses an IANA time zone name. For an unknown name, the error suggests a
// correction.
func ParseTimeZone(name string) (TimeZone, error) {
	if i, found := zones.Find(name); found {
		return TimeZone(i + 1), nil
	}
	hint := "use an IANA time zone name, such as Asia/Shanghai"
	if near := zones.Near(name); near != "" {
		hint = "did you mean " + near + "?"
	}
	return 0, &ParseError{Text: name, Len: max(len(name), 1), Msg: "unknown time zone " + strconv.Quote(name), Hint: hint}
}

// TimeZoneVersion returns the release of the tz database in use, such as "2026f". It is the newer
// of the built-in one and the host's, which is in $ZONEINFO or /usr/share/zoneinfo.
func TimeZoneVersion() string { return zones.Version() }

// String returns the zone's name.
func (z TimeZone) String() string {
	if z == 0 {
		return ""
	}
	return zones.Name(int(z - 1))
}

// Location returns the zone's rules, which are loaded once. The zero TimeZone returns UTC.
func (z TimeZone) Location() *time.Location {
	if z == 0 {
		return time.UTC
	}
	return zones.Get(int(z - 1)).Location
}

const timeZoneWord = "time_zone="

// timeZone parses `time_zone=NAME`. The window and the algorithm of l are already set.
func (p *parser) timeZone(l *Limit, w word) TimeZone {
	z, err := ParseTimeZone(w.s[len(timeZoneWord):])
	if bad, ok := err.(*ParseError); ok {
		p.fail(w.at+len(timeZoneWord), bad.Len, bad.Msg, bad.Hint)
	} else if p.err == nil && !l.hasCalendarWindow() {
		p.fail(w.at, len(w.s), "time_zone applies only to a fixed_window of a day, a week or a month", "such as 1000/day fixed_window "+w.s)
	}
	return z
}
