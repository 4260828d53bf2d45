package node

import (
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// A pulse shows whether the loop is alive. The loop publishes each tick here, after it has applied
// all effects.
//
// A node may be paused: by SIGSTOP, a suspended machine, or a starved processor. Meanwhile others
// may claim its partitions. So a check first looks at the last tick. If the tick is too old, the
// node decides nothing. The loop finds the same, and asks the other members
// (node/internal/cluster/hold/README.md, "A paused node").
//
// The monotonic clock stands still while the machine is suspended, and the wall clock is put
// forward afterwards. So a wall clock that leaps forward by more than maxAge counts as a pause. If
// an operator has set it, the node asks the others in vain, which costs one round. If the wall
// clock stands still too, only the other members can tell.
type pulse struct {
	clock  *transport.Clock
	maxAge time.Duration // a tick that is older is not fresh
	start  time.Time     // when the node started
	read   func() moment // reads both clocks

	// Only the loop touches these.
	wallAhead time.Duration // wall clock minus monotonic clock, when now was last called
	suspended time.Duration // how far the wall clock has leapt forward since start

	// The last tick. Checks read tick first; the loop stores it last.
	tick     atomic.Int64 // its instant; 0: there is none that counts
	tickWall atomic.Int64 // moment.wall then
	tickMono atomic.Int64 // moment.mono then
}

// A moment is what the two clocks say at one time, both since the start of the node.
type moment struct{ mono, wall time.Duration }

// newPulse returns a pulse without a tick. If read is nil, it reads the clocks of this machine.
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

// now returns the loop's time since the start. Only the loop calls it.
func (p *pulse) now() time.Duration {
	m := p.read()
	ahead := m.wall - m.mono
	if leap := ahead - p.wallAhead; leap > p.maxAge {
		p.suspended += leap
	}
	p.wallAhead = ahead
	return m.mono + p.suspended
}

// instantOf converts the loop's time to an instant. After a suspension the result is too late by
// its length, which is the safe side.
func (p *pulse) instantOf(at time.Duration) bucket.Instant {
	return p.clock.Now().Add(at - p.now())
}

// publishTick publishes the tick that began at m.
func (p *pulse) publishTick(m moment) {
	p.tickWall.Store(int64(m.wall))
	p.tickMono.Store(int64(m.mono))
	p.tick.Store(int64(p.instantAt(m)))
}

// end takes the last tick back. From here on the node decides nothing.
func (p *pulse) end() { p.tick.Store(0) }

func (p *pulse) instantAt(m moment) bucket.Instant { return p.clock.At(p.start.Add(m.mono)) }

// instant returns the present instant, for a request or a batch. If the machine was suspended since
// the last tick, it takes that tick back. Then no check decides until the next one.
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

// isFresh reports whether the node may decide at this instant, which the method instant has returned.
func (p *pulse) isFresh(now bucket.Instant) bool {
	return int64(now)-p.tick.Load() <= int64(p.maxAge/time.Microsecond)
}
