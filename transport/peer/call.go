package peer

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
)

// A Call has the checks of one caller's request, and wakes the caller once for all of them:
//
//	c := peer.GetCall(n)
//	for i := range c.Checks {
//		c.Checks[i].Wants = c.NewWants(k) // and the rest of the question
//		pipe.Send(&c.Checks[i])
//	}
//	c.Wait()
//	… read the answers; send some checks again, and Wait again …
//	c.Release()
//
// One goroutine uses a call. The goroutines of the pipes answer its checks. In steady state neither
// a call nor a check allocates.
//
// # How the last answer wakes the caller
//
// Each answer subtracts 1 from pending. Wait adds the number of checks that were sent. So answers
// that come before Wait take pending below zero, and wake nobody.
//
//  1. The caller sends 3 checks. A pipe answers 1. pending is −1.
//  2. The caller waits: pending is −1 + 3 = 2. That is not 0, so the caller sleeps.
//  3. Pipes answer the other 2. The one that brings pending to 0 wakes the caller, and does not
//     touch the call again.
//
// If all 3 had been answered before step 2, pending would be 0 there, and the caller would not sleep.
//
// # Why a call can be released while a batch in flight still points to it
//
// An expired check is answered at once, but its batch may hang for another 100 ms. That batch still
// points to the check, which may serve another caller by then. So each sending of a check has a
// ticket, which works once: see lane.
type Call struct {
	Checks []Check // made[:n]

	allocated []Check              // all checks that were ever made for this call, so that their tickets go on
	limits    []table.LimitRequest // wants[:len] is handed out by NewWants
	states    []bucket.State       // states[:len] is handed out by NewStates

	sent        int          // checks sent since the last Wait
	usedStreams []usedStream // the lane of each pipe that those checks have taken
	idleStreams []*stream    // have checks of this call in their queue, and sleep until Flush

	pending atomic.Int64 // checks that Wait waits for, minus those that were answered before Wait

	mu   sync.Mutex // protects done
	cond sync.Cond
	done bool // pending has come to 0, and the caller has not noticed yet
}

type usedStream struct {
	client *Client
	stream *stream
}

// A call that has grown beyond these lengths is not kept. Else one request of the largest size
// would keep its memory for good.
const (
	keepChecks = 2048
	keepLimits = 4096
)

// calls wait on a sync.Cond and not on a channel: a channel belongs to the synctest bubble that
// made it, and the pool outlives bubbles.
var calls = sync.Pool{New: func() any {
	c := &Call{}
	c.cond.L = &c.mu
	return c
}}

// GetCall returns a call with n empty checks.
func GetCall(n int) *Call {
	c := calls.Get().(*Call)
	if n > len(c.allocated) {
		c.allocated = make([]Check, max(n, 2*len(c.allocated)))
		for i := range c.allocated {
			c.allocated[i].call = c
		}
	}
	c.Checks = c.allocated[:n]
	c.limits, c.states = c.limits[:0], c.states[:0]
	return c
}

// NewLimits returns memory for n wants. It is good until Release.
func (c *Call) NewLimits(n int) []table.LimitRequest { return carve(&c.limits, n) }

// NewStates returns memory for n states, for Outcome.Each. It is good until Release.
func (c *Call) NewStates(n int) []bucket.State { return carve(&c.states, n) }

// carve returns n empty elements behind those of a slice.
func carve[T any](from *[]T, n int) []T {
	at := len(*from)
	if at+n > cap(*from) {
		// The slices that were handed out keep the old memory.
		at, *from = 0, make([]T, 0, max(2*cap(*from), n, 8))
	}
	*from = (*from)[:at+n]
	part := (*from)[at : at+n : at+n]
	clear(part)
	return part
}

// Flush makes idle pipes send the checks that they were given. Wait calls it, too. Call it earlier
// if there is other work to do before Wait.
func (c *Call) Flush() {
	for i, s := range c.idleStreams {
		s.cond.Signal()
		c.idleStreams[i] = nil
	}
	c.idleStreams = c.idleStreams[:0]
}

// Wait returns once every check that was sent is answered: at the latest a few milliseconds after
// the latest deadline.
func (c *Call) Wait() {
	c.Flush()
	n := c.sent
	c.sent = 0
	c.resetStreams()
	if n == 0 || c.pending.Add(int64(n)) == 0 {
		return
	}
	c.mu.Lock()
	for !c.done {
		c.cond.Wait()
	}
	c.done = false
	c.mu.Unlock()
}

// complete counts n checks as answered. Pipes call it.
func (c *Call) complete(n int) {
	if n == 0 || c.pending.Add(-int64(n)) != 0 {
		return
	}
	c.mu.Lock()
	c.done = true
	c.cond.Signal()
	c.mu.Unlock()
}

// Release gives the call back to the pool. Call Wait first for all checks that were sent. Nothing
// of the call may be used afterwards.
func (c *Call) Release() {
	if c.sent != 0 {
		panic("peer: Call.Release before Call.Wait")
	}
	for i := range c.Checks {
		c.Checks[i].reset()
	}
	c.Checks = nil
	c.resetStreams()
	if len(c.allocated) > keepChecks || cap(c.limits) > keepLimits || cap(c.states) > keepLimits {
		return
	}
	calls.Put(c)
}

// reset empties the check field by field. It leaves the ticket alone: a late answer may look at it,
// so only atomic operations write it.
func (c *Check) reset() {
	c.Request = Request{}
	c.Deadline = time.Time{}
	c.Relayed = nil
	c.KeepLateDenial = false
	c.Code = Pending
	c.Via = 0
	c.Holder = ""
	c.Outcome = bucket.Outcome{}
	c.HoldEpoch = 0
	c.Lease = Lease{}
}

func (c *Call) resetStreams() {
	clear(c.usedStreams)
	c.usedStreams = c.usedStreams[:0]
}

// flushLater remembers an idle lane for Flush, once: so a request of a hundred checks wakes the
// lane once.
func (c *Call) flushLater(s *stream) {
	for _, have := range c.idleStreams {
		if have == s {
			return
		}
	}
	c.idleStreams = append(c.idleStreams, s)
}

// A Check is one check on its way to the member that is believed to hold its partition. The node
// that received the check fills in the question and hands it to a Pipe. The pipe fills in the
// answer.
//
// Checks live in a Call. The caller may change the question before Send and after Call.Wait.
// Between the two, the pipe has the check.
type Check struct {
	Request
	Deadline time.Time
	// Relayed is the entry that a relaying member puts to the holder with this check, and the place
	// for the whole answer. The entry may stand for many equal checks. This one check asks for all
	// of them, and leaves Outcome as it is. nil: the check is not relayed for a member.
	Relayed *RelayItem
	// KeepLateDenial has PipeConfig.LateDenial called if the check expires in flight and the member
	// denies it.
	KeepLateDenial bool

	// The following are the answer.

	Code    Code
	Via     transport.Via
	Holder  string // Decided: the member that decided. Moved: the member to ask
	Outcome bucket.Outcome
	// HoldEpoch is the epoch of the hold that decided, or of the hold that Moved points to.
	HoldEpoch uint64
	// Lease is what the holder lent to this check.
	Lease Lease

	call *Call // that the check belongs to, for good
	// ticket is odd while a pipe has the check. It only rises. Whoever answers the check must raise
	// it first (waiting.claim).
	ticket uint32
}

// times returns how many equal checks this one asks for.
func (c *Check) times() uint32 {
	if c.Relayed != nil {
		return c.Relayed.Times
	}
	return 1
}
