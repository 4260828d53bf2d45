package node

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

func TestTransitOfAReturn(t *testing.T) {
	const start = bucket.Instant(1e15)
	for _, skew := range []time.Duration{0, time.Hour, -time.Hour} {
		var c peerClock
		sentAt := func(d time.Duration) bucket.Instant { return start.Add(d + skew) }
		c.observe(7, sentAt(0), start.Add(time.Millisecond))
		c.observe(7, sentAt(time.Second), start.Add(4*time.Second)) // a slow message says nothing about the clock
		now := start.Add(10 * time.Second)
		for _, x := range []struct {
			name    string
			startID uint64
			sentAt  bucket.Instant
			want    time.Duration
		}{
			{"late", 7, sentAt(8 * time.Second), 1997 * time.Millisecond},
			{"on time", 7, sentAt(10 * time.Second), 0},
			{"from a clock that stood still", 7, sentAt(-10 * time.Minute), maxTransit},
			{"of another run", 8, sentAt(8 * time.Second), 0},
		} {
			if got := c.transit(x.startID, x.sentAt, now).Round(time.Millisecond); got != x.want {
				t.Errorf("skew %v, %s: transit() = %v, want %v", skew, x.name, got, x.want)
			}
		}
	}
}
