package node

import (
	"maps"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/startup"
	"github.com/stint-limiter/stint/ring"
)

// updateView updates the links, the ring and the state machine from the current view:
//
//	view ──► links to members ──► ring ──► hold.ViewChanged ──► gossip this node's state
//
// Each step may end it early: the ring is built in another goroutine, and useRing calls updateView
// again.
func (lp *loop) updateView() {
	lp.view = lp.cfg.Gossip.View()
	lp.followHashKey()
	lp.followReleases()
	lp.side.ViewChanged(lp.view)
	lp.applySide()
	lp.updateLinks()
	lp.comparePatience()
	lp.compareTimeZones()
	lp.reportSeeds()
	lp.comparePolicies()
	names, zones := ringMembers(lp.view, lp.cfg.Name, lp.Phase() == Leaving || lp.reachability.mustStayOut(lp.contactState()))
	r := lp.ring.Load()
	// There are no names if this node is the only member and is leaving.
	if len(names) > 0 && (r == nil || !r.Is(names, zones)) {
		lp.buildRing(names, zones)
	}
	if r == nil {
		return
	}
	if lp.Phase() == Starting && slices.Equal(r.Names(), names) && lp.reachability.mayServe(lp.contactState()) {
		how := lp.side.MayBegin(lp.observe(), uint64(r.ID()))
		lp.applySide()
		// Begin fails if the next view has another hash key.
		if how != startup.Wait && lp.cfg.HashKey.Begin(lp.hashKey.Hasher) {
			lp.beginServing(how)
		}
	}
	lp.confirmHashKey()
	if e := lp.viewChanged(r); !e.IsRepeat || lp.lastTick-lp.appliedView.at >= repeatView {
		lp.appliedView = appliedView{e, r, lp.lastTick}
		lp.step(e)
	}
	lp.gossipOwnState()
}

// gossipOwnState tells the members of this node's state. It has none before its first ring.
func (lp *loop) gossipOwnState() {
	r := lp.ring.Load()
	if r == nil {
		return
	}
	local := lp.side.Local()
	local.RingID = uint64(r.ID())
	local.Unreached = lp.reachability.isUnreached(lp.contactState())
	local.Policies = lp.policies.digest()
	lp.cfg.Gossip.SetLocal(local)
}

// An appliedView is the view that the state machine last received.
type appliedView struct {
	hold.ViewChanged
	ring *ring.Ring
	at   time.Duration
}

// repeatView is how often the state machine may receive an unchanged view.
const repeatView = time.Second

// isSame reports whether the state machine has this view already. After a ring change, every member
// gossips the new ring's ID, which the state machine does not use. In a cluster of 300 that produces
// hundreds of views.
func (t *appliedView) isSame(r *ring.Ring, e hold.ViewChanged) bool {
	return r == t.ring && e.Zone == t.Zone && e.MayHold == t.MayHold && e.Alone == t.Alone &&
		slices.Equal(e.Members, t.Members) && maps.Equal(e.Left, t.Left)
}

// viewChanged returns the event that tells the state machine of the view and the ring.
func (lp *loop) viewChanged(r *ring.Ring) hold.ViewChanged {
	self, _ := lp.view.Get(lp.cfg.Name)
	e := hold.ViewChanged{
		Zone:       self.Zone,
		Home:       r.Home,
		Successors: r.Successors,
		Left:       map[string]uint64{},
		MayHold:    lp.Phase() == Serving || lp.Phase() == Leaving,
		Alone:      lp.side.IsAlone(),
	}
	for _, m := range lp.view.Members {
		switch {
		case m.Name == lp.cfg.Name:
		case m.State == members.Left:
			e.Left[m.Name] = m.StartID
		case m.Live():
			p := hold.Peer{Name: m.Name, StartID: m.StartID, Leaving: m.Leaving, Serving: m.Serving, Zone: m.Zone}
			// A restarted member may have sent messages before gossip reports the restart.
			if l := lp.contacts.get(m.Name).link.Load(); l != nil {
				p.StartID = max(p.StartID, l.StartID)
			}
			p.Unlisted = p.StartID != m.StartID
			e.Members = append(e.Members, p)
		}
	}
	e.IsRepeat = lp.appliedView.isSame(r, e)
	return e
}

// keepLink is how long this node keeps the link to a member that is dead and silent.
const keepLink = 30 * time.Second

// updateLinks opens links to all members that may exist, and closes the others. It keeps links to
// recently dead members, which may only be behind a network partition. When they return, the first
// messages report which partitions they hold.
func (lp *loop) updateLinks() {
	keep := map[string]bool{}
	isNamesake := lp.side.IsNamesake()
	for _, m := range lp.view.Members {
		c := lp.contacts.get(m.Name)
		if m.Live() {
			c.goneAt = 0
		} else if c.goneAt == 0 {
			c.goneAt = max(lp.lastTick, 1)
		}
		// The refusals at the address of a process that has exited show that it has not restarted.
		isLongDead := c.goneAt != 0 && lp.lastTick-c.goneAt > keepLink && !lp.side.HasExited(m.Name, m.StartID)
		if m.Name == lp.cfg.Name || m.State == members.Left || lp.side.IsRemoved(m.Name) || isLongDead {
			continue
		}
		if isNamesake && !m.Live() { // one packet from this later run would make the member refuse the earlier node
			continue
		}
		lp.meetMember()
		keep[m.Name] = true
		if err := lp.contacts.connect(peer.Member{Name: m.Name, StartID: m.StartID}, m.PeerAddr); err != nil {
			lp.log.Error("cannot create peer connection", "member", m.Name, "error", err,
				"hint", "checks for its partitions cannot be forwarded")
		}
	}
	lp.contacts.closeAllBut(keep, lp.awaitResponses)
}

// awaitResponses waits as long as the checks in flight on a link may take: for the batch ahead of
// them, and for their own. A member that has announced its leave still responds. Without the
// response a refund would fail, and another check could count twice.
func (n *Node) awaitResponses() {
	select {
	case <-time.After(2 * n.checkTimeout()):
	case <-n.stop:
	}
}

// ringMembers returns the members of the ring: all that are live, reachable and not leaving.
// Starting nodes are included, so their partitions wait at the current holders and move only once.
// zones has the zones of the members that set one. out excludes this node.
func ringMembers(v *members.View, self string, out bool) (names []string, zones map[string]string) {
	zones = map[string]string{}
	for _, m := range v.Members {
		if (m.Name == self && out) || (m.Name != self && (!m.Live() || m.Leaving || m.Unreached)) {
			continue
		}
		names = append(names, m.Name)
		if m.Zone != "" {
			zones[m.Name] = m.Zone
		}
	}
	return names, zones
}

// buildRing builds a ring in another goroutine. With many members this takes longer than a tick,
// and the node would appear stalled.
func (lp *loop) buildRing(names []string, zones map[string]string) {
	if lp.buildingRing {
		return // useRing calls updateView, which calls buildRing again if needed
	}
	lp.buildingRing = true
	lp.background.Go(func() {
		r, err := lp.cfg.buildRing(lp.ring.Load(), names, zones)
		if err != nil {
			lp.log.Error("cannot build hash ring", "members", len(names), "error", err)
		}
		lp.queue.runInLoop(func(lp *loop) { lp.useRing(r) })
	})
}

// useRing activates a ring. r is nil if it could not be built.
func (lp *loop) useRing(r *ring.Ring) {
	lp.buildingRing = false
	if r == nil {
		return
	}
	lp.ring.Store(r)
	lp.log.Info("ring", "id", r.ID().String(), "members", r.Names())
	lp.updateView()
}
