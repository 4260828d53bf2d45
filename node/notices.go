package node

import (
	"math"
	"sync"
	"time"

	"github.com/stint-limiter/stint/ring"
)

// notices is what other goroutines tell the loop: failed checks, at most one for each partition,
// and tasks.
type notices struct {
	recent time.Duration // how long handled is worth something
	wake   chan struct{} // has room for one value; wakes the loop

	mu           sync.Mutex     // protects following fields
	failedChecks map[int]uint64 // by partition: the highest epoch of a holder that did not answer
	tasks        []func(*loop)
	// handled has, by partition, the last failure that the machine was told of.
	handled [ring.Partitions]handledFailure
}

type handledFailure struct {
	epoch uint64
	at    time.Time
}

func newNotices(recent time.Duration) *notices {
	return &notices{recent: recent, wake: make(chan struct{}, 1), failedChecks: map[int]uint64{}}
}

// checkFailed reports that the holder with this epoch did not answer. It returns true if the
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

// runInLoop has the loop run f, and does not wait. Use it for what happens rarely, and not for each
// check.
func (t *notices) runInLoop(f func(*loop)) {
	t.mu.Lock()
	t.tasks = append(t.tasks, f)
	t.mu.Unlock()
	signal(t.wake)
}

const (
	loopPatience = time.Second                  // for questions that an old answer, or none, is good enough for
	forever      = time.Duration(math.MaxInt64) // the loop never stands still that long, but it may end
)

// inLoop has the loop run f, and waits for it. It returns false if the loop has ended, or has not
// run f in this time. Then it may still do so.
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

// take returns all failed checks and the oldest task, and removes them. Between two tasks the loop
// does other work, so that a tick is in time.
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

// markHandled notes that the machine was told of these failures, and that its effects are applied.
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
