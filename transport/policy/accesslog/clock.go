package accesslog

import "time"

// A clock makes the timestamps of one log monotonic.
//
//   - Servers write a line when a request ends, so lines are slightly out of order. A line that is
//     earlier than its predecessor gets the predecessor's time.
//   - If stepLines consecutive lines are more than maxLate early, the server's clock was set back,
//     or an older log follows in the same stream. Time then continues from the last line, at the
//     pace of the log.
//   - Once the log has caught up, its timestamps are used unchanged again.
type clock struct {
	last    time.Time
	shift   time.Duration // added to timestamps since the last step
	behind  int           // consecutive lines that were more than maxLate early
	steps   int
	stepped time.Duration // the sum of all steps
}

const (
	maxLate   = time.Minute
	stepLines = 20
)

func (c *clock) at(logged time.Time) time.Time {
	if !logged.Before(c.last) {
		c.last = logged
		c.shift = 0
		c.behind = 0
		return logged
	}
	back := c.last.Sub(logged.Add(c.shift))
	switch {
	case back <= 0:
		c.last = logged.Add(c.shift)
		c.behind = 0
	case back <= maxLate:
		c.behind = 0
	default:
		c.behind++
		if c.behind == stepLines {
			c.shift += back
			c.behind = 0
			c.steps++
			c.stepped += back
		}
	}
	return c.last
}
