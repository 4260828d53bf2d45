package accesslog

import (
	"maps"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A log in local time has one hour twice when daylight saving time ends. Sorted by their timestamps, both passes
// through that hour would overlap, at twice the rate. So the second pass sorts after the first, and all later times
// move ahead by an hour.
//
// Joined logs go backward too, and must overlap. Only an hour that some time zone has repeated is therefore taken to
// have two passes, and only if its timestamps have no zone.

// maxLate is how much earlier than the previous line a line can be merely because its request was slow.
const maxLate = 5 * time.Minute

// A smaller step back shows in stepLines lines in a row, each over minStep earlier than a line before them.
const (
	minStep   = time.Minute
	stepLines = 20
)

// A position orders the lines of all logs. It counts microseconds, with room for two passes in each hour.
type position int64

const passLength = position(time.Hour / time.Microsecond)

// firstPassAt returns the position of a time in the first pass through its hour.
func firstPassAt(t time.Time) position {
	micros := position(t.UnixMicro())
	return micros + micros/passLength*passLength
}

func (p position) isInSecondPass() bool { return p/passLength%2 == 1 }

// A clock finds the positions of one log's lines, which it gets in the order of the log.
type clock struct {
	// hour is the last that was looked up, and isRepeated the result.
	hour       time.Time
	isRepeated bool
	// latest has the highest position in each repeated hour, by its end, until the log has left that hour behind.
	// There can be several, because the zones of Europe repeat adjacent hours.
	latest map[time.Time]position

	// newest is the highest time since the last step back, and behind counts the lines toward stepLines.
	newest time.Time
	behind int
	// steps counts the steps back that no repeated hour explains, and stepped adds them up.
	steps   int
	stepped time.Duration
}

func newClock() clock { return clock{latest: map[time.Time]position{}} }

func (c *clock) positionOf(e *Entry) position {
	at := firstPassAt(e.Time)
	// Another server's log may follow in the same file, and starts with the first pass.
	maps.DeleteFunc(c.latest, func(end time.Time, _ position) bool { return e.Time.Sub(end) > maxLate })
	if e.mayBeLocal && c.isInRepeatedHour(e.Time) {
		at = c.choosePass(at, e.Time)
	}
	c.countStep(at, e.Time)
	return at
}

func (c *clock) countStep(at position, logged time.Time) {
	switch back := c.newest.Sub(logged); {
	case back <= 0, at.isInSecondPass():
		c.newest, c.behind = logged, 0
	case back <= minStep:
		c.behind = 0
	case back <= maxLate && c.behind+1 < stepLines:
		c.behind++
	default:
		c.steps++
		c.stepped += back
		c.newest, c.behind = logged, 0
	}
}

// choosePass takes the pass that is nearer to the latest line. After 02:59:58 in the first pass, 02:00:01 is in the
// second. If 02:59:50 follows, that is a slow request of the first.
func (c *clock) choosePass(at position, logged time.Time) position {
	end := logged.Truncate(time.Hour).Add(time.Hour)
	if c.latest[end]-at > passLength/2 {
		at += passLength
	}
	c.latest[end] = max(c.latest[end], at)
	return at
}

func (c *clock) isInRepeatedHour(local time.Time) bool {
	if hour := local.Truncate(time.Hour); !hour.Equal(c.hour) {
		c.hour = hour
		c.isRepeated = slices.ContainsFunc(daylightZones, func(name string) bool { return repeatsHour(name, hour) })
	}
	return c.isRepeated
}

// daylightZones has a zone for each local hour that is repeated somewhere. Most zones share theirs with one of these.
var daylightZones = []string{
	"Africa/Cairo", "Africa/Casablanca", "America/Havana", "America/New_York", "America/Santiago", "Asia/Beirut", "Asia/Gaza",
	"Asia/Jerusalem", "Atlantic/Azores", "Australia/Sydney", "Europe/Athens", "Europe/Berlin", "Europe/London", "Pacific/Easter",
}

// repeatsHour reports whether the clocks of a zone have shown an hour twice.
func repeatsHour(zoneName string, local time.Time) bool {
	zone, _ := bucket.ParseTimeZone(zoneName) // an unknown one is UTC, which repeats none
	year, month, day := local.Date()
	t := time.Date(year, month, day, local.Hour(), 0, 0, 0, zone.Location())
	return t.Add(time.Hour).Hour() == t.Hour() || t.Add(-time.Hour).Hour() == t.Hour()
}
