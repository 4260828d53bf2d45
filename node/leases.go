package node

import (
	"context"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/lease"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/local/tablecheck"
)

// Before a node forwards a check, it consults its lease cache (package lease). The cache has hits
// that holders have leased to this node, and denials that cannot have changed yet. The node uses it
// only if
//
//   - the last tick is fresh: otherwise another member may have claimed the partition;
//   - on_split neither lowers the check's limits nor forbids a decision;
//   - no earlier check on the same key in the request is in flight (workspace.lastRemote): that may
//     be a refund, which this check must see.

// allowsLeases reports whether missing members leave the check's limits as they are.
func (n *Node) allowsLeases(c *transport.Check) bool {
	s := n.split.Load()
	return s == nil || s.AllowsLeases(n.onSplit(c))
}

// mayUseCache reports whether the lease cache may be able to decide the check. If so, it leaves the
// check's limit requests in w.
func (n *Node) mayUseCache(now bucket.Instant, c *transport.Check, key table.KeyHash, w *workspace) bool {
	if c.Hits <= 0 || c.Op != bucket.Ask || !n.leases.Has(key.Key) || !n.allowsLeases(c) {
		return false
	}
	w.limits = tablecheck.AppendLimits(w.limits[:0], now, c, key)
	return isCacheable(w.limits)
}

// decideFromCache decides a check of a remote partition from the lease cache, if possible. If not,
// borrow is the size of the lease to request with the check.
func (n *Node) decideFromCache(
	now bucket.Instant, c *transport.Check, key table.KeyHash, w *workspace, d *transport.Decision,
) (decided bool, borrow uint32) {
	if !n.mayUseCache(now, c, key, w) {
		return false, 0
	}
	d.Each = statesFor(d.Each, c)
	var from lease.HoldID
	a, borrow := n.leases.Decide(now, w.limits, uint32(c.Hits), &d.Outcome, &from)
	switch a {
	case lease.FromLease:
		d.Via = transport.ViaLease
	case lease.FromDenial:
		d.Via = transport.ViaDeniedCache
	default:
		return false, borrow
	}
	d.Holder, d.Epoch = from.Holder, from.Epoch
	return true, 0
}

// decideFromLease decides a check that the holder has denied although this node still has a lease:
// the check was forwarded only to renew it.
func (n *Node) decideFromLease(c *transport.Check, f *forwardedCheck, d *transport.Decision) bool {
	if f.leaseWanted == 0 || f.peerCheck.Outcome.Allowed || f.peerCheck.Outcome.Paused || !n.allowsLeases(c) {
		return false
	}
	now := n.watchdog.Instant()
	d.Each = statesFor(d.Each, c)
	var from lease.HoldID
	if !n.watchdog.IsFresh(now) || !n.leases.DecideFromLease(now, f.peerCheck.Limits, uint32(c.Hits), &d.Outcome, &from) {
		return false
	}
	d.Via = transport.ViaLease
	d.Holder = from.Holder
	d.Epoch = from.Epoch
	return true
}

// Denied reports whether one of the checks is certain to be denied, without contacting another
// member. Nothing is spent. The decisions of such checks are set, and the others are marked as not
// evaluated. It implements transport.Denier.
func (n *Node) Denied(r *transport.Request) (denied bool) {
	now, hasher := n.watchdog.Instant(), n.hasher.Load()
	if !n.watchdog.IsFresh(now) {
		return false
	}
	w := n.workspaces.Get().(*workspace)
	defer n.workspaces.Put(w)
	for i := range r.Checks {
		c := &r.Checks[i]
		key := n.counterHash(hasher, c.Key)
		var denial bucket.Outcome
		var from lease.HoldID
		if !n.mayUseCache(now, c, key, w) || n.routes[key.Partition(ring.Partitions)].Load().here() {
			continue
		}
		// Another check may be a violation. Only its holder can tell, and lock the caller out.
		if locksOut(r.Checks[:i]) || locksOut(r.Checks[i+1:]) ||
			!n.leases.DecideFromDenial(now, w.limits, uint32(c.Hits), &denial, &from) {
			continue
		}
		if !denied {
			r.Decisions = grow(r.Decisions, len(r.Checks))
			for k := range r.Decisions {
				r.Decisions[k] = transport.Decision{
					Outcome: bucket.Outcome{By: -1, Each: r.Decisions[k].Each[:0]},
					Via:     transport.ViaDeniedCache,
				}
			}
		}
		denied = true
		d := &r.Decisions[i]
		denial.Each = d.Each
		d.Outcome = denial
		d.Holder = from.Holder
		d.Epoch = from.Epoch
		w.counts.add(r.Decisions[i : i+1])
	}
	return denied
}

// locksOut reports whether one of the checks has a limit with a lockout.
func locksOut(checks []transport.Check) bool {
	for i := range checks {
		if slices.ContainsFunc(checks[i].Limits, func(l transport.Limit) bool { return l.LocksOut() }) {
			return true
		}
	}
	return false
}

// leaseToRequest returns the size of the lease to request with a check.
func (n *Node) leaseToRequest(now bucket.Instant, c *transport.Check, limits []table.LimitRequest) uint32 {
	if c.Hits <= 0 || c.Op != bucket.Ask || !n.allowsLeases(c) || !isCacheable(limits) {
		return 0
	}
	return n.leases.HitsToBorrow(now, limits, uint32(c.Hits))
}

// cacheResponse updates the lease cache with a holder's response.
func (n *Node) cacheResponse(c *transport.Check, f *forwardedCheck) {
	pc := f.peerCheck
	if pc.Outcome.Paused {
		n.leases.EndLeases(f.key.Key)
	}
	switch {
	case mayRefund(c) || c.Op == bucket.Charge || c.Pause > 0: // the last two make the wait longer
		n.leases.ClearDenials(f.key.Key)
		return
	case c.Op != bucket.Ask || !isCacheable(pc.Limits):
		return
	}
	o := &pc.Outcome
	from := lease.HoldID{Holder: pc.Holder, Epoch: pc.HoldEpoch}
	known := n.leases.Has(f.key.Key)
	if o.Allowed && known {
		n.leases.AddLeasedHits(n.clock.Now(), pc.Limits, o)
	}
	if pc.Hits == 0 || f.sentAs != toHolder {
		return // only responses that come straight from the holder are cached
	}
	if !o.Allowed {
		if n.allowsLeases(c) && isStableDenial(c.Limits, o) && !mayBeOutlasted(c, o) {
			n.leases.AddDenial(f.requestStart, n.clock.Now(), pc.Limits, uint32(pc.Hits), o, from)
		}
	} else if known {
		n.leases.ClearDenial(pc.Limits, uint32(pc.Hits))
	}
	if l := &pc.Lease; l.Hits > 0 {
		grant := lease.Grant{Hits: l.Hits, Term: l.TTL, Receipt: l.Receipt, From: from}
		n.leases.AddLease(f.requestStart, n.clock.Now(), pc.Limits, grant, o)
	} else if pc.LeaseWanted > 0 {
		n.leases.LeaseRefused(n.clock.Now(), pc.Limits)
	}
}

// returnLateLease schedules the return of a lease that arrived after its check had expired. The
// zero lease.RequestStart makes it expire immediately.
func (n *Node) returnLateLease(limits []table.LimitRequest, l peer.Lease, from lease.HoldID) {
	grant := lease.Grant{Hits: l.Hits, Term: l.TTL, Receipt: l.Receipt, From: from}
	n.leases.AddLease(lease.RequestStart{}, n.clock.Now(), limits, grant, nil)
}

// storeLateDenial caches a denial that arrived after its check had expired. Without it, a node
// whose callers wait less than a round trip would never deny anything. The check's limits are gone
// by now, so the check must have been of one rule. The denial is then stable if nothing remains
// (see isStableDenial).
func (n *Node) storeLateDenial(
	limits []table.LimitRequest, hits uint32, denial *bucket.Outcome, from lease.HoldID, sentAt time.Time,
) {
	if denial.Remaining == 0 && isCacheable(limits) && n.split.Load() == nil {
		n.leases.AddDenial(n.leases.StartRequest(n.clock.At(sentAt)), n.clock.Now(), limits, hits, denial, from)
	}
}

// isOneRule reports whether the limits are only ever spent together.
func isOneRule(limits []transport.Limit) bool {
	for i := 1; i < len(limits); i++ {
		if l := &limits[i]; l.Policy == "" || l.Policy != limits[0].Policy || l.Rule != limits[0].Rule {
			return false
		}
	}
	return true
}

// isStableDenial reports whether the numbers in a denial stay true whatever others spend. Two kinds
// of limits cannot change: an exhausted one, and the others of its rule, which are only spent
// together with it.
func isStableDenial(limits []transport.Limit, o *bucket.Outcome) bool {
	if o.By < 0 {
		return false
	}
	by := &limits[o.By]
	if !by.IsBlock() && o.Remaining > 0 {
		return false
	}
	for i := range o.Each {
		l := &limits[i]
		if o.Each[i].Remaining > 0 && !l.IsBlock() &&
			(l.Policy == "" || l.Policy != by.Policy || l.Rule != by.Rule) {
			return false
		}
	}
	return true
}

// mayBeOutlasted reports whether another rule of a denied check may come to deny it for longer.
// Requests that match only that rule continue to spend under it.
func mayBeOutlasted(c *transport.Check, o *bucket.Outcome) bool {
	by := &c.Limits[o.By]
	return !o.Never && slices.ContainsFunc(c.Limits, func(l transport.Limit) bool {
		return (l.Policy != by.Policy || l.Rule != by.Rule) && l.MayDenyFor(c.Hits, o.Retry)
	})
}

// sweepLeases returns the unused hits of expired leases. It runs on each tick, and a later tick
// picks up what cannot be returned now.
func (n *Node) sweepLeases() {
	if n.leases.Sweep(n.clock.Now()) {
		select {
		case n.returning <- struct{}{}:
			n.clientUsers.Go(func() { n.returnUnused(context.Background()) })
		default:
		}
	}
}

// closeLeases returns all leases and requests no more, because the node is leaving.
func (n *Node) closeLeases(ctx context.Context) {
	n.leases.Close()
	select {
	case n.returning <- struct{}{}:
		n.returnUnused(ctx)
	case <-ctx.Done():
	}
}

const maxReturnsPerCall = 512

// returnUnused returns unused hits to their holders. If a message gets no response, the holder may
// or may not have counted it. A retry could refund the hits twice and exceed the limit, so they
// stay spent. A message is retried only if the holder has certainly not counted it. The caller must
// have acquired n.returning.
func (n *Node) returnUnused(ctx context.Context) {
	defer func() { <-n.returning }()
	n.unused = n.leases.TakeUnused(n.unused)
	for pending := n.unused; len(pending) > 0; {
		batch := pending[:min(len(pending), maxReturnsPerCall)]
		pending = pending[len(batch):]
		call := peer.GetCall(len(batch))
		began := time.Now()
		deadline, stalled := began.Add(transport.DefaultTimeout), n.stalledBy(began)
		if last, ok := ctx.Deadline(); ok && last.Before(deadline) {
			deadline = last
		}
		for i := range batch {
			r, pc := &batch[i], &call.Checks[i]
			pc.Limits = append(call.NewLimits(len(r.Limits()))[:0], r.Limits()...)
			pc.Partition = uint16(pc.Limits[0].ID.Partition(ring.Partitions))
			pc.Epoch = r.From.Epoch
			pc.Hits = -int64(r.Hits)
			pc.Receipt = r.Receipt
			pc.ReturnsLease = true
			pc.Deadline, pc.Stalled = deadline, stalled
			n.contacts.get(r.From.Holder).send(pc)
		}
		call.Wait()
		for i := range batch {
			switch pc := &call.Checks[i]; {
			case pc.Code == peer.Decided && pc.Outcome.Allowed:
				n.leases.CountReturned(batch[i].Hits)
			case pc.Code == peer.TryAgain, pc.Code == peer.Unsent:
				n.leases.PutBack(&batch[i]) // it is sent again with the next tick
			default:
				n.leases.CountLost(batch[i].Hits)
			}
		}
		call.Release()
	}
}

// grantLease adds a lease to the response. It spends the hits first, so they stay spent if the
// response is lost.
func (n *Node) grantLease(now bucket.Instant, part *table.Partition, e *peer.Entry, a *peer.Result) {
	if a.Outcome.By < 0 {
		return
	}
	members := 1
	if r := n.ring.Load(); r != nil {
		members = len(r.Names())
	}
	hits := lease.GrantSize(a.Outcome.Limit, a.Outcome.Remaining, e.LeaseWanted, uint32(e.Hits), members)
	if hits == 0 {
		return
	}
	var out bucket.Outcome
	granted, term, err := part.Lease(now, e.Limits, hits, lease.Term-table.LeaseReturnTime, &out)
	if err != nil || granted == 0 {
		return
	}
	a.Lease = peer.Lease{Hits: granted, TTL: term, Receipt: out.Receipt}
	n.stats.leasesGranted.Add(1)
	n.stats.hitsLeased.Add(uint64(granted))
}
