package node

import "time"

// A Timer measures how long a polled condition has been true. The zero value is ready to use.
type lasting struct{ since time.Duration } // the first poll that found it true; 0: it is false

// Observe records the condition's current value, and returns how long it has been true.
func (l *lasting) look(now time.Duration, so bool) time.Duration {
	switch {
	case !so:
		l.since = 0
		return 0
	case l.since == 0:
		l.since = now
	}
	return now - l.since
}
