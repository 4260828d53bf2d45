package table

import "github.com/stint-limiter/stint/bucket"

// An export has durations, so a transfer moves every instant in it: later by the time in transit, and
// either way by the difference between the two clocks. A receipt does not move. To match the two, some
// entries remember the instant at which they began, as its holder saw it: a first-hit window, a ticket,
// a job record and a distinct value.
//
// That original instant is in the bits of data[auxEpoch] above the epoch, modulo 2^36 µs, which is 19
// hours. They are 0 until the entry moves, so a check does not write them.

const originalBits = 64 - auxEpochBits

// original returns when the entry began, by the clock of the holder that began it. It is unknown
// for a ticket or a job record from a snapshot of release 0.5.0 or earlier.
func (e *entry) original() (at bucket.Instant, isKnown bool) {
	word := e.data[auxEpoch]
	switch {
	case word>>auxEpochBits != 0:
		moved := int64(uint64(e.fixedStart())<<auxEpochBits-word&^auxEpochMask) >> auxEpochBits
		return e.fixedStart() - bucket.Instant(moved), true
	case word != 0: // an auxiliary entry that was written here
		return e.fixedStart(), true
	}
	return e.localWindowStart(), e.param() == firstHit
}

func (e *entry) setOriginal(at bucket.Instant) {
	e.data[auxEpoch] = e.data[auxEpoch]&auxEpochMask | max(uint64(at)&(1<<originalBits-1), 1)<<auxEpochBits
}

// exportOriginal returns the last word of the Record of a fixed window, or 0 if nothing needs it.
func (e *entry) exportOriginal() uint64 {
	if e.param() != firstHit && e.auxKind() != auxTicket && e.auxKind() != auxJob {
		return 0
	}
	moved := *e
	if at, isKnown := e.original(); isKnown {
		moved.setOriginal(at)
	}
	return moved.data[auxEpoch] &^ auxEpochMask
}

// localWindowStart returns when a fixed window began by this node's clock, assuming that it has its
// maximum length.
func (e *entry) localWindowStart() bucket.Instant {
	if e.param() == firstHit {
		return min(e.fixedStart(), e.fixedEnd()-e.span())
	}
	return e.fixedEnd() - e.span()
}

// windowStart returns an instant that no receipt of a fixed window precedes, and that all receipts of
// earlier windows do.
func (e *entry) windowStart() bucket.Instant {
	start := e.localWindowStart()
	if e.param() != firstHit {
		return start
	}
	original, _ := e.original()
	return min(start, max(original, start-2*maxTransferSkew)) // beyond that, the clocks are not comparable
}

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
