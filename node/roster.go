package node

import (
	"fmt"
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

	stored roster.Roster // as the node has loaded it
	// isColdStart says that the starting node has seen other members, of which none served.
	isColdStart bool
	// guessedUntil is set if the nodes have started without a roster: see rosterWarning.
	guessedUntil time.Duration

	awaited     condtimer.Timer // a starting node lacks only the roster
	unconfirmed condtimer.Timer // a member lacks the roster of a leaving node
}

// newcomerGrace is how long a new holder of a seat does not count as missing, in Timers.AnnounceEvery.
// The roster may travel faster than the gossip that has the member's address.
const newcomerGrace = 3

// startRoster loads the stored roster. A node that has nobody to join is a cluster of its own,
// whatever it was before.
func (lp *loop) startRoster() {
	var stored roster.Roster
	if lp.cfg.Data != "" {
		lp.roster.file, stored = openRosterFile(lp.cfg.Data, lp.cfg.Name, lp.log)
	}
	if lp.startup.NobodyToJoin() {
		stored = roster.Roster{}
	}
	lp.roster.Keeper = roster.NewKeeper(roster.Config{Self: lp.cfg.Name, Settle: lp.cfg.Timers.AnnounceEvery, NewOrigin: lp.newOrigin}, stored)
	lp.roster.members, lp.roster.stored = roster.Members{}, stored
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
	if lp.Phase() == Starting && lp.countResponding() > 1 && len(lp.servingMembers()) == 1 {
		r.isColdStart = true
	}
	if lp.view.OtherSeeds > 0 && lp.view.SilentSeeds == 0 {
		r.guessedUntil = 0 // no seed was behind a network partition, so the guess was right
	}
	if r.IsAtRest() && lp.Phase() == Serving && maps.Equal(r.members, r.steppedWith) {
		return
	}
	r.steppedWith = maps.Clone(r.members)
	if !r.Exists() && lp.mayFoundRoster() {
		r.Found(lp.servingMembers())
	}
	r.Step(lp.lastTick, r.members, func(to string, m *roster.Message) { lp.post(to, &control.Roster{Message: *m}) })
	lp.followRoster()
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
			StartID:  m.StartID,
			Responds: responds,
			Heard:    responds || now.Sub(c.seenByOthersAt) <= lp.maxSilence || lp.lastTick < c.excusedUntil,
			Dead:     m.State == members.Dead,
			Serving:  m.Live() && m.Serving && !m.Unreached,
			Leaving:  m.Leaving,
			Exited:   c.exitedRun == m.StartID,
			Left:     m.State == members.Left,
			Removed:  c.removed || (m.State == members.Left && lp.lastTick-c.goneAt > removeAfter),
		}
		if l := c.link.Load(); l != nil && l.StartID != m.StartID { // gossip does not list this run yet
			member.Serving = false
			member.Responds = false
		}
		all[m.Name] = member
	}
	all[lp.cfg.Name] = roster.Member{Responds: true, Heard: true, Leaving: lp.Phase() == Leaving,
		Serving: lp.Phase() == Serving && !lp.beganAlone && !lp.reachability.outOfRings}
}

// followRoster acts on a change of the roster.
func (lp *loop) followRoster() {
	r := &lp.roster
	current, digest := r.Roster()
	if digest == r.digest {
		return
	}
	r.digest = digest
	if lp.Phase() != Leaving { // see replaceStaleRoster
		r.file.save(current)
	}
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
func (lp *loop) servingMembers() []string {
	names := []string{lp.cfg.Name}
	for name, m := range lp.roster.members {
		if name != lp.cfg.Name && m.Serving && m.Responds {
			names = append(names, name)
		}
	}
	return names
}

// countResponding returns how many members respond, including this node and those that are starting.
func (lp *loop) countResponding() (n int) {
	for _, m := range lp.roster.members {
		if m.Responds {
			n++
		}
	}
	return n
}

// mayFoundRoster reports whether a node without a roster may found one. A node that is alone founds
// none, so it accepts that of the first member that it meets. Nodes that have all restarted behind a
// network partition found none either: they know the other side only as seeds that do not respond.
func (lp *loop) mayFoundRoster() bool {
	if lp.Phase() != Serving || len(lp.servingMembers()) == 1 || !lp.outnumbersSilentSeeds() || !lp.haveAllReported() {
		return false
	}
	if !lp.hearsMostServingMembers() {
		return false
	}
	return !lp.roster.members.AnyIsStarting() || time.Since(lp.servingSince) >= lp.cfg.Timers.AnnounceEvery
}

// hearsMostServingMembers is false on the smaller side of a network partition that gossip has yet to detect.
func (lp *loop) hearsMostServingMembers() bool {
	silent := 0
	for name, m := range lp.roster.members {
		if name != lp.cfg.Name && m.Serving && !m.Responds {
			silent++
		}
	}
	return len(lp.servingMembers()) > silent
}

// outnumbersSilentSeeds reports whether most of the nodes that may run at the seeds are on this side.
// Other members do not count, because they may have joined a minority.
func (lp *loop) outnumbersSilentSeeds() bool { return 1+lp.view.LiveSeeds > lp.view.SilentSeeds }

// haveAllReported reports whether each member that responds has told its roster, or that it has none.
func (lp *loop) haveAllReported() bool {
	for name, m := range lp.roster.members {
		if name != lp.cfg.Name && m.Responds && !lp.roster.HasReported(name) {
			return false
		}
	}
	return true
}

// hasInheritedRoster reports whether a starting node knows on which side of a network partition it
// is. It waits briefly for members that gossip lists, but that have not responded yet.
func (lp *loop) hasInheritedRoster() bool {
	lp.updateRoster()
	isSilent := func(m members.Member) bool {
		return m.Live() && (m.Serving || lp.roster.HasSeat(m.Name)) && !lp.roster.members[m.Name].Responds
	}
	isComplete := (slices.ContainsFunc(lp.servingMembers(), lp.roster.HasReported) || lp.haveAllReported()) &&
		!slices.ContainsFunc(lp.view.Members, isSilent)
	return isComplete || lp.roster.awaited.Observe(max(lp.lastTick, 1), true) >= 2*lp.maxSilence
}

// replaceStaleRoster founds a roster when the node begins to serve, if the stored ones cannot describe
// the cluster.
func (lp *loop) replaceStaleRoster() {
	r, v, serving := &lp.roster, lp.view, lp.servingMembers()
	switch {
	case !r.isColdStart:
	case !r.Exists():
		r.guessedUntil = lp.lastTick + roster.RemoveAfter
	case lp.countSide().IsMajority():
	case v.SilentSeeds == 0 && 2*lp.countResponding() > 1+v.OtherSeeds-v.FormerSeeds:
		r.Found(serving) // no node runs at any other seed, so the absent members were stopped or renamed
	case lp.outnumbersSilentSeeds():
		// Nodes that stop in turn leave all seats to the last one, which may never return. Each has
		// stored the roster from before it left.
		r.FoundAgain(r.stored, r.members)
	}
	lp.followRoster()
}

// rosterWarning reports that the nodes know the other side of a network partition only from --join.
func (lp *loop) rosterWarning() string {
	switch silent := lp.view.SilentSeeds; {
	case lp.beganAlone || lp.beganFirst || silent == 0:
	case !lp.roster.Exists() && !lp.outnumbersSilentSeeds():
		return fmt.Sprintf("No node responds at %d of the addresses in --join. The nodes that have started count as the minority of "+
			"a network partition, so each rule's on_split applies. Start the other nodes, repair the network, or correct --join.", silent)
	case lp.lastTick < lp.roster.guessedUntil:
		return fmt.Sprintf("No node responds at %d of the addresses in --join. The nodes have started without a roster, and count as "+
			"the whole cluster. If others run behind a network partition, both sides admit the whole limit. "+
			"Repair the network, or correct --join.", silent)
	}
	return ""
}

// hasHandedOverSeats reports whether the members know what became of a leaving node's seats, or have
// had the time for it.
func (lp *loop) hasHandedOverSeats() bool {
	lp.updateRoster()
	isKnown := lp.roster.IsKnownToAll(lp.roster.members)
	return lp.roster.unconfirmed.Observe(lp.lastTick, !isKnown) >= lp.cfg.Timers.AnnounceEvery || isKnown
}

// A MissingMember is a member of the roster that does not respond.
type MissingMember struct {
	Name string `json:"name"`
	// RemovedInMS is the time until the majority removes it. It is omitted if this node is not in the
	// majority, which removes nobody.
	RemovedInMS *int64 `json:"removed_in_ms,omitempty"`
	// Replacement is the new member that will take its place then.
	Replacement string `json:"replacement,omitempty"`
	// HasExited means that its process has certainly ended, so that it is behind no network partition.
	HasExited bool `json:"-"`
}

func (lp *loop) missingMembers() (list []MissingMember) {
	for _, r := range lp.roster.Removals(lp.roster.members, lp.side.Missing) {
		c := lp.contacts.get(r.Name)
		m := MissingMember{Name: r.Name, Replacement: r.Replacement, HasExited: c.exitedRun != 0}
		if c.exitedRun != 0 && c.goneAt != 0 && r.Replacement == "" {
			left := max(removeAfter-(lp.lastTick-c.goneAt), 0)
			if !r.IsPlanned || left < r.In {
				r.IsPlanned, r.In = true, left
			}
		}
		if r.IsPlanned {
			m.RemovedInMS = new(r.In.Milliseconds())
		}
		list = append(list, m)
	}
	return list
}

// Outlook says for an operator what will become of the member.
func (m MissingMember) Outlook() string {
	if m.RemovedInMS == nil {
		return m.Name + " will not be removed automatically, because this node is not in the majority"
	}
	in := (time.Duration(*m.RemovedInMS)*time.Millisecond + time.Second - 1).Truncate(time.Second)
	if m.Replacement != "" {
		return m.Name + " will be replaced by " + m.Replacement + " in " + in.String()
	}
	return m.Name + " will be removed in " + in.String() + ", or sooner if a new node joins"
}
