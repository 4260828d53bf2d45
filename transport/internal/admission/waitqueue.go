package admission

import (
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// The holders order the waiting requests of a cluster. This file lists those of one integration, for what
// only it can do: bound them, see what they will spend under their other keys, and keep them in order if a
// holder of an earlier release has no queues.

// Each waiting request holds a connection, so their number is bounded per integration and per caller.
const (
	maxWaiting      = 4096
	waitingFraction = 4 // 1/4 of door.Config.Requests may wait, which leaves capacity for the others
	queueFraction   = 8 // 1/8 of those may be in one queue
)

func (g *Gate) maxWaiters() int {
	if g.Requests == nil {
		return maxWaiting
	}
	return min(int(g.Requests.Stats().Most/waitingFraction), maxWaiting)
}

// A WaitResult says how a request's wait ended.
type WaitResult uint8

const (
	NotQueued WaitResult = iota
	WaitAllowed
	WaitDenied
	WaitCanceled // the client disconnected
)

// WaitQueues holds the waiting requests of an integration. The zero value is ready to use.
type WaitQueues struct {
	mu      sync.Mutex
	queues  map[string][]*waiter // keyed by the queue name in engine.Wait; no queue is empty
	waiting int

	warnFull sync.Once // the metric counts the rest
}

// A waiter is one request in a queue.
type waiter struct {
	queue   string
	arrived time.Time
	atHead  chan struct{} // closed when the request reaches the head of the queue
	amounts []amount      // what the request will spend under the limits that it does not wait for
}

// An amount is what a request spends from one counter.
type amount struct {
	counter counterID
	n       uint64
}

type counterID struct{ key, scope uint64 }

// joinLocally lists the request in the queue that the outlook names. It returns false if the integration
// has too many waiters, or if the request cannot pass behind those ahead.
func (w *wait) joinLocally(next *outlook) bool {
	hasJoined, isFull := w.gate.Queues.join(w, next)
	if isFull {
		w.gate.record(&lifetime.Record{Scope: lifetime.CostOnly, FoundQueueFull: true})
		w.gate.Queues.warnFull.Do(func() {
			w.gate.Log.Warn("too many requests wait; further ones are denied at once", "port_max", w.gate.maxWaiters(),
				"key_max", max(w.gate.maxWaiters()/queueFraction, 1), "hint", "spread the waiters over more nodes, or raise the port's budget")
		})
	}
	return hasJoined
}

func (l *WaitQueues) join(w *wait, next *outlook) (hasJoined, isFull bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	name := next.queue.Line
	if w.local != nil {
		if w.local.queue != name {
			l.remove(w.local)
			l.insert(w.local, name)
		}
		return true, false
	}
	// Where the holder does not predict the turn, the queue takes what the limit could allow at best.
	ahead, k := l.queues[name], &w.round.Checks[next.check]
	if (!isPredictable(k, &k.Limits[next.limit]) && len(ahead) >= next.queue.Places) || (!next.hasPlace && len(ahead) > next.queue.Places) {
		return false, false
	}
	if maxWaiters := w.gate.maxWaiters(); l.waiting >= maxWaiters || len(ahead) >= max(maxWaiters/queueFraction, 1) {
		return false, true
	}
	amounts, fits := w.amountsBehind(ahead, next)
	if !fits {
		return false, false
	}
	w.local = &waiter{arrived: w.arrived, amounts: amounts}
	l.insert(w.local, name)
	l.waiting++
	return true, false
}

// waitTolerance is how much two waits may differ and still count as equal. Different holders report
// them, at different times.
const waitTolerance = 20 * time.Millisecond

// amountsBehind returns what the request will spend under the limits that it does not wait for. fits is
// false if the requests ahead leave one of them no capacity at its turn.
func (w *wait) amountsBehind(ahead []*waiter, next *outlook) (amounts []amount, fits bool) {
	turn := next.wait
	if k := &w.round.Checks[next.check]; !isPredictable(k, &k.Limits[next.limit]) {
		turn = next.queue.Most
	}
	for i := w.of.from; i < w.of.to; i++ {
		k, d := &w.round.Checks[i], &w.round.Decisions[i]
		for limit := range k.Limits {
			l := &k.Limits[limit]
			state, isKnown := stateOf(k, d, limit)
			if _, waits := w.queueOf(i, limit); waits || !isKnown || l.Shadow || !isPredictable(k, l) {
				continue
			}
			own := amount{counterID{hashKey(k.Key), l.Scope}, 1}
			if l.Unit == bucket.Hits {
				own.n = uint64(k.Hits)
			}
			amounts = append(amounts, own)
			needed := spentBy(ahead, own.counter)
			if !d.Allowed { // otherwise the state includes its hits, which were rolled back since
				needed += own.n
			}
			if needed > uint64(state.Remaining) && timeToRegain(l, &state, needed) > turn+waitTolerance {
				return nil, false
			}
		}
	}
	return amounts, true
}

func spentBy(waiters []*waiter, counter counterID) (n uint64) {
	for _, p := range waiters {
		for _, a := range p.amounts {
			if a.counter == counter {
				n += a.n
			}
		}
	}
	return n
}

// timeToRegain returns a lower bound of the time until a limit has allowed more hits than remain.
func timeToRegain(l *transport.Limit, state *bucket.State, hits uint64) time.Duration {
	const longest = 1000 * time.Hour
	windows := float64((hits - 1) / uint64(l.Count))
	switch l.Algorithm {
	case bucket.TokenBucket:
		windows = float64(hits-uint64(state.Remaining)-1) / float64(l.Count)
	case bucket.SlidingWindow:
		return max(state.Reset, time.Duration(min(windows*float64(l.Window.Longest()), float64(longest))))
	default:
		windows = max(windows-1, 0) // the current window may end at any moment
	}
	return state.Reset + time.Duration(min(windows*float64(l.Window.Longest()), float64(longest)))
}

// insert adds a request to a queue in order of arrival. It never displaces the head, whose checks
// may be in flight.
func (l *WaitQueues) insert(p *waiter, name string) {
	if l.queues == nil {
		l.queues = map[string][]*waiter{}
	}
	p.queue, p.atHead = name, make(chan struct{})
	queue := l.queues[name]
	at := len(queue)
	for at > 1 && queue[at-1].arrived.After(p.arrived) {
		at--
	}
	if at == 0 {
		close(p.atHead)
	}
	l.queues[name] = slices.Insert(queue, at, p)
}

func (l *WaitQueues) remove(p *waiter) {
	queue := l.queues[p.queue]
	at := slices.Index(queue, p)
	queue = slices.Delete(queue, at, at+1)
	if len(queue) == 0 {
		delete(l.queues, p.queue)
		return
	}
	l.queues[p.queue] = queue
	if at == 0 {
		close(queue[0].atHead)
	}
}

// leave removes a request. p may be nil.
func (l *WaitQueues) leave(p *waiter) {
	if p == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting--
	l.remove(p)
}

func (p *waiter) isHead() bool { return isClosed(p.atHead) }

// hasWaiters reports whether others wait in one of the request's queues.
func (l *WaitQueues) hasWaiters(w *wait) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting == 0 {
		return false
	}
	for queue := range w.queues {
		if len(l.queues[queue.Line]) > 0 {
			return true
		}
	}
	return false
}
