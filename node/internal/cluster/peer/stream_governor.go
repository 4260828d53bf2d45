package peer

import (
	"math"

	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/frame"
)

// A governor tracks how fast a stream's member responds. It sizes batches, and sheds checks that could
// not complete in time. The stream's lock protects it.
//
// # Batch size
//
// Checks accumulate while a batch is in flight, so a slow member gets larger batches. If the member
// is short of CPU, that makes things worse: a batch that times out fails all its checks and opens
// the circuit. So a batch gets only as many entries as the member decides in a quarter of the
// timeout. The time per entry comes from the best recent batch, minus the network delay, which is
// the shortest time of any batch.
//
// The best batch is used because on an overloaded machine a small batch waits for the CPU as long
// as a large one. If the latest batch set the size, batches would keep shrinking and complete no
// sooner. For the same reason small batches are ignored, and slow batches alone never raise the
// estimate. Only a batch that timed out takes effect immediately.
//
// # Load shedding
//
// A check waits for the rest of the batch in flight, for the batches of the checks ahead of it, and
// for its own batch. Each is assumed to take as long as the faster of the last two: one slow batch
// is an accident, two in a row are load. If the sum plus 25 % exceeds the check's deadline, the
// check is shed. Its caller fails fast, and the queued checks complete in time.
//
// When a queue is split into several batches, the last one may have a single check and complete
// quickly. It counts only if it was slow. Otherwise each such batch would admit more checks than
// the member can decide.
//
// An idle stream resets the last two times, so a check that finds the stream idle is always sent.
type governor struct {
	// targetTime is the maximum nanoseconds that the entries of a batch should take. 0 disables the
	// governor.
	targetTime int64
	maxEntries int // the current limit on entries, from minBatch to frame.MaxEntries
	// maxChecks is how many checks a full batch has. It is below maxEntries if the size in bytes is
	// the tighter limit.
	maxChecks int
	shortest  int64 // the shortest time of any batch, in nanoseconds
	// lastTwo has the times of the last two batches that count, latest first. They are 0 after the
	// stream was idle.
	lastTwo [2]int64
	sentAt  int64 // when the batch in flight was built, by Client.now
	// entryTime is the nanoseconds per entry in the best batch, or 0 if unknown. Each fast batch
	// raises it by 1/16, so that old samples decay.
	entryTime int64
}

const (
	// firstBatch is the limit on entries until their cost is known.
	firstBatch = 512
	// minBatch is the lowest limit on entries. Smaller batches cost the member more, not less.
	minBatch = 64
	// targetShare is the timeout of a batch divided by targetTime.
	targetShare = 4
)

func newGovernor(timeout int64) governor {
	return governor{targetTime: timeout / targetShare, maxEntries: firstBatch, maxChecks: firstBatch, shortest: math.MaxInt64}
}

// setTimeout follows a change of the timeout of a batch. A disabled governor stays so.
func (g *governor) setTimeout(timeout int64) {
	if g.targetTime != 0 {
		g.targetTime = timeout / targetShare
	}
}

// observe updates the estimates with a batch that completed or timed out. full means that more
// checks were waiting. cut means that an earlier batch took the start of the same flight.
func (g *governor) observe(took int64, entries int, full, cut bool) {
	if g.targetTime == 0 || entries == 0 {
		return
	}
	if full || !cut || took >= g.lastTwo[0] {
		g.lastTwo[0], g.lastTwo[1] = max(took, 1), g.lastTwo[0]
	}
	g.shortest = min(g.shortest, took)
	work := took - g.shortest
	byBytes := full && entries < g.maxEntries // the size limit ended the batch
	each := max(work, took/8) / int64(entries)
	switch {
	case took >= targetShare*g.targetTime: // timed out
		g.entryTime = max(each, 1)
		g.maxEntries = max(int(g.targetTime/g.entryTime), minBatch)
	case entries < minBatch: // too small to measure
	case work > g.targetTime: // slow
		g.learn(each)
		g.maxEntries = max(min(g.maxEntries, int(g.targetTime/g.entryTime)), minBatch)
	default:
		if g.entryTime > 0 {
			g.entryTime += g.entryTime/16 + 1
		}
		g.learn(each)
		if full {
			g.maxEntries = min(max(g.maxEntries, int(g.targetTime*int64(entries)/max(work, g.targetTime/2))), frame.MaxEntries)
		}
	}
	g.maxChecks = entries
	if !byBytes {
		g.maxChecks = g.maxEntries
	}
}

// learn keeps the lowest time per entry.
func (g *governor) learn(each int64) {
	each = max(each, 1)
	if g.entryTime == 0 || each < g.entryTime {
		g.entryTime = each
	}
}

// idle is called when the stream has nothing to send.
func (g *governor) idle() { g.lastTwo = [2]int64{} }

// tooLate reports whether a check would complete after its deadline. ahead is the number of checks
// between it and the batch in flight.
func (g *governor) tooLate(ahead int, deadline int64) bool {
	each := min(g.lastTwo[0], g.lastTwo[1])
	if each == 0 {
		return false
	}
	wait := each * int64(2+ahead/g.maxChecks)
	wait += wait / 4
	return wait > int64(sweepGap) && g.sentAt+wait > deadline
}
