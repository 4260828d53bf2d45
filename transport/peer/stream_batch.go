package peer

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
)

// A batch has the bytes of one request with checks, and knows which check belongs to which entry.
//
// Each check is an entry of its own, also if others are equal to it. Members of the release before
// this one send equal checks as one entry with a number of times. That gained nothing any more:
// where a key is asked for often, the lease cache answers nearly all checks (BenchmarkHot in
// package node).
type batch struct {
	template *template // that buf begins with
	buf      []byte    // the request: HTTP head, mark, frame. Once it is sealed, the frame cannot be read
	entries  []batchEntry
	// the limits of the checks whose answer is of use when the check is gone: a lease or a denial
	lateLimits []table.LimitRequest
	builtAt    int64  // by Pipe.now
	stalls     uint64 // Pipe.pauses at that time
	maxEntries int    // at most MaxEntries (limits.go)
	latest     int64  // the latest deadline of the checks, by Pipe.now
}

// A batchEntry is what answering the check of an entry takes.
type batchEntry struct {
	index      int    // of the check in the lane's flight
	limitsAt   int    // where its limits begin in batch.lateWants, if they are there
	denialHits uint32 // the hits of the check, if a late denial is to be reported; else 0
	frame.Expected
}

// shortDeadline is the time left, in milliseconds, below which a check can expire in flight
// although the member is well.
const shortDeadline = 500

// reset begins a batch of at most most entries, in the memory of the last one.
func (b *batch) reset(t *template, maxEntries int) {
	b.template = t
	b.buf = append(b.buf[:0], t.bytes...)
	b.entries = b.entries[:0]
	b.lateLimits = b.lateLimits[:0]
	b.maxEntries = maxEntries
	b.latest = 0
}

// add puts the check at a place of the flight into the batch. False: the batch is full, and the
// check is not in it.
func (b *batch) add(check *Check, index int, deadline int64, left uint16) bool {
	at := len(b.buf)
	b.buf = frame.AppendEntry(b.buf, &check.Request, check.times(), left)
	if len(b.entries) >= b.maxEntries || len(b.buf)-b.template.frameAt > frame.MaxBatch {
		b.buf = b.buf[:at]
		return false
	}
	limitsAt, denialHits := len(b.lateLimits), uint32(0)
	if check.KeepLateDenial && left < shortDeadline {
		denialHits = uint32(check.Hits)
	}
	if check.LeaseWanted > 0 || denialHits > 0 {
		b.lateLimits = append(b.lateLimits, check.Limits...)
	}
	expected := frame.Expected{
		Limits:      len(check.Limits),
		Times:       check.times(),
		AllStates:   check.AllStates,
		LeaseWanted: frame.RoundLease(check.LeaseWanted),
	}
	b.entries = append(b.entries, batchEntry{index, limitsAt, denialHits, expected})
	b.latest = max(b.latest, deadline)
	return true
}

// withoutRefundable returns the check for a member that takes every reservation for an estimated cost.
func withoutRefundable(check *Check) *Check {
	if !slices.ContainsFunc(check.Limits, func(w table.LimitRequest) bool { return w.Refundable != bucket.RefundableHits }) {
		return check
	}
	older := &Check{Request: check.Request, Relayed: check.Relayed}
	older.Limits = slices.Clone(check.Limits)
	for i := range older.Limits {
		older.Limits[i].Refundable = bucket.RefundableHits
	}
	return older
}
