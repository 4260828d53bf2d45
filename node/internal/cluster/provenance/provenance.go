// Package provenance decides what becomes of a node's data when it meets nodes that have other data.
//
// Members merge their counters, overrides, pushed policies and usage, and nothing can undo that. So the decision
// comes before membership. Package affiliation sees only nodes that have passed.
//
// Most nodes need no decision, because they return to their place. A *newcomer* has run
// without --join or in another cluster, and names that past as the origin of its data. Package datadir knows it.
//
//	the newcomer's --join leads to           the newcomer
//	its origin, or nodes without data        joins with all its data
//	a side that it outweighs                 joins with all its data, and overrules that side's
//	any other cluster with data              is taken for a trial, and brings only its counters
//	a newcomer that outweighs it             likewise
//	another newcomer, or a standalone node   joins, but first sets aside what would overrule that side
//
// A node that has only missed the members in its --join is a newcomer too if an operator has made changes on it. It is
// never taken for a trial: it brings its usage and its blocks, and sets aside only what would overrule the other side.
//
// No verdict needs an operator. The newcomer acts on its own verdict, and the other side refuses it until then. A
// newcomer without --join never acts, because whoever calls it may have mistaken its address. Both sides then serve apart.
//
// The package is pure. Package members applies it.
package provenance

import "slices"

// Content says whether a node, or any member that it has met, has data. The numbers are part of the gossip format.
type Content uint8

const (
	Empty Content = iota + 1
	Used
	// Unchecked is Used for a newcomer that has yet to hear from its seeds. Nobody admits it yet,
	// because an empty node that starts with it would carry its data into the cluster.
	Unchecked
)

// A State is what a node gossips of its data. The order of the fields is part of the gossip format.
type State struct {
	// Origin is the ID of the cluster or the single node that the data has come from, which is when that began. For
	// old files without either, it is the fingerprint of their hash key. It is 0 if all data was made in this cluster.
	Origin  uint64
	Content Content
	Service Service
	// HasEdits says that an operator has made a push, an override, a block or shadow mode on a newcomer.
	HasEdits bool
	// WasMeantToJoin says that a newcomer has run with a --join, but has never found a member.
	WasMeantToJoin bool
}

// A Node is one party of a meeting.
type Node struct {
	State
	Cluster       uint64 // its ID, or 0
	IsEstablished bool
	IsServing     bool
	HasSeeds      bool
	HashKey       uint64 // the fingerprint
	// UsesHashKey says that the node has counted under that key.
	UsesHashKey bool
	// YieldedToAt is when another node first had to yield to this one, in the unit of cluster IDs, or 0. It is not
	// gossiped: the other side waits for this node with either verdict that depends on it.
	YieldedToAt uint64
}

func (n Node) hasData() bool { return n.Content != Empty }

// IsNewcomer stays true in a provisional cluster, which may yet find the cluster that it was meant to join.
func (n Node) IsNewcomer() bool { return n.Origin != 0 && !n.IsEstablished }

// isInPlace reports whether the node has made its data as a member, or while it was waiting for other members.
func (n Node) isInPlace() bool { return !n.mayBeTrial() && (n.Cluster != 0 || n.HasSeeds) }

func (n Node) mayBeTrial() bool { return n.IsNewcomer() && !n.WasMeantToJoin }

func (n Node) comesFrom(other Node) bool { return n.Origin != 0 && n.Origin == other.Cluster }

func (n Node) sharesCluster(other Node) bool {
	return (n.Cluster != 0 && n.Cluster == other.Cluster) || n.comesFrom(other) || other.comesFrom(n)
}

// A Verdict is the outcome of a meeting for one node. A higher one overrules a lower one.
type Verdict uint8

const (
	Belongs  Verdict = iota // the two sides may merge their data
	Pending                 // the other side must act first, or one of them is Unchecked
	Prevails                // this node must make its rules and its hash key outrank the other side's
	Yields                  // this node must set aside its rules, and counters under another hash key
	Foreign                 // this node must also set aside its blocks and its usage
	Verdicts = iota
)

// Decide returns the verdict of a node that meets the live members of another side, and the member that it is about.
func Decide(self Node, others ...Node) (verdict Verdict, about Node) {
	if slices.ContainsFunc(others, self.sharesCluster) {
		return Belongs, Node{}
	}
	var service Service
	for _, other := range others {
		service = service.Max(other.Service)
	}
	for _, other := range others {
		other.Service = service
		if v := self.meet(other); v > verdict {
			verdict, about = v, other
		}
	}
	return verdict, about
}

func (n Node) meet(other Node) Verdict {
	switch own := n.judge(other); {
	case own != Belongs:
		return own
	case other.judge(n) != Belongs, n.Content == Unchecked, other.Content == Unchecked:
		return Pending
	}
	return Belongs
}

// judge returns what n must do before it merges with the other node. Of two nodes, at most one must do anything.
func (n Node) judge(other Node) Verdict {
	switch {
	case !n.IsNewcomer(), n.Origin == other.Origin, n.Origin == other.HashKey:
		return Belongs
	case !other.hasData() && other.IsEstablished && other.HashKey != n.HashKey:
		return Prevails // an established cluster keeps its key otherwise
	case !other.hasData():
		return Belongs
	case n.outweighs(other) && other.mayBeTrial():
		return Belongs // the other node is the one that is Foreign
	case n.outweighs(other):
		return Prevails
	case n.mayBeTrial() && (other.outweighs(n) || other.isInPlace()):
		return Foreign
	case n.WasMeantToJoin && other.IsNewcomer() && (other.mayBeTrial() || other.outweighs(n)):
		return Belongs // the other node is the one that acts
	case n.wouldOverrule(other) && n.givesWayTo(other):
		if n.mayHaveDisplaced(other) {
			return Prevails
		}
		return Yields
	}
	return Belongs
}

// outweighs reports whether n has served so much more that the other side can only have been tried out.
func (n Node) outweighs(other Node) bool {
	// A cluster may get little traffic at first. A load test on a machine that is added later must not outweigh it.
	isLater := other.Cluster != 0 && n.Origin > other.Cluster
	if isLater && n.Service.Tenure != Long {
		return false
	}
	return n.Service.outweighs(other.Service)
}

func (n Node) wouldOverrule(other Node) bool {
	return n.HasEdits || (n.UsesHashKey && other.UsesHashKey && n.HashKey != other.HashKey)
}

// givesWayTo says which of two sides of similar weight keeps its rules. Members never give way, because they would
// get the rules back from each other. So two clusters merge as the sides of a network partition do.
func (n Node) givesWayTo(other Node) bool {
	switch {
	case n.Cluster != 0:
		return false
	case other.Cluster != 0, !other.IsNewcomer():
		return true
	case n.HasSeeds != other.HasSeeds:
		return n.HasSeeds
	case n.IsServing != other.IsServing:
		return other.IsServing
	}
	return n.Origin > other.Origin
}

// YieldsTo reports whether n must set its rules aside in favor of the other node's.
func (n Node) YieldsTo(other Node) bool { return n.judge(other) == Yields }

// mayHaveDisplaced reports whether the other side may consist of nodes that have yielded. They return without edits, and
// so not as newcomers. If n gave way to them in turn, the rules of all would be set aside.
func (n Node) mayHaveDisplaced(other Node) bool {
	wasNoCluster := other.Cluster == 0 || other.Cluster > n.YieldedToAt
	return n.YieldedToAt != 0 && wasNoCluster && !other.IsNewcomer() && !other.outweighs(n)
}

// Follow returns the state of a node that has admitted a member, and so shares its data.
func (n Node) Follow(member Node) State {
	next := n.State
	if member.hasData() || n.Content == Unchecked {
		next.Content = Used
	}
	takesItsData := n.Origin == 0 && !n.hasData() && !member.comesFrom(n) && !member.WasMeantToJoin
	switch {
	case n.WasMeantToJoin: // it is in its place now
		next.Origin, next.WasMeantToJoin = 0, false
	case n.comesFrom(member), takesItsData:
		next.Origin = member.Origin
	}
	return next
}
