package node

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
type pulse struct {
	clock  *transport.Clock
	maxAge time.Duration // a tick that is older is not fresh
	start  time.Time     // when the node started
	read   func() moment // reads both clocks

	// Only the loop touches these.
	wallAhead time.Duration // wall clock minus monotonic clock at the last call of Now
	suspended time.Duration // the sum of the wall clock's forward jumps

	// The last tick. Checks read tick first; the loop stores it last.
	tick     atomic.Int64 // its instant; 0: there is no valid tick
	tickWall atomic.Int64 // its Reading.Wall
	tickMono atomic.Int64 // its Reading.Mono
}

// A Reading has the values of the monotonic clock and the wall clock, both since the node started.
type moment struct{ mono, wall time.Duration }

// New returns a Watchdog without a tick. If read is nil, it reads the host's clocks.
func newPulse(clock *transport.Clock, gap time.Duration, read func() moment) *pulse {
	start := time.Now()
	if read == nil {
		read = func() moment {
			t := time.Now()
			return moment{t.Sub(start), time.Duration(t.UnixNano() - start.UnixNano())}
		}
	}
	return &pulse{clock: clock, maxAge: gap, start: start, read: read}
}

// Now returns the loop's time since the start, including suspensions. Only the loop calls it.
func (p *pulse) now() time.Duration {
	m := p.read()
	ahead := m.wall - m.mono
	if leap := ahead - p.wallAhead; leap > p.maxAge {
		p.suspended += leap
	}
	p.wallAhead = ahead
	return m.mono + p.suspended
}

// InstantOf converts the loop's time to an instant. After a suspension the result is too late by
// the length of the suspension, which is the safe direction.
func (p *pulse) instantOf(at time.Duration) bucket.Instant {
	return p.clock.Now().Add(at - p.now())
}

// publishTick publishes the tick that began at m.
func (p *pulse) publishTick(m moment) {
	p.tickWall.Store(int64(m.wall))
	p.tickMono.Store(int64(m.mono))
	p.tick.Store(int64(p.instantAt(m)))
}

// Stop invalidates the last tick. From here on the node decides nothing.
func (p *pulse) end() { p.tick.Store(0) }

func (p *pulse) instantAt(m moment) bucket.Instant { return p.clock.At(p.start.Add(m.mono)) }

// Instant returns the current instant, for a request or a batch. If the host was suspended since
// the last tick, it invalidates that tick, so no check is decided until the next one.
func (p *pulse) instant() bucket.Instant {
	m := p.read()
	if last := p.tick.Load(); last != 0 && int64(m.wall)-p.tickWall.Load() > int64(p.maxAge) {
		p.tick.CompareAndSwap(last, 0)
	}
	return p.instantAt(m)
}

// sinceTick returns the age of the last tick, or 0 before the first one. It does not count the time
// of suspensions.
func (p *pulse) sinceTick() time.Duration {
	if ticked := time.Duration(p.tickMono.Load()); ticked != 0 {
		return p.read().mono - ticked
	}
	return 0
}

// IsFresh reports whether the node may decide at now, which must come from Instant.
func (p *pulse) isFresh(now bucket.Instant) bool {
	return int64(now)-p.tick.Load() <= int64(p.maxAge/time.Microsecond)
}
