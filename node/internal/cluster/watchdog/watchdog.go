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
//
// Nobody can claim the partitions of a node without peers. So its tick is always fresh, and the
// loop's time skips its stalls, which keeps the state machine from freezing the partitions.
type Watchdog struct {
	clock      *transport.Clock
	interval   time.Duration // between two ticks
	hasNoPeers func() bool
	minLeap    time.Duration  // a longer forward jump of the wall clock is a suspension
	maxAge     atomic.Int64   // a tick that is older is not fresh: see SetMaxAge
	start      time.Time      // when the node started
	Read       func() Reading // reads both clocks

	// Only the loop touches these.
	wallAhead time.Duration // wall clock minus monotonic clock at the last call of Now
	suspended time.Duration // the sum of the wall clock's forward jumps
	skipped   time.Duration // the sum of the stalls without peers
	untold    time.Duration // the part of skipped that Tick has not returned yet
	tickedAt  time.Duration // the loop's time at the last call of Tick

	// The last tick. Checks read tick first; the loop stores it last.
	tick     atomic.Int64 // its instant; 0: there is no valid tick
	tickWall atomic.Int64 // its Reading.Wall
	tickMono atomic.Int64 // its Reading.Mono
	lastTick atomic.Int64 // its instant, even if it is not valid; 0: there was none

	stalls atomic.Pointer[stallRecord] // never nil
}

// A Config configures a Watchdog. Only Read is optional.
type Config struct {
	Clock    *transport.Clock
	Interval time.Duration // between two ticks
	MaxAge   time.Duration // a tick that is older is not fresh
	// HasNoPeers reports whether the node is the only member. Any goroutine may call it, but only
	// after a stall.
	HasNoPeers func() bool
	Read       func() Reading // default: the host's clocks
}

// A Reading has the values of the monotonic clock and the wall clock, both since the node started.
type Reading struct{ Mono, Wall time.Duration }

// New returns a Watchdog without a tick.
func New(c Config) *Watchdog {
	start, read := time.Now(), c.Read
	if read == nil {
		read = func() Reading {
			t := time.Now()
			return Reading{t.Sub(start), time.Duration(t.UnixNano() - start.UnixNano())}
		}
	}
	w := &Watchdog{clock: c.Clock, interval: c.Interval, minLeap: c.MaxAge, hasNoPeers: c.HasNoPeers, start: start, Read: read}
	w.stalls.Store(new(stallRecord))
	w.SetMaxAge(c.MaxAge)
	return w
}

// SetMaxAge replaces Config.MaxAge. Only the loop calls it.
func (w *Watchdog) SetMaxAge(age time.Duration) { w.maxAge.Store(int64(age)) }

// MaxAge returns the age up to which a tick is fresh.
func (w *Watchdog) MaxAge() time.Duration { return time.Duration(w.maxAge.Load()) }

// Now returns the loop's time since the start, including suspensions, but not the stalls without
// peers. Only the loop calls it.
func (w *Watchdog) Now() time.Duration {
	m := w.Read()
	ahead := m.Wall - m.Mono
	if leap := ahead - w.wallAhead; leap > w.minLeap {
		w.suspended += leap
	}
	w.wallAhead = ahead
	now := m.Mono + w.suspended - w.skipped
	maxAge := w.MaxAge()
	if age := now - w.tickedAt; age > maxAge && w.hasNoPeers() {
		// The time stops at the oldest age that is no stall, because Now may have returned that already.
		w.skipped += age - maxAge
		w.untold += age - maxAge
		return w.tickedAt + maxAge
	}
	return now
}

// Tick is Now for the start of a tick. If the loop's time has skipped a stall since the previous
// tick, it also returns how old that tick has become, and otherwise 0.
func (w *Watchdog) Tick() (now, skippedStall time.Duration) {
	now = w.Now()
	if w.untold > 0 {
		skippedStall = now - w.tickedAt + w.untold
	}
	w.tickedAt, w.untold = now, 0
	return now, skippedStall
}

// InstantOf converts the loop's time to an instant. After a suspension or a skipped stall the result
// may be too late by its length, which is the safe direction.
func (w *Watchdog) InstantOf(at time.Duration) bucket.Instant {
	return w.clock.Now().Add(at - w.Now())
}

// PublishTick publishes the tick that began at m.
func (w *Watchdog) PublishTick(m Reading) {
	w.recordStall(m)
	w.lastTick.Store(int64(w.instantAt(m)))
	w.tickWall.Store(int64(m.Wall))
	w.tickMono.Store(int64(m.Mono))
	w.tick.Store(int64(w.instantAt(m)))
}

// Stop invalidates the last tick. From here on the node decides nothing, unless
// Config.HasNoPeers still holds.
func (w *Watchdog) Stop() { w.tick.Store(0) }

func (w *Watchdog) instantAt(m Reading) bucket.Instant { return w.clock.At(w.start.Add(m.Mono)) }

// Instant returns the current instant, for a request or a batch. If the host was suspended since
// the last tick, it invalidates that tick, so no check is decided until the next one.
func (w *Watchdog) Instant() bucket.Instant {
	m := w.Read()
	if last := w.tick.Load(); last != 0 && int64(m.Wall)-w.tickWall.Load() > w.maxAge.Load() {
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
	return int64(now)-w.tick.Load() <= w.MaxAge().Microseconds() || w.hasNoPeers()
}
