package node

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// An export has durations, so its hits and resets appear later by its time in transit. That is seconds
// for a return that waits for TCP to recover from a network partition, and the merge would then order the
// two sides wrongly. So a return says when it was sent. The clocks need not agree: the fastest
// replication message from the member has shown how they differ.

const (
	// maxDrift is how fast two clocks may diverge, as a divisor: 200 ppm.
	maxDrift = 5000
	// maxTransit bounds the correction. It is wrong if the member's clock has stood still.
	maxTransit = time.Minute
)

// A peerClock relates the clock of one run of a member to this node's. Only the loop uses it.
type peerClock struct {
	startID uint64 // 0: it is unknown
	// behind is this node's clock minus the member's as of measuredAt, or a little more.
	behind, measuredAt bucket.Instant
}

func (c *peerClock) behindAt(now bucket.Instant) bucket.Instant {
	return c.behind + (now-c.measuredAt)/maxDrift
}

// observe records a message that was sent at sentAt by the member's clock, and has arrived by now.
func (c *peerClock) observe(startID uint64, sentAt, now bucket.Instant) {
	if startID != c.startID || now-sentAt < c.behindAt(now) {
		*c = peerClock{startID: startID, behind: now - sentAt, measuredAt: now}
	}
}

// transit returns how long a message has at least been in transit. sentAt is 0 if the message does not say.
func (c *peerClock) transit(startID uint64, sentAt, now bucket.Instant) time.Duration {
	if startID != c.startID {
		return 0
	}
	late := min(max(now-sentAt-c.behindAt(now), 0), bucket.Instant(0).Add(maxTransit))
	return late.Sub(0)
}
