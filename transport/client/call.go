package client

import (
	"context"
	"hash/maphash"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// A call has the checks of one caller, on their way to a node and back. They travel together, and
// the caller wakes once.
//
// # Which goroutine owns a call
//
// The caller owns it until it is pushed to a lane. Then the lane owns it. When done has a token,
// the caller owns it again.
//
// A caller whose time is over leaves the call behind. An example:
//
//  1. A lane sends a request with call A, whose deadline is in 20 ms. The node hangs.
//  2. At the deadline A's caller swaps the state from waiting to abandoned. It returns the failure
//     mode's decision, and never touches A again. A does not go back to the pool: the lane may
//     still write to it.
//  3. The answer arrives. The lane writes it into A. It cannot swap the state from waiting to
//     answered, so it wakes no caller.
//
// If the swap fails at step 2, the lane was faster. Then the answer is in A, or will be in a
// moment, and the caller takes it.
type call struct {
	// The question.
	buf      []byte // the checks one after another, in the form that they have in a request
	items    []item // one for each check in buf
	deadline int64  // when the caller must have the answer

	state atomic.Uint32 // waiting, answered or abandoned
	done  chan struct{} // has a token once the call is answered
	timer *time.Timer   // the caller's, for the deadline

	// The answer. The lane writes it, and the caller reads it after it has taken the token.
	retried   bool       // a node may have decided the call before, and it was sent again
	sentAt    int64      // when it was last sent
	decidedBy *node      // the node whose decisions these are
	decisions []Decision // one for each item
	err       error      // not nil: there are no decisions

	// parent is the call that this one is a part of: it has the checks that one node could not
	// decide (pass.go). Usually nil.
	parent *call

	// The check that is being added.
	key    []byte
	limits []transport.Limit
}

// An item is one check of a call.
type item struct {
	index      int    // which of the caller's checks it is; or for the parts of a call, which of the parent's items
	from, to   int    // call.buf[from:to] is the check
	keyEnd     int    // call.buf[from+1:keyEnd] is the key; 0 for a check with attributes
	limitsEnd  int    // call.buf[from+1:limitsEnd] is the key and the limits; 0 for a check with attributes
	hash       uint64 // of the key
	hits       int64
	limits     []transport.Limit // shared with the limit cache; nil for a check with attributes
	part       part              // for Client.Check
	job        bool              // the caller gave it an ID or an Op: remembered denials do not answer it
	refunds    bool              // hits or places may be free after it
	idempotent bool              // it counts once, however often it is sent
	// denialVersion is the version of the remembered denials when the check was asked (denied.go).
	denialVersion uint32
}

// The states of a call.
const (
	waiting uint32 = iota
	answered
	abandoned
)

// A call with more memory than this does not go back to the pool.
const (
	maxPooledBytes = 16 << 10
	maxPooledItems = 256
)

// keySeed is the same for all clients, so that calls need not have one.
var keySeed = maphash.MakeSeed()

func newCall() *call {
	k := &call{done: make(chan struct{}, 1), timer: time.NewTimer(time.Hour)}
	k.timer.Stop()
	return k
}

func (c *Client) getCall() *call { return c.callPool.Get().(*call) }

// putCall gives a call back to the pool. The caller must own it, and must not use it afterwards.
func (c *Client) putCall(k *call) {
	if cap(k.buf) > maxPooledBytes || cap(k.items) > maxPooledItems {
		return
	}
	k.reset()
	c.callPool.Put(k)
}

// reset empties a call. The caller must own it.
func (k *call) reset() {
	clear(k.items)
	clear(k.decisions)
	k.buf = k.buf[:0]
	k.items = k.items[:0]
	k.decisions = k.decisions[:0]
	k.retried = false
	k.decidedBy = nil
	k.err = nil
	k.limits = nil
	k.state.Store(waiting)
}

// addCheck appends a check with a valid key and valid limits. want says that the caller wants a
// receipt.
func (k *call) addCheck(c *Client, key []byte, limits []transport.Limit, hits int64, receipt bucket.Receipt, want bool, job jobOf) *item {
	item := item{from: len(k.buf), hits: hits, limits: limits, hash: maphash.Bytes(keySeed, key), job: job.isExplicit(), idempotent: job.isIdempotent()}
	k.buf, item.keyEnd, item.limitsEnd = appendCheck(k.buf, key, limits, hits, receipt, want, job)
	item.to = len(k.buf)
	if c.denied != nil {
		item.refunds = hits < 0 || job.op == Settle
		if item.refunds {
			c.denied.dropKey(item.hash, k.buf[item.from+1:item.keyEnd])
		}
		item.denialVersion = c.denied.version(item.hash)
	}
	k.items = append(k.items, item)
	return &k.items[len(k.items)-1]
}

// addAttributes appends a check that a policy decides.
func (k *call) addAttributes(check *Check, hits int64) {
	item := item{from: len(k.buf), hits: hits}
	k.buf = appendAttributes(k.buf, check, hits)
	item.to = len(k.buf)
	// only the node knows the key that the policy picks, so any lane will do
	item.hash = maphash.Bytes(keySeed, k.buf[item.from:])
	k.items = append(k.items, item)
}

// truncate removes the checks from index n on.
func (k *call) truncate(n int) {
	k.buf = k.buf[:k.items[n].from]
	clear(k.items[n:])
	k.items = k.items[:n]
}

// complete returns the call to its caller, with decisions from a node or with an error. It returns
// false if the caller has left. The lane must not use the call afterwards.
func (k *call) complete(n *node, err error) bool {
	if k.parent != nil {
		return k.parent.completeFromChild(k, n, err)
	}
	k.decidedBy, k.err = n, err
	if !k.state.CompareAndSwap(waiting, answered) {
		return false
	}
	k.done <- struct{}{}
	return true
}

// isAbandoned reports whether the caller has left.
func (k *call) isAbandoned() bool {
	for k.parent != nil {
		k = k.parent
	}
	return k.state.Load() == abandoned
}

// roundTrip sends a call and waits for its answer, until the call's deadline or the end of ctx. After an
// error the call has no decisions. If owned is false, the call is abandoned, and the caller must
// not use it again.
func (c *Client) roundTrip(ctx context.Context, k *call, now int64) (owned bool, err error) {
	n := len(k.items)
	defer func() {
		if err != nil {
			c.stats.failed.Add(uint64(n))
		}
	}()
	patience := time.Duration(k.deadline - now)
	switch {
	case ctx.Err() != nil:
		return true, c.failure(ctx.Err(), nil)
	case patience <= 0:
		return true, c.failure(context.DeadlineExceeded, nil)
	case !c.hasCandidateNode(now): // the lane need not wake; the probes find out when a node is back (node.go)
		return true, c.noNode()
	}
	k.decisions = slices.Grow(k.decisions[:0], n)[:n]
	l := c.streamFor(k.items[0].hash)
	if err := l.push(k); err != nil {
		return true, c.failure(err, nil)
	}
	k.timer.Reset(patience)
	select {
	case <-k.done:
	case <-ctx.Done():
		err = ctx.Err()
	case <-k.timer.C:
		err = context.DeadlineExceeded
	}
	k.timer.Stop()
	abandons := err != nil && k.state.CompareAndSwap(waiting, abandoned)
	if err != nil && !abandons {
		<-k.done
	}
	c.dropDenials(k) // also if it is abandoned: a node may give the hits back at any time from now on
	if abandons {
		return false, c.failure(err, l.lastNode.Load())
	}
	return true, k.err
}
