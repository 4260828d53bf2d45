package node

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/side"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/local/tablecheck"
)

// A workspace is scratch memory that calls of Check reuse.
type workspace struct {
	limits     []table.LimitRequest // of the current check
	remote     []forwardedCheck     // checks that this node did not decide at once, in the request's order
	remoteKeys [8]uint64            // one-hash Bloom filter of the keys in remote

	deadline deadline // of the checks in remote

	counts *decisionCounts
	hasher *table.Hasher // hashed the keys of the request
	// isHashed says that the request is from CheckHashed.
	isHashed bool
	// isRecorded says that joined regions get the request's refunds, or have sent them.
	isRecorded bool

	// The hashes and locations of the next table.MaxPrefetch checks.
	keys      [table.MaxPrefetch]table.KeyHash
	locations [table.MaxPrefetch]table.Location
}

// Check decides the checks of a request. It decides those of this node's partitions locally, and
// forwards the others. It implements transport.Checker. A zero deadline means
// transport.DefaultTimeout. Stalls of this node extend the deadline.
func (n *Node) Check(r *transport.Request) {
	if n.ends.HasUndos() {
		n.awaitUndos(r)
	}
	if n.former.lastHit.Load() != 0 {
		n.carryFormerCounters(r)
	}
	w := n.workspaces.Get().(*workspace)
	now := n.decide(r, w, nil)
	w.counts.add(r.Decisions)
	n.workspaces.Put(w)
	for i := range r.Decisions {
		c, d := &r.Checks[i], &r.Decisions[i]
		d.Blocked = false // the memory may be reused from an earlier request
		if c.Waiter == nil {
			d.Turn = bucket.NoQueue
		} else if d.Turn == bucket.Queued && c.Waiter.Wake != nil {
			n.table.Sleepers.Add(c.Waiter.ID, c.Waiter.Wake)
		}
		if c.Tenant != nil && !r.Waits && d.Turn != bucket.Queued {
			n.recordCutBack(now, c, d)
		}
		if c.Pause > 0 {
			n.countPause(d)
		}
		if c.Op != bucket.Ask {
			n.stats.countJob(c, d)
			n.keepEnd(now, c, d)
		}
	}
}

// setDefaultDeadline sets the deadline of a request that has none. Local checks never pay for this
// clock read.
func setDefaultDeadline(r *transport.Request) {
	if r.Deadline.IsZero() {
		r.Deadline = time.Now().Add(transport.DefaultTimeout)
	}
}

// decide sets the decisions of a request, and returns the instant at which it began. hashes has
// those of the checks' keys, or is nil.
func (n *Node) decide(r *transport.Request, w *workspace, hashes []table.KeyHash) bucket.Instant {
	n.markActive()
	var unmarked []int
	if n.former.lastHit.Load() != 0 {
		unmarked = n.markResets(r, hashes)
	}
	w.remote = w.remote[:0]
	w.remoteKeys = [8]uint64{}
	w.hasher = n.hasher.Load()
	w.isHashed, w.isRecorded = hashes != nil, !r.Unrecorded
	n.prepareKeys(w, r.Checks, hashes, 0) // first, so that the memory loads while the clock is read
	now := n.watchdog.Instant()
	fresh := n.watchdog.IsFresh(now) // if not, the node may have stalled, and forward waits
	r.Decisions = grow(r.Decisions, len(r.Checks))
	for i := range r.Checks {
		if i > 0 && i%table.MaxPrefetch == 0 {
			n.prepareKeys(w, r.Checks, hashes, i)
		}
		c, key := &r.Checks[i], w.keys[i%table.MaxPrefetch]
		p := key.Partition(ring.Partitions)
		before := w.lastRemote(key)
		decided := false
		borrow := uint32(0)
		if fresh && before < 0 { // checks on one key take effect in order
			if rt := n.routes[p].Load(); rt.here() {
				decided = n.decideHere(now, rt, c, key, table.CheckID{}, p, w, &r.Decisions[i])
			} else {
				decided, borrow = n.decideFromCache(now, c, key, w, &r.Decisions[i])
			}
		}
		if !decided {
			w.remoteKeys[key.Key>>6%8] |= 1 << (key.Key % 64)
			w.remote = append(w.remote, forwardedCheck{index: i, partition: p, key: key, before: before, leaseWanted: borrow})
		}
	}
	if len(w.remote) > 0 {
		setDefaultDeadline(r)
		n.forward(now, r, w)
	}
	for _, i := range unmarked { // a carry could undo the reset, so its sender must repeat it
		n.applyFailureMode(&r.Checks[i], &r.Decisions[i])
	}
	return now
}

// prepareKeys puts the hashes of the keys from checks[from] on into the workspace.
func (n *Node) prepareKeys(w *workspace, checks []transport.Check, hashes []table.KeyHash, from int) {
	if hashes == nil {
		n.prefetchNext(w, checks[from:])
	} else {
		copy(w.keys[:], hashes[from:])
	}
}

// prefetchNext hashes the keys of the next checks. It prefetches the table entries of local keys,
// and the lease cache's demand counters of the others.
func (n *Node) prefetchNext(w *workspace, checks []transport.Check) {
	locations := w.locations[:0]
	for i := range min(len(checks), table.MaxPrefetch) {
		key := n.counterHash(w.hasher, checks[i].Key)
		w.keys[i] = key
		if p := key.Partition(ring.Partitions); n.routes[p].Load().here() {
			locations = append(locations, table.Location{Partition: p, Key: key.Key})
		} else if len(checks) > 1 {
			n.leases.Prefetch(key.Key)
		}
	}
	if len(locations) > 0 {
		n.table.Prefetch(locations)
	}
}

// jobOf returns the job of a check, as its holder knows it.
func (w *workspace) jobOf(c *transport.Check, key table.KeyHash) table.Job {
	if w.isHashed && c.Job != 0 {
		return table.Job{Op: max(c.Op, table.InSeries), ID: c.Job}
	}
	return tablecheck.JobOf(c, key)
}

// markRefund tells the holder that other regions make a refund too.
func (w *workspace) markRefund(c *transport.Check, limits []table.LimitRequest) {
	if c.Hits >= 0 || !w.isRecorded || !c.IsRefund() || c.Refundable != bucket.RefundableHits {
		return
	}
	for i := range limits {
		limits[i].Refundable = table.RefundsEverywhere
	}
}

// lastRemote returns the index in remote of the last check on the key, or -1.
func (w *workspace) lastRemote(key table.KeyHash) int {
	if w.remoteKeys[key.Key>>6%8]&(1<<(key.Key%64)) != 0 {
		for k := len(w.remote) - 1; k >= 0; k-- {
			if w.remote[k].key == key {
				return k
			}
		}
	}
	return -1
}

// decideHere decides a check of a partition whose route is local. It returns false if the partition
// is closed or frozen, or has not caught up after a split. id is that of an earlier attempt at
// another member, or 0.
func (n *Node) decideHere(
	now bucket.Instant, rt *route, c *transport.Check, key table.KeyHash, id table.CheckID, partition int, w *workspace,
	d *transport.Decision,
) bool {
	w.limits = tablecheck.AppendLimits(w.limits[:0], now, c, key)
	w.markRefund(c, w.limits)
	rt.holdWaiter(now, w.limits)
	d.Each = statesFor(d.Each, c)
	check := tablecheck.Check{Limits: w.limits, Job: w.jobOf(c, key), Hits: tablecheck.HitsOf(c), ID: id, Receipt: c.Receipt}
	verdict := side.Decide
	if s := n.split.Load(); s != nil && check.Asks() {
		verdict = n.decideInSplit(now, s, n.onSplit(c), partition, &check, &d.Outcome)
	} else if check.Decide(n.table.Partition(partition), now, &d.Outcome) != nil {
		verdict = side.Wait
	}
	if mayRefund(c) {
		n.leases.ClearDenials(key.Key)
	}
	switch verdict {
	case side.Wait:
		return false
	case side.Unavailable:
		n.applyFailureMode(c, d)
		return true
	}
	d.Holder = n.cfg.Name
	d.Epoch = rt.epoch
	d.Via = rt.via(now, w.limits)
	n.applyOnFull(c, d)
	return true
}

// via returns ViaClaimed for one window after a claim that may have lost hits. By then those hits
// would have expired anyway.
func (rt *route) via(now bucket.Instant, limits []table.LimitRequest) transport.Via {
	if rt.claimedAt != 0 {
		for i := range limits {
			if now.Sub(rt.claimedAt) < limits[i].Limit.Window.Longest() {
				return transport.ViaClaimed
			}
		}
	}
	return transport.ViaHolder
}

// holdWaiter keeps the order of waiters through a failover, in which their queue was lost.
func (rt *route) holdWaiter(now bucket.Instant, limits []table.LimitRequest) {
	if rt.claimedAt != 0 && len(limits) > 0 && limits[0].Waiter.ID != 0 {
		table.HoldWaiter(limits, max(now.Sub(rt.claimedAt), 0))
	}
}

// applyOnFull applies on_full if the holder had no capacity for the check's entry.
func (n *Node) applyOnFull(c *transport.Check, d *transport.Decision) {
	if d.Full {
		tablecheck.ApplyOnFull(n.cfg.OnFull, n.cfg.FailureMode, c, d)
	}
}

// applyFailureMode decides by failure_mode, because no node could decide the check.
func (n *Node) applyFailureMode(c *transport.Check, d *transport.Decision) {
	tablecheck.ApplyFailureMode(n.cfg.FailureMode, c, d)
}

// mayRefund reports whether the check may free hits, permits or a turn.
func mayRefund(c *transport.Check) bool {
	return c.Hits < 0 || c.Pause < 0 || c.Op == bucket.Settle || c.Op == bucket.Undo || (c.Waiter != nil && c.Waiter.Left == 0)
}

// isCacheable reports whether the lease cache can decide checks under these limits. A lease is a
// number of hits, a permit may be released at any moment, and only the holder can weigh tenants
// or assign a turn.
func isCacheable(limits []table.LimitRequest) bool {
	for i := range limits {
		if limits[i].Limit.Unit != bucket.Hits || limits[i].Tenant.ID != 0 || limits[i].Waiter.ID != 0 {
			return false
		}
	}
	return true
}

// statesFor returns memory for the states of all limits, or nil if the check does not request them.
func statesFor(old []bucket.State, c *transport.Check) []bucket.State {
	if !c.Each {
		return nil
	}
	return grow(old, len(c.Limits))
}

// grow returns a slice of length n. It reuses the memory of s if that is large enough.
func grow[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }
