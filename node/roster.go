package node

import (
	"hash/fnv"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/sys/condtimer"
)

// This file connects package roster to gossip and to the peer clients. split.go counts against the
// roster.

// rosterState is the loop's part of the roster.
type rosterState struct {
	*roster.Keeper
	members     roster.Members // as of the last updateRoster
	steppedWith roster.Members // as of the last Keeper.Step
	holders     []string       // Keeper.Holders when digest was current
	digest      uint64
	file        *rosterFile // nil without Config.Data

	stored roster.Stored // as the node has loaded it
	// isColdStart says that the starting node has seen other members, of which none served.
	isColdStart bool
	// isGuessed says that the nodes have started without a roster: see describeGuess.
	isGuessed bool
	// formerPeers has the other members of the node's last run. After a restart of the whole cluster, unreturned
	// has those that are not back.
	formerPeers, unreturned []string
	// deaths has the members that have died, until they are back or replaced. See lost.go.
	deaths []LostMember

	awaited     condtimer.Timer // a starting node lacks only the roster
	unconfirmed condtimer.Timer // a member lacks the roster of a leaving node
}

// newcomerGrace is how long a new holder of a seat does not count as missing, in Timers.AnnounceEvery.
// The roster may travel faster than the gossip that has the member's address.
const newcomerGrace = 3

// startRoster loads the stored roster. A node that has nobody to join is a cluster of its own,
// whatever it was before.
func (lp *loop) startRoster() {
	r := &lp.roster
	var stored roster.Stored
	if lp.cfg.Data != "" {
		r.file, stored = openRosterFile(lp.cfg.Data, lp.cfg.Name, lp.log)
	}
	if lp.startup.NobodyToJoin() {
		stored = roster.Stored{}
	}
	r.Keeper = roster.NewKeeper(roster.Config{Self: lp.cfg.Name, Settle: lp.cfg.Timers.AnnounceEvery, NewOrigin: lp.newOrigin}, stored.Roster)
	r.members = roster.Members{}
	r.stored = stored
	r.formerPeers = stored.Peers
	if stored.Node == 0 { // release 0.6.0 has stored only the seats
		r.formerPeers = r.Holders()
	}
}

// newOrigin returns the time, with a hash of the node's name in its lowest bits.
func (n *Node) newOrigin() uint64 {
	h := fnv.New32a()
	h.Write([]byte(n.cfg.Name))
	return uint64(time.Now().UnixNano())&^math.MaxUint16 | uint64(h.Sum32()&math.MaxUint16) | 1
}

// updateRoster makes the changes of the roster that are due, and exchanges it with the members.
func (lp *loop) updateRoster() {
	r := &lp.roster
	lp.followRoster()
	lp.describeMembers()
	lp.dropReturned()
	if lp.Phase() == Starting && r.members.CountResponding() > 1 && len(lp.servingMembers()) == 1 {
		r.isColdStart = true
	}
	if lp.view.OtherSeeds > 0 && lp.view.SilentSeeds == 0 {
		r.isGuessed = false // no seed was behind a network partition, so the guess was right
	}
	if r.IsAtRest() && lp.Phase() == Serving && maps.Equal(r.members, r.steppedWith) {
		return
	}
	r.steppedWith = maps.Clone(r.members)
	lp.foundRosterIfDue(false)
	r.Step(lp.lastTick, r.members, lp.sendRoster)
	lp.followRoster()
}

func (lp *loop) sendRoster(to string, m *roster.Message) {
	lp.post(to, &control.Roster{Message: *m})
}

// describeMembers fills rosterState.members.
func (lp *loop) describeMembers() {
	all, now := lp.roster.members, time.Now()
	clear(all)
	for _, name := range lp.roster.holders { // gossip may not know them, for example after a restart of all nodes
		c := lp.contacts.get(name)
		all[name] = roster.Member{Heard: lp.lastTick < c.excusedUntil, Removed: c.removed}
	}
	for _, m := range lp.view.Members {
		c, responds := lp.contacts.get(m.Name), lp.responds(m.Name)
		member := roster.Member{
			ID:       m.ID,
			ClosedID: c.closedID,
			StartID:  m.StartID,
			Responds: responds,
			Heard:    responds || now.Sub(c.seenByOthersAt) <= lp.maxSilence || lp.lastTick < c.excusedUntil,
			Dead:     m.State == members.Dead,
			Serving:  m.Live() && m.Serving && !m.Unreached,
			Leaving:  m.Leaving,
			Exited:   c.exitedRun == m.StartID,
			Left:     m.State == members.Left,
			Removed:  c.removed,
		}
		if l := c.link.Load(); l != nil && l.StartID != m.StartID { // gossip does not list this run yet
			member.Serving = false
			member.Responds = false
		}
		all[m.Name] = member
	}
	all[lp.cfg.Name] = roster.Member{ID: all[lp.cfg.Name].ID, Responds: true, Heard: true, Leaving: lp.Phase() == Leaving,
		Serving: lp.Phase() == Serving && !lp.reachability.outOfRings}
}

// followRoster acts on a change of the roster.
func (lp *loop) followRoster() {
	r := &lp.roster
	current, digest := r.Roster()
	lp.saveRoster()
	if g, ok := lp.cfg.Gossip.(clusterKeeper); ok && lp.view.Cluster == 0 && lp.Phase() == Serving {
		g.FoundCluster(current.Origin) // the same on all nodes that inherit a roster from release 0.6.0
	}
	if digest == r.digest {
		return
	}
	r.digest = digest
	was, holders := r.holders, r.Holders()
	r.holders = holders
	if slices.Equal(was, holders) {
		return
	}
	lp.log.Info("roster", "members", holders)
	// A minority must not become a majority through members that it has never heard. A majority must not
	// become a minority through those that get their seats while a network partition heals.
	if lp.Phase() != Serving || lp.split.Load().isMinority() {
		return
	}
	for _, name := range holders {
		if _, found := slices.BinarySearch(was, name); !found && !lp.responds(name) {
			lp.contacts.get(name).excusedUntil = lp.lastTick + newcomerGrace*lp.cfg.Timers.AnnounceEvery
		}
	}
}

// servingMembers returns this node, and the members that serve and respond to it.
func (lp *loop) servingMembers() []string { return lp.roster.members.Serving(lp.cfg.Name) }

// describeJoin returns what the addresses in --join say about the cluster.
func (lp *loop) describeJoin() roster.Join {
	v := lp.view
	addresses := 1 + v.OtherSeeds - v.FormerSeeds
	return roster.Join{
		Addresses:    addresses,
		Live:         v.LiveSeeds,
		Silent:       v.SilentSeeds,
		IsDiscovered: v.IsSeed && addresses > len(v.Seeds),
		IsFirst:      lp.beganFirst,
	}
}

func (lp *loop) foundRosterIfDue(isColdStart bool) {
	reason := lp.roster.FoundIfDue(lp.roster.members, roster.Start{
		Join:            lp.describeJoin(),
		Stored:          lp.roster.stored.Roster,
		FormerAddresses: lp.roster.stored.JoinAddresses,
		IsCold:          isColdStart,
		HasWaited:       time.Since(lp.servingSince) >= lp.cfg.Timers.AnnounceEvery,
	})
	if reason != roster.NotFounded {
		lp.log.Info("new roster", "because", string(reason))
	}
}

// hasInheritedRoster reports whether a starting node knows on which side of a network partition it
// is. It waits briefly for members that gossip lists, but that have not responded yet.
func (lp *loop) hasInheritedRoster() bool {
	lp.updateRoster()
	isSilent := func(m members.Member) bool {
		return m.Live() && (m.Serving || lp.roster.HasSeat(m.Name)) && !lp.roster.members[m.Name].Responds
	}
	isComplete := (slices.ContainsFunc(lp.servingMembers(), lp.roster.HasReported) || lp.roster.HaveAllReported(lp.roster.members)) &&
		!slices.ContainsFunc(lp.view.Members, isSilent)
	return isComplete || lp.roster.awaited.Observe(max(lp.lastTick, 1), true) >= 2*lp.maxSilence
}

// beginWithRoster runs when the node begins to serve. If no cluster was running, the stored rosters may
// not describe the nodes that have started.
func (lp *loop) beginWithRoster() {
	r := &lp.roster
	if r.isColdStart || lp.beganAlone {
		r.unreturned = slices.Clone(r.formerPeers)
	}
	if r.isColdStart {
		r.isGuessed = !r.Exists()
		lp.foundRosterIfDue(true)
		lp.followRoster()
	}
}

// hasHandedOverSeats reports whether the members know what became of a leaving node's seats, or have
// had the time for it.
func (lp *loop) hasHandedOverSeats() bool {
	lp.updateRoster()
	isKnown := lp.roster.IsKnownToAll(lp.roster.members)
	return lp.roster.unconfirmed.Observe(lp.lastTick, !isKnown) >= lp.cfg.Timers.AnnounceEvery || isKnown
}
