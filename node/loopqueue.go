package node

import (
	"math"
	"sync"
	"time"

	"github.com/stint-limiter/stint/ring"
)

// A loopQueue carries work from other goroutines to the loop: failed checks, at most one per
// partition, and tasks.
type loopQueue struct {
	recent time.Duration // how long an element of handled stays valid
	wake   chan struct{} // capacity 1; wakes the loop

	mu           sync.Mutex     // protects following fields
	failedChecks map[int]uint64 // by partition: the highest epoch of a holder that did not respond
	tasks        []func(*loop)
	// handled has, by partition, the last failure that the state machine was told of.
	handled [ring.Partitions]handledFailure
}

type handledFailure struct {
	epoch uint64
	at    time.Time
}

func newLoopQueue(recent time.Duration) *loopQueue {
	return &loopQueue{recent: recent, wake: make(chan struct{}, 1), failedChecks: map[int]uint64{}}
}

// checkFailed reports that the holder with this epoch did not respond. It returns true if the
// machine was told of the same failure a moment ago. If the route still leads to this holder then,
// the holder is alive.
func (q *loopQueue) checkFailed(partition int, epoch uint64) (known bool) {
	q.mu.Lock()
	c := q.handled[partition]
	known = !c.at.IsZero() && c.epoch == epoch && time.Since(c.at) < q.recent
	q.failedChecks[partition] = max(q.failedChecks[partition], epoch)
	q.mu.Unlock()
	signal(q.wake)
	return known
}

// runInLoop queues f for the loop, and does not wait. Use it for rare events, never once per check.
func (q *loopQueue) runInLoop(f func(*loop)) {
	q.mu.Lock()
	q.tasks = append(q.tasks, f)
	q.mu.Unlock()
	signal(q.wake)
}

const (
	loopTimeout = time.Second                  // for queries that can do with a stale result, or none
	forever     = time.Duration(math.MaxInt64) // the loop never stalls this long, but it may end
)

// callInLoop runs f on the loop, and waits for it. It returns false if the loop has ended or the
// timeout has passed. After a timeout, f may still run.
func (n *Node) callInLoop(timeout time.Duration, f func(*loop)) bool {
	done := make(chan struct{})
	n.queue.runInLoop(func(lp *loop) {
		f(lp)
		close(done)
	})
	select {
	case <-done:
		return true
	case <-n.stopped:
	case <-time.After(timeout):
	}
	return false
}

// take removes and returns all failed checks and the oldest task. The loop does other work between
// two tasks, so that ticks stay on time.
func (q *loopQueue) take() (failed map[int]uint64, task func(*loop)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.failedChecks) > 0 {
		failed, q.failedChecks = q.failedChecks, map[int]uint64{}
	}
	if len(q.tasks) > 0 {
		task, q.tasks = q.tasks[0], q.tasks[1:]
		signal(q.wake)
	}
	return failed, task
}

// markHandled records that the state machine has received these failures, and that its effects are
// applied.
func (q *loopQueue) markHandled(failed map[int]uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	for p, epoch := range failed {
		q.handled[p] = handledFailure{epoch, now}
	}
}

// signal wakes the receiver, unless a signal is waiting already.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
