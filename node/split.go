package node

import (
	"cmp"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/side"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/local/tablecheck"
)

// This file applies a network partition to checks. Package side decides whether there is one, and
// side/minority.go explains how a minority rejoins.

// HasMissedItsCluster reports whether the node knows that it has other members, and has met none since it started.
func (n *Node) HasMissedItsCluster() bool {
	return n.split.Load() != nil && len(n.Gossip().View().Members) == 1
}

// onSplit returns the check's on_split, or the node's if the check has none. If neither is set, a check that
// fails closed must not get its limit on two sides.
func (n *Node) onSplit(c *transport.Check) transport.OnSplit {
	switch set := cmp.Or(c.OnSplit, n.cfg.OnSplit); {
	case set != transport.SplitDefault:
		return set
	case cmp.Or(c.Unavailable, n.cfg.FailureMode) != transport.Deny:
		return transport.SplitFull
	case n.split.Load().IsHalf():
		// No side is a majority, so deny would close the rule everywhere, even if one of two nodes has only crashed.
		return transport.SplitShare
	}
	return transport.SplitDeny
}

// defaultOnSplit returns the on_split of a check that has no settings of its own.
func (n *Node) defaultOnSplit() transport.OnSplit { return n.onSplit(&transport.Check{}) }

// decideInSplit is the holder's on_split step: it decides a check that asks for hits while members are missing. It
// returns side.Decide if out has the outcome, and otherwise side.Unavailable or side.Wait.
func (n *Node) decideInSplit(
	now bucket.Instant, s *side.Split, o transport.OnSplit, partition int, c *tablecheck.Check, out *bucket.Outcome,
) side.Verdict {
	fitsAfterSplit := side.FitsWholeLimits(c.Hits, c.Limits)
	switch verdict := n.rejoin.effectOf(s, o, partition, c.Limits); verdict {
	case side.Unavailable, side.Wait:
		return verdict
	case side.NoShare:
		s.DenyNoShare(c.Limits, out)
		return side.Decide
	}
	if c.Decide(n.table.Partition(partition), now, out) != nil {
		return side.Wait // the partition is frozen or closed
	}
	if fitsAfterSplit {
		side.AllowRetry(out)
	}
	return side.Decide
}

// A rejoin is the state of a minority that checks read. Only the loop writes its first fields.
type rejoin struct {
	// resumed says that a stall has just ended. The silence of the others may be only this node's
	// own, so checks wait as they do while it rejoins.
	resumed   atomic.Bool
	rejoining atomic.Bool // Node.split is a minority, but the node hears a majority again
	caughtUp  [ring.Partitions]atomic.Bool

	usesDeny   atomic.Bool // a check has had on_split deny, or the node has started in a minority
	hasDecided atomic.Bool // a check in this minority has had an on_split that lets it decide
}

// setOnce sets a flag that many goroutines share, without writing to it again.
func setOnce(flag *atomic.Bool) {
	if !flag.Load() {
		flag.Store(true)
	}
}

// refuses reports whether this side decides no checks with this on_split, in any partition.
func (r *rejoin) refuses(s *side.Split, o transport.OnSplit) bool {
	if !s.DecidesNothing(o) {
		setOnce(&r.hasDecided)
		return false
	}
	setOnce(&r.usesDeny)
	return !r.rejoining.Load() && !r.resumed.Load()
}

// effectOf returns what a split means for a check of a partition that this node holds, and lowers the
// limits accordingly.
func (r *rejoin) effectOf(s *side.Split, o transport.OnSplit, partition int, limits []table.LimitRequest) side.Verdict {
	switch {
	case r.refuses(s, o):
		return side.Unavailable
	case !s.DecidesNothing(o):
		return s.LowerLimits(o, limits)
	case r.caughtUp[partition].Load():
		return side.Decide
	}
	return side.Wait
}
