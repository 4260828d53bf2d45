package table

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// An export has durations, so a transfer moves every instant in it: later by the time in transit, and either
// way by the difference between the two clocks. A receipt does not move. This file bounds the difference.

// maxTransferSkew is the most by which one transfer is assumed to move an instant.
const maxTransferSkew = counter.MaxTransferSkew

// ObservePeerClock tells the table that a peer has sent entries at sentAt by its clock, which arrived
// at now. If that clock is ahead, a hit appears earlier here than its receipt says.
func (t *Table) ObservePeerClock(sentAt, now bucket.Instant) {
	if lead := int64(min(sentAt-now, maxTransferSkew)); lead > t.peerLead.Load() {
		t.peerLead.Store(lead)
	}
}

// earliestHere returns the earliest instant that a transfer may have made of another holder's.
func (t *Table) earliestHere(at bucket.Instant, req *LimitRequest) bucket.Instant {
	back := bucket.Instant(t.peerLead.Load())
	if req.Limit.Algorithm == bucket.SlidingWindow {
		back += snapshotRounding // a refund that missed its hits by a microsecond would take later ones
	}
	return max(at-back, 0)
}

// snapshotRounding bounds how far the age of a snapshot moves an instant backward.
const snapshotRounding = 1000
