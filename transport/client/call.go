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

// A call holds one caller's checks and their decisions. The checks are sent together, so the caller
// wakes only once.
//
// # Ownership
//
// The caller owns a call until it pushes the call to a stream. The stream then owns it until it
// sends on done.
//
// A caller that times out abandons its call:
//
//  1. A stream sends a request with call A, whose deadline is in 20 ms. The node hangs.
//  2. At the deadline, A's caller swaps the state from waiting to abandoned, returns the failure
//     mode's decision, and never touches A again. A is not pooled: the stream may still write to it.
//  3. The response arrives and the stream decodes it into A. The swap from waiting to responded
//     fails, so no caller is woken.
//
// If the swap in step 2 fails, the stream won the race. The caller then waits on done and uses the
// response.
type call struct {
	// The request.
	buf      []byte  // the encoded checks, concatenated
	items    []item  // one for each check in buf
	deadline int64   // in client time; see Client.now
	stream   *stream // nil until it is chosen

	state atomic.Uint32 // waiting, responded or abandoned
	done  chan struct{} // signaled once when the call completes
	timer *time.Timer   // used by the caller to wait for the deadline

	// The result. The stream writes it, and the caller reads it after receiving from done.
	retried    bool       // the call was resent after a node may have decided it
	hasAutoIDs bool       // an item has an autoID
	sentAt     int64      // when it was last sent
	decidedBy  *node      // the node that returned the decisions
	decisions  []Decision // one for each item
	err        error      // if set, there are no decisions

	// parent is set if this call retries the checks of another that a node could not decide. See
	// undecided.go.
	parent *call

	// Scratch space for the check that is being added.
	key    []byte
	limits []transport.Limit
}

// An item is one check of a call.
type item struct {
	index      int    // index into the caller's checks or, in a child call, into the parent's items
	from, to   int    // call.buf[from:to] is the check
	keyEnd     int    // call.buf[from+1:keyEnd] is the key; 0 for a check with attributes
	limitsEnd  int    // call.buf[from+1:limitsEnd] is the key and the limits; 0 for a check with attributes
	hash       uint64 // of the key, or hashOfCaller
	inWhole    int    // in a part of a divided call, its index in that call's items
	hits       int64
	limits     []transport.Limit // shared with the limit cache; nil for a check with attributes
	part       part              // for Client.Check
	turn       *turn             // nil unless it may wait
	job        bool              // it has an explicit ID or Op, so it bypasses the denial cache
	refunds    bool              // it may free hits or permits
	idempotent bool              // it counts once, however often it is sent
	autoID     uint64            // 0 if it has none; it is not in call.buf
	plainKey   string            // transport.Check.PlainKey; it is not in call.buf
	// mode and onSplit are those of the check's rule, for Client.Check.
	mode    transport.Mode
	onSplit transport.OnSplit
	// isInUsage means that the latest response has allowed it, and that its node has recorded that.
	isInUsage bool
	// denialVersion is the version of the key's denialSet when the check was added.
	denialVersion uint32
}

// The states of a call.
const (
	waiting uint32 = iota
	responded
	abandoned
)

// Calls that have grown beyond these sizes are not pooled.
const (
	maxPooledBytes = 16 << 10
	maxPooledItems = 256
)

// keySeed is shared by all clients, so that a call need not store a seed.
var keySeed = maphash.MakeSeed()

func newCall() *call {
	k := &call{done: make(chan struct{}, 1), timer: time.NewTimer(time.Hour)}
	k.timer.Stop()
	return k
}

func (c *Client) getCall() *call { return c.callPool.Get().(*call) }

// putCall returns a call to the pool. The caller must own it and must not use it afterwards.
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
	k.stream = nil
	k.retried, k.hasAutoIDs = false, false
	k.decidedBy = nil
	k.err = nil
	k.limits = nil
	k.state.Store(waiting)
}

// addCheck appends a check whose key and limits are valid.
func (k *call) addCheck(c *Client, key []byte, limits []transport.Limit, hits int64, receipt bucket.Receipt, wantReceipt bool, job jobOf) *item {
	item := item{
		from:       len(k.buf),
		hits:       hits,
		limits:     limits,
		hash:       maphash.Bytes(keySeed, key),
		job:        job.isExplicit(),
		idempotent: job.isIdempotent(),
	}
	if job.waiter != nil {
		item.turn = new(*job.waiter) // a copy, so that job stays on the stack
	}
	k.buf, item.keyEnd, item.limitsEnd = appendCheck(k.buf, key, limits, hits, receipt, wantReceipt, job)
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
func (k *call) addAttributes(check *Check, hits int64, waiter *turn) {
	item := item{from: len(k.buf), hits: hits, job: waiter != nil, turn: waiter}
	k.buf = appendAttributes(k.buf, check, hits)
	k.buf = appendTurn(k.buf, item.from, waiter)
	item.to = len(k.buf)
	item.hash = hashOfCaller(check)
	k.items = append(k.items, item)
}

// hashOfCaller stands for the key of a check with attributes, which only a node knows. It leaves out those that vary for
// one caller. If the policy counts by them, that costs forwards.
func hashOfCaller(check *Check) uint64 {
	hash := maphash.String(keySeed, check.Policy)
	for name, value := range check.Attributes {
		if name != "method" && name != "path" {
			hash += maphash.Comparable(keySeed, [2]string{name, value}) // a sum does not depend on the order
		}
	}
	return hash
}

func (it *item) hasAttributes() bool { return it.limits == nil }

// truncate removes the checks from index n on.
func (k *call) truncate(n int) {
	k.buf = k.buf[:k.items[n].from]
	clear(k.items[n:])
	k.items = k.items[:n]
}

// complete hands the call back to its caller, with either the decisions of n or an error. It
// returns false if the call was abandoned. The stream must not use the call afterwards.
func (k *call) complete(n *node, err error) bool {
	if k.parent != nil {
		return k.parent.completeFromChild(k, n, err)
	}
	k.decidedBy, k.err = n, err
	if !k.state.CompareAndSwap(waiting, responded) {
		return false
	}
	k.done <- struct{}{}
	return true
}

// isAbandoned reports whether the caller has stopped waiting.
func (k *call) isAbandoned() bool {
	for k.parent != nil {
		k = k.parent
	}
	return k.state.Load() == abandoned
}

// roundTrip sends a call and waits until it completes, its deadline passes, or ctx is done. After
// an error the call has no decisions. If owned is false, the call was abandoned and must not be
// used again.
func (c *Client) roundTrip(ctx context.Context, k *call, now int64) (owned bool, err error) {
	c.start(ctx, k, now)
	return c.await(ctx, k, now)
}

// start is the first half of roundTrip. A call that cannot be sent completes at once.
func (c *Client) start(ctx context.Context, k *call, now int64) {
	if err := c.enqueue(ctx, k, now); err != nil {
		k.complete(nil, err)
	}
}

func (c *Client) enqueue(ctx context.Context, k *call, now int64) error {
	switch {
	case ctx.Err() != nil:
		return c.failure(ctx.Err(), nil)
	case k.deadline <= now:
		return c.failure(context.DeadlineExceeded, nil)
	case !c.hasCandidateNode(now): // fail fast; the probes detect when a node recovers
		return c.noNode()
	}
	k.decisions = slices.Grow(k.decisions[:0], len(k.items))[:len(k.items)]
	if k.stream == nil {
		k.stream = c.streamFor(k)
	}
	if err := k.stream.push(k); err != nil {
		return c.failure(err, nil)
	}
	return nil
}

// await is the second half of roundTrip.
func (c *Client) await(ctx context.Context, k *call, now int64) (owned bool, err error) {
	defer func() {
		if err != nil {
			c.stats.failed.Add(uint64(len(k.items)))
		}
	}()
	k.timer.Reset(time.Duration(k.deadline - now))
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
	c.dropDenials(k) // even if abandoned: a node may apply the refund at any time from now on
	if abandons {
		return false, c.failure(err, k.stream.lastNode.Load())
	}
	return true, k.err
}
