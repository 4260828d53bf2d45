package peer

import (
	"math"

	"github.com/stint-limiter/stint/transport/peer/internal/frame"
)

// A pacer is what a lane knows of how fast its member answers. It says how large a batch should be,
// and whether a check could still be answered in time. It belongs to the lane, under the lane's
// lock.
//
// # How large a batch may be
//
// Checks gather while a batch is in flight, so a slow member gets larger batches. If the member is
// slow because it lacks CPU, large batches make it worse: a batch that takes longer than the
// timeout of a batch fails with all its checks, and opens the circuit. So a batch gets only as many
// entries as the member answers in a quarter of that timeout. The time of an entry is taken from
// the best of the last batches, without the time of the way, which is the shortest time that any
// batch took.
//
// Why the best one: on a machine with too much to do, each batch waits for its turn, a small one as
// long as a large one. If the last batch set the size, batches would become smaller and smaller,
// and be answered no sooner. For the same reason batches with few entries say nothing of the time
// of an entry, and slow batches alone never make it longer. A batch that had no answer in time is
// believed at once.
//
// # Which checks are shed
//
// A check waits for the rest of the batch in flight, for the batches that the checks ahead of it
// fill, and for its own batch. Each takes about as long as the shorter one of the last two: one
// slow batch is an accident, two in a row are load. If the sum and a quarter of it go beyond the
// check's deadline, the check is shed. Its caller hears at once what it would hear later, and the
// checks in the queue are answered in time.
//
// The last batch of a queue that was cut into several may have a single check, and be answered
// soon. It counts only if it took long. Else each such batch would let in more checks than can be
// answered.
//
// When the lane has nothing to send, the last two times are forgotten. So a check that finds the
// lane idle is always sent.
type pacer struct {
	// the nanoseconds that the entries of a batch should take at most; 0: batches are not bounded,
	// and no check is shed
	targetTime int64
	maxEntries int // the entries that a batch may have, leastBatch to MaxEntries
	// the checks that such a batch has; fewer than maxEntries where they fill it with their bytes
	maxChecks int
	shortest  int64 // the shortest time of any batch, in nanoseconds
	// the times of the last two batches that count, the latest first; 0: there was none since the
	// lane was idle
	lastTwo [2]int64
	sentAt  int64 // when the batch in flight was made, by Pipe.now
	// entryTime is the time of an entry in the best batch, in nanoseconds; 0: not known. Each quick
	// batch makes it longer by a sixteenth, so that old batches are forgotten.
	entryTime int64
}

const (
	// firstBatch is how many entries a batch may have before it is known how long one takes.
	firstBatch = 512
	// minBatch is how many entries a batch may always have: smaller batches cost the member more,
	// not less.
	minBatch = 64
	// targetShare is how many times targetTime fits into the timeout of a batch.
	targetShare = 4
)

func newPacer(timeout int64) pacer {
	return pacer{targetTime: timeout / targetShare, maxEntries: firstBatch, maxChecks: firstBatch, shortest: math.MaxInt64}
}

// observe learns from a batch that was answered, or whose time is over. full: there was more to
// send. cut: an earlier batch took the first part of the same flight.
func (p *pacer) observe(took int64, entries int, full, cut bool) {
	if p.targetTime == 0 || entries == 0 {
		return
	}
	if full || !cut || took >= p.lastTwo[0] {
		p.lastTwo[0], p.lastTwo[1] = max(took, 1), p.lastTwo[0]
	}
	p.shortest = min(p.shortest, took)
	work, byBytes := took-p.shortest, full && entries < p.maxEntries
	each := max(work, took/8) / int64(entries)
	switch {
	case took >= targetShare*p.targetTime:
		p.entryTime = max(each, 1)
		p.maxEntries = max(int(p.targetTime/p.entryTime), minBatch)
	case entries < minBatch:
	case work > p.targetTime:
		p.learn(each)
		p.maxEntries = max(min(p.maxEntries, int(p.targetTime/p.entryTime)), minBatch)
	default:
		if p.entryTime > 0 {
			p.entryTime += p.entryTime/16 + 1
		}
		p.learn(each)
		if full {
			p.maxEntries = min(max(p.maxEntries, int(p.targetTime*int64(entries)/max(work, p.targetTime/2))), frame.MaxEntries)
		}
	}
	p.maxChecks = entries
	if !byBytes {
		p.maxChecks = p.maxEntries
	}
}

// learn learns the time of an entry.
func (p *pacer) learn(each int64) {
	each = max(each, 1)
	if p.entryTime == 0 || each < p.entryTime {
		p.entryTime = each
	}
}

// idle is called when the lane has nothing to send.
func (p *pacer) idle() { p.lastTwo = [2]int64{} }

// tooLate reports whether a check would be answered after its deadline. ahead checks wait in front
// of it, behind the batch in flight.
func (p *pacer) tooLate(ahead int, deadline int64) bool {
	each := min(p.lastTwo[0], p.lastTwo[1])
	if each == 0 {
		return false
	}
	wait := each * int64(2+ahead/p.maxChecks)
	wait += wait / 4
	return wait > int64(sweepGap) && p.sentAt+wait > deadline
}
