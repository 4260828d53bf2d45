// Package watchdog detects stalls of a node, so that it decides nothing from stale state.
package watchdog

import (
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// A Watchdog detects stalls of the loop. The loop publishes each tick here, after it has applied
// all effects.
//
// A node may stall because of SIGSTOP, a suspended host, or CPU starvation. Meanwhile others may
// claim its partitions. So a check first reads the last tick, and the node decides nothing if that
// is too old. The loop detects the same stall, and queries the other members (see
// node/internal/cluster/hold/README.md).
//
// The monotonic clock stops while the host is suspended, and the wall clock is set forward
// afterwards. So a wall clock that jumps forward by more than maxAge counts as a stall. If an
// operator set the clock, the node queries the others needlessly, which costs one round. If the
// wall clock stops too, only the other members can tell.
type Watchdog struct {
	clock  *transport.Clock
	maxAge time.Duration  // a tick that is older is not fresh
	start  time.Time      // when the node started
	Read   func() Reading // reads both clocks

	// Only the loop touches these.
	wallAhead time.Duration // wall clock minus monotonic clock at the last call of Now
	suspended time.Duration // the sum of the wall clock's forward jumps

	// The last tick. Checks read tick first; the loop stores it last.
	tick     atomic.Int64 // its instant; 0: there is no valid tick
	tickWall atomic.Int64 // its Reading.Wall
	tickMono atomic.Int64 // its Reading.Mono
}

// A Reading has the values of the monotonic clock and the wall clock, both since the node started.
type Reading struct{ Mono, Wall time.Duration }

// New returns a Watchdog without a tick. If read is nil, it reads the host's clocks.
func New(clock *transport.Clock, maxAge time.Duration, read func() Reading) *Watchdog {
	start := time.Now()
	if read == nil {
		read = func() Reading {
			t := time.Now()
			return Reading{t.Sub(start), time.Duration(t.UnixNano() - start.UnixNano())}
		}
	}
	return &Watchdog{clock: clock, maxAge: maxAge, start: start, Read: read}
}

// Now returns the loop's time since the start, including suspensions. Only the loop calls it.
func (w *Watchdog) Now() time.Duration {
	m := w.Read()
	ahead := m.Wall - m.Mono
	if leap := ahead - w.wallAhead; leap > w.maxAge {
		w.suspended += leap
	}
	w.wallAhead = ahead
	return m.Mono + w.suspended
}

// InstantOf converts the loop's time to an instant. After a suspension the result is too late by
// the length of the suspension, which is the safe direction.
func (w *Watchdog) InstantOf(at time.Duration) bucket.Instant {
	return w.clock.Now().Add(at - w.Now())
}

// PublishTick publishes the tick that began at m.
func (w *Watchdog) PublishTick(m Reading) {
	w.tickWall.Store(int64(m.Wall))
	w.tickMono.Store(int64(m.Mono))
	w.tick.Store(int64(w.instantAt(m)))
}

// Stop invalidates the last tick. From here on the node decides nothing.
func (w *Watchdog) Stop() { w.tick.Store(0) }

func (w *Watchdog) instantAt(m Reading) bucket.Instant { return w.clock.At(w.start.Add(m.Mono)) }

// Instant returns the current instant, for a request or a batch. If the host was suspended since
// the last tick, it invalidates that tick, so no check is decided until the next one.
func (w *Watchdog) Instant() bucket.Instant {
	m := w.Read()
	if last := w.tick.Load(); last != 0 && int64(m.Wall)-w.tickWall.Load() > int64(w.maxAge) {
		w.tick.CompareAndSwap(last, 0)
	}
	return w.instantAt(m)
}

// SinceTick returns the age of the last tick, or 0 before the first one. It does not count the time
// of suspensions.
func (w *Watchdog) SinceTick() time.Duration {
	if ticked := time.Duration(w.tickMono.Load()); ticked != 0 {
		return w.Read().Mono - ticked
	}
	return 0
}

// IsFresh reports whether the node may decide at now, which must come from Instant.
func (w *Watchdog) IsFresh(now bucket.Instant) bool {
	return int64(now)-w.tick.Load() <= int64(w.maxAge/time.Microsecond)
}
