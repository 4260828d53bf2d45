package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// What a clock tells is what has passed, whatever became of the wall clock; and it knows how far
// that has gone from it.
func TestAClockThatTheWallClockHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewClock()
		began := c.Now()
		time.Sleep(time.Hour)
		if now, at := c.Now(), c.At(time.Now()); now != at {
			t.Errorf("now is %d, and %d by a moment that was read", now, at)
		}
		if passed := time.Duration(c.Now()-began) * time.Microsecond; passed != time.Hour || c.Off() != 0 {
			t.Errorf("%v passed in an hour, %v off", passed, c.Off())
		}
		c.base -= 60_000_000 // as if it had been made when the wall clock was a minute behind
		if off := c.Off(); off != time.Minute {
			t.Errorf("%v off, want a minute", off)
		}
		c.base += 120_000_000
		if off := c.Off(); off != -time.Minute {
			t.Errorf("%v off, want a minute the other way", off)
		}
	})
}

// People are told moments by the wall clock, wherever it was put. That moves nothing which a node
// decides by.
func TestPeopleAreToldMomentsByTheWallClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wall := time.Date(2027, 3, 14, 9, 0, 0, 0, time.UTC)
		c := NewClockBy(func() time.Time { return wall })
		began := c.Now()
		told := c.Wall()
		put := time.Duration(0)
		for _, by := range []time.Duration{0, time.Hour, -2 * time.Hour, 1500 * time.Millisecond} {
			wall, put = wall.Add(by), put+by
			if now := bucket.Instant(wall.UnixMicro()); told.Now() != now || told.At(wall) != now || told.Off() != 0 {
				t.Errorf("put by %v, people are told %d, not %d", put, told.Now(), now)
			}
			if c.Now() != began || c.Off() != put {
				t.Errorf("put by %v, the node's clock has gone by %v, and says %v", put, c.Now().Sub(began), c.Off())
			}
		}
	})
}
