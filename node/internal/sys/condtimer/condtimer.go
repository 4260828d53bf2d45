// Package condtimer measures how long a polled condition has been true.
package condtimer

import "time"

// A Timer measures how long a polled condition has been true. The zero value is ready to use.
type Timer struct{ since time.Duration } // the first poll that found it true; 0: it is false

// Observe records the condition's current value, and returns how long it has been true.
func (t *Timer) Observe(now time.Duration, condition bool) time.Duration {
	switch {
	case !condition:
		t.since = 0
		return 0
	case t.since == 0:
		t.since = now
	}
	return now - t.since
}
