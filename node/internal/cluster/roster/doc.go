// Package roster keeps the list of a cluster's members, against which each side of a network
// partition counts itself. Gossip says who is there now. The roster says who should be, and a node
// that restarts inherits it.
//
// A roster is a list of seats. Normally each member holds one. A side is the majority if its members
// hold more than half of the seats. A seat changes its holder in one of two ways:
//
//   - Its holder hands it over. That needs nobody's consent, and so also works in a minority. A node
//     that leaves gives its seat to one that stays, so its side keeps its majority and its share.
//   - A quorum changes it, to add a member or to remove one. Any node may propose the change. It is
//     agreed once a quorum has reported the same roster.
//
// There is no leader and no election. Two rosters merge seat by seat, in any order, and concurrent
// proposals are combined. Until a proposal is agreed, a quorum must be a majority whether or not it
// takes effect. So the quorum that agrees to a change includes a member of every majority before it,
// and that member tells its side. Hence at most one side is the majority.
//
// Only a new roster breaks that chain. It is founded when a cluster starts, or when members that
// are gone for certain keep the others from a quorum. If two rosters of different origins meet, one
// replaces the other.
//
// The package is pure, except for the file: time and the members' states are arguments.
//
//	roster.go  the seats, how rosters merge, and what a quorum is
//	keeper.go  one node's roster, and its exchange with the others
//	changes.go when a node changes the roster
//	count.go   how a side counts itself
//	file.go    the roster under --data
package roster
