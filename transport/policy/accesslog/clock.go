package accesslog

import "time"

// A clock turns the times of one log into times that never go back.
//
//   - Servers write a line when a request has ended, so lines are not quite in order. A line that
//     is earlier than the one before counts at the time of that one.
//   - If stepLines lines in a row are earlier by more than maxLate, the server's clock was set
//     back, or an older log follows in the same stream. Then time goes on from the last line, at
//     the pace of the log.
//   - As soon as the log has caught up with the time, it counts as written again.
type clock struct {
	last    time.Time
	shift   time.Duration // is added to the log's times since the last step
	behind  int           // how many lines in a row were earlier by more than maxLate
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
