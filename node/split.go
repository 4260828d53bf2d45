package node

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/sys/condtimer"
	"github.com/stint-limiter/stint/transport"
)

// A split is a suspected network partition: members of the roster (roster.go) are missing.
//
// Gossip needs seconds to detect a missing member. The peer clients detect it sooner: a member that
// has not responded for half a second is missing. Heartbeats (heartbeat.go) make sure that idle
// clients get responses too. If other members hear all the silent ones, only links have failed, and
// there is no split (links.go).
type split struct {
	visible int // the seats of the members that this node reaches, and its own; below whole, unless that is 0
	whole   int // all seats; 0: unknown, because the node began alone and has no other member's address
	// hasFirstSeat is true for at most one side. See share.
	hasFirstSeat bool
}

// isMinority reports whether this side has at most half of the members. s may be nil.
func (s *split) isMinority() bool { return s != nil && (2*s.visible <= s.whole || s.whole == 0) }

// decidesNothing reports whether this side of the network partition decides no checks with this
// on_split.
func (s *split) decidesNothing(o transport.OnSplit) bool {
	switch o {
	case transport.SplitDeny:
		return s.isMinority()
	case transport.SplitShare:
		return s.whole == 0
	}
	return false
}

// allowsLeases reports whether checks with this on_split are decided as if no member were missing. s
// may be nil.
func (s *split) allowsLeases(o transport.OnSplit) bool {
	return s == nil || o == transport.SplitFull || (o == transport.SplitDeny && !s.isMinority())
}

// exceeds reports whether s has a larger share than o. Either may be nil.
func (s *split) exceeds(o *split) bool {
	switch {
	case s == nil || o == nil:
		return o != nil
	case o.whole == 0:
		return s.whole > 0 && s.visible > o.visible
	}
	return s.whole > 0 && s.visible*o.whole > o.visible*s.whole
}

const (
	// maxSilentAttempts is how long a member may be silent before it is missing, in
	// Timers.CheckTimeout: 500 ms at patience 1.
	maxSilentAttempts = 5
)

// A splitEffect is what a network partition means for a check.
type splitEffect uint8

const (
	splitDecide      splitEffect = iota // decide it, with the limits as lowerLimits has left them
	splitNoShare                        // deny it: this side's share of a limit is 0
	splitUnavailable                    // this side does not decide
	splitWait                           // this side will decide it shortly: see rejoin.go
)

// onSplit returns the check's on_split, or the node's if the check has none.
func (n *Node) onSplit(o transport.OnSplit) transport.OnSplit {
	if o == transport.SplitDefault {
		return n.cfg.OnSplit
	}
	return o
}

// lowerLimits lowers the limits to this side's share, if on_split is share.
func (s *split) lowerLimits(o transport.OnSplit, limits []table.LimitRequest) splitEffect {
	if s.decidesNothing(o) {
		return splitUnavailable
	}
	effect := splitDecide
	if o == transport.SplitShare {
		for i := range limits {
			l, floor := &limits[i].Limit, uint32(0)
			if limits[i].Shadow {
				floor = 1 // a share of 0 denies the check, and a shadow must not
			}
			l.Count, limits[i].Lowered = max(s.share(l.Count), floor), true
			if l.Burst > 0 {
				l.Burst = max(s.share(l.Burst), floor)
				if l.Burst == 0 {
					l.Count = 0
				}
			}
			if l.Count == 0 {
				effect = splitNoShare
			}
		}
	}
	return effect
}

// share returns this side's part of a COUNT or a burst, rounded down. Where that could leave every side with
// nothing, one side gets 1, and the sum still stays within the limit:
//
//   - A count of 1 goes to the majority, or to the half with the first seat. A smaller side cannot take it,
//     because the others may be a majority.
//   - Of a higher count, the others leave at least 1 by rounding down. The side with the first seat may take it.
func (s *split) share(count uint32) uint32 {
	share := uint32(uint64(count) * uint64(s.visible) / uint64(s.whole))
	isHalf := 2*s.visible == s.whole
	winsTie := s.hasFirstSeat && (isHalf || count > 1)
	if !s.isMinority() || winsTie {
		return max(share, min(count, 1))
	}
	return share
}

// denyNoShare denies a check because this side's share of a limit is 0. The caller may try again in
// a second: the network partition may be over then.
func (s *split) denyNoShare(limits []table.LimitRequest, o *bucket.Outcome) {
	clear(o.Each)
	*o = bucket.Outcome{By: slices.IndexFunc(limits, func(w table.LimitRequest) bool { return w.Limit.Count == 0 }), Each: o.Each}
	o.Retry, o.Reset = time.Second, time.Second
}

// fitsWholeLimits reports whether a check's hits are within its limits. Call it before lowerLimits.
func fitsWholeLimits(hits int64, limits []table.LimitRequest) bool {
	return !slices.ContainsFunc(limits, func(w table.LimitRequest) bool {
		return !w.Shadow && w.Limit.Unit == bucket.Hits && hits > int64(w.Limit.Most())
	})
}

// allowRetry corrects the outcome of such a check. It may exceed a share, but passes once the network has healed.
func allowRetry(o *bucket.Outcome) {
	if o.Never {
		o.Never = false
		o.Retry = max(o.Retry, time.Second)
	}
}

// countSide counts this node's side against the roster.
func (lp *loop) countSide() roster.Count {
	all := lp.roster.members
	isLive := func(name string) bool { // a member that gossip has declared dead is missing until it is back in the ring
		m, known := lp.view.Get(name)
		return m.Live() && known
	}
	count := lp.roster.Count(all, func(name string) bool {
		return all[name].Heard && (isLive(name) || lp.lastTick < lp.contacts.get(name).excusedUntil)
	})
	if count.IsWhole() {
		return count
	}
	// In a split only direct responses count. Otherwise two nodes that no relay connects could both
	// count a majority.
	return lp.roster.Count(all, func(name string) bool { return name == lp.cfg.Name || (lp.responds(name) && isLive(name)) })
}

// findSplit returns nil if no member is missing.
func (lp *loop) findSplit() *split {
	switch {
	case !lp.side.IsWhole():
		return &split{visible: lp.side.Ours, whole: lp.side.Whole, hasFirstSeat: lp.side.HasFirstSeat}
	case lp.roster.Exists(): // only a node without a roster has to guess from --join
	case lp.beganAlone:
		return splitAlone(lp.view.OtherSeeds)
	case !lp.describeJoin().SuggestsMajority():
		listed := lp.view.LiveSeeds
		if lp.view.IsSeed { // otherwise it may be new, and the other side has kept no share for it
			listed++
		}
		return &split{visible: listed, whole: listed + lp.view.SilentSeeds}
	}
	return nil
}

// splitAlone returns the split of a node that began to serve alone. addresses is the number of
// other members that its seeds resolve to. If there are none, the size of the cluster is unknown.
func splitAlone(addresses int) *split {
	if addresses == 0 {
		return &split{visible: 1}
	}
	return &split{visible: 1, whole: 1 + addresses}
}

// mergeTime is how long a side keeps to its share after more members become reachable, in
// Timers.AnnounceEvery. Each merged return restarts the time. A network partition heals like this:
//
//  1. Both sides hear each other at once. Each still has a holder for the same partition, which
//     knows only the hits of its own side.
//  2. Within AnnounceEvery the holders hear of each other, and the lower one steps down.
//  3. It returns what was spent on its side.
//
// If both sides granted the whole limit at step 1, they would admit it twice.
const mergeTime = 3

// healing delays the end of a network partition until all returned entries are merged. Only the
// loop uses it.
type healing struct {
	moreHeard condtimer.Timer // more members are heard than Node.split says
	lastMerge time.Duration   // when returned entries were last merged; 0: never
}

// mayReplace reports whether split s may replace split was; nil means that no member is missing. A
// loss of members takes effect immediately, a gain only after the time t.
func (h *healing) mayReplace(now, t time.Duration, s, was *split) bool {
	more := s.exceeds(was)
	heard := h.moreHeard.Observe(now, more)
	return !more || (heard >= t && (h.lastMerge == 0 || now-h.lastMerge >= t))
}

// updateSplit looks for missing members, and publishes the result in Node.split.
func (lp *loop) updateSplit() {
	if lp.Phase() == Starting {
		return // it has yet to connect to the members, and the holders apply on_split to its checks
	}
	lp.beganAlone = lp.beganAlone && len(lp.servingMembers()) == 1
	lp.side = lp.countSide()
	s, was := lp.findSplit(), lp.split.Load()
	if s != nil || lp.mayBeApart() {
		lp.expectMerges()
	}
	if !lp.healing.mayReplace(lp.watchdog.Now(), mergeTime*lp.cfg.Timers.AnnounceEvery, s, was) {
		return
	}
	switch {
	case s == nil && was == nil, s != nil && was != nil && *s == *was:
		return
	case s == nil:
		lp.log.Info("all members are reachable, counters merged", "members", lp.side.Whole)
	case lp.beganAlone: // already logged
	case lp.Phase() == Leaving: // most likely the whole cluster is stopping
	default:
		lp.log.Warn("members are unreachable", "missing", lp.side.Missing, "heard", s.visible, "of", s.whole,
			"without_one", lp.cfg.OnSplit.String(),
			"hint", "this may be a network partition; each rule's on_split applies")
	}
	lp.split.Store(s)
	lp.gossipOwnState()
}
