package node

import (
	"math"
	"sync"
	"time"

	"github.com/stint-limiter/stint/ring"
)

// A loopQueue carries work from other goroutines to the loop: failed checks, at most one per
// partition, and tasks.
type notices struct {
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

func newNotices(recent time.Duration) *notices {
	return &notices{recent: recent, wake: make(chan struct{}, 1), failedChecks: map[int]uint64{}}
}

// checkFailed reports that the holder with this epoch did not respond. It returns true if the
// machine was told of the same failure a moment ago. If the route still leads to this holder then,
// the holder is alive.
func (t *notices) checkFailed(partition int, epoch uint64) (known bool) {
	t.mu.Lock()
	c := t.handled[partition]
	known = !c.at.IsZero() && c.epoch == epoch && time.Since(c.at) < t.recent
	t.failedChecks[partition] = max(t.failedChecks[partition], epoch)
	t.mu.Unlock()
	signal(t.wake)
	return known
}

// runInLoop queues f for the loop, and does not wait. Use it for rare events, never once per check.
func (t *notices) runInLoop(f func(*loop)) {
	t.mu.Lock()
	t.tasks = append(t.tasks, f)
	t.mu.Unlock()
	signal(t.wake)
}

const (
	loopPatience = time.Second                  // for queries that can do with a stale result, or none
	forever      = time.Duration(math.MaxInt64) // the loop never stalls this long, but it may end
)

// callInLoop runs f on the loop, and waits for it. It returns false if the loop has ended or the
// timeout has passed. After a timeout, f may still run.
func (n *Node) inLoop(patience time.Duration, f func(*loop)) bool {
	done := make(chan struct{})
	n.notices.runInLoop(func(lp *loop) {
		f(lp)
		close(done)
	})
	select {
	case <-done:
		return true
	case <-n.stopped:
	case <-time.After(patience):
	}
	return false
}

// take removes and returns all failed checks and the oldest task. The loop does other work between
// two tasks, so that ticks stay on time.
func (t *notices) take() (failed map[int]uint64, task func(*loop)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.failedChecks) > 0 {
		failed, t.failedChecks = t.failedChecks, map[int]uint64{}
	}
	if len(t.tasks) > 0 {
		task, t.tasks = t.tasks[0], t.tasks[1:]
		signal(t.wake)
	}
	return failed, task
}

// markHandled records that the state machine has received these failures, and that its effects are
// applied.
func (t *notices) markHandled(failed map[int]uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for p, epoch := range failed {
		t.handled[p] = handledFailure{epoch, now}
	}
}

// signal wakes the receiver, unless a signal is waiting already.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
