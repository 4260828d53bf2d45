package node

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/sys/condtimer"
	"github.com/stint-limiter/stint/transport"
)

// A split is a suspected network partition: members are missing. The whole cluster is the
// membership from the last time that none was missing. Members that join in the meantime do not
// count.
//
// Gossip needs seconds to detect a missing member. The peer clients detect it sooner: a member that
// has not responded for half a second is missing. Heartbeats (heartbeat.go) make sure that idle
// clients get responses too. If other members hear all the silent ones, only links have failed, and
// there is no split (links.go).
type split struct {
	visible int // reachable members of the whole cluster, including this node; below whole, unless that is 0
	whole   int // 0: unknown, because the node began alone and has no other member's address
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

func (s *split) share(count uint32) uint32 {
	return uint32(uint64(count) * uint64(s.visible) / uint64(s.whole))
}

// denyNoShare denies a check because this side's share of a limit is 0. The caller may try again in
// a second: the network partition may be over then.
func (s *split) denyNoShare(limits []table.LimitRequest, o *bucket.Outcome) {
	clear(o.Each)
	*o = bucket.Outcome{By: slices.IndexFunc(limits, func(w table.LimitRequest) bool { return w.Limit.Count == 0 }), Each: o.Each}
	o.Retry, o.Reset = time.Second, time.Second
}

// wholeCluster remembers the membership from before a network partition. Only the loop uses it.
type wholeCluster struct {
	self       string
	maxSilence time.Duration   // a member that is silent for longer is missing
	members    map[string]bool // all members when none was missing, without those that have left since
	missing    []string        // the missing members at the last findSplit, sorted
}

// findSplit returns nil if no member is missing. heard returns when a member last responded, and
// whether it was removed. A removed member is not missing.
func (c *wholeCluster) findSplit(now time.Time, v *members.View, heard func(name string) (at time.Time, removed bool)) *split {
	present, next := map[string]bool{c.self: true}, map[string]bool{c.self: true}
	for _, m := range v.Members {
		if m.State == members.Left {
			delete(c.members, m.Name)
		}
		if at, _ := heard(m.Name); m.Name != c.self && m.Live() && now.Sub(at) <= c.maxSilence {
			present[m.Name] = true
			// A new member does not count yet. If the others could not reach it, they would take it
			// for a missing member that may be deciding.
			if c.members[m.Name] || (m.Serving && !m.Unreached) {
				next[m.Name] = true
			}
		}
	}
	c.missing = nil
	for name := range c.members {
		switch _, removed := heard(name); {
		case present[name]:
		case removed:
			delete(c.members, name)
		default:
			c.missing = append(c.missing, name)
		}
	}
	slices.Sort(c.missing)
	if len(c.missing) > 0 {
		return &split{len(c.members) - len(c.missing), len(c.members)}
	}
	c.members = next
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
	more := was != nil && (s == nil || s.visible > was.visible)
	heard := h.moreHeard.Observe(now, more)
	return !more || (heard >= t && (h.lastMerge == 0 || now-h.lastMerge >= t))
}

// updateSplit looks for missing members, and publishes the result in Node.split.
func (lp *loop) updateSplit() {
	heard := func(name string) (at time.Time, removed bool) {
		c := lp.contacts.get(name)
		return lp.lastResponse(c), c.removed
	}
	heardByAny := func(name string) (at time.Time, removed bool) {
		at, removed = heard(name)
		if seen := lp.contacts.get(name).seenByOthersAt; seen.After(at) {
			at = seen
		}
		return at, removed
	}
	s, was := lp.wholeCluster.findSplit(time.Now(), lp.view, heardByAny), lp.split.Load()
	if s != nil {
		// In a split only direct responses count. Otherwise two nodes that no relay connects could
		// both count a majority.
		s = lp.wholeCluster.findSplit(time.Now(), lp.view, heard)
	}
	lp.beganAlone = lp.beganAlone && len(lp.wholeCluster.members) == 1
	if lp.beganAlone {
		s = splitAlone(lp.view.OtherSeeds)
	}
	if s != nil || was != nil || lp.hasFailedLink() {
		lp.expectMerges()
	}
	if !lp.healing.mayReplace(lp.watchdog.Now(), mergeTime*lp.cfg.Timers.AnnounceEvery, s, was) {
		return
	}
	switch {
	case s == nil && was == nil, s != nil && was != nil && *s == *was:
		return
	case s == nil:
		lp.log.Info("all members are reachable, counters merged", "members", len(lp.wholeCluster.members))
	case lp.beganAlone: // already logged
	case lp.Phase() == Leaving: // most likely the whole cluster is stopping
	default:
		lp.log.Warn("members are unreachable", "missing", lp.wholeCluster.missing, "heard", s.visible, "of", s.whole,
			"without_one", lp.cfg.OnSplit.String(),
			"hint", "this may be a network partition; each rule's on_split applies")
	}
	lp.split.Store(s)
	if was == nil {
		lp.leases.Drop()
	}
}
