// Package members knows which nodes are in the cluster: their names, addresses, start IDs and
// states. Members tell each other by gossip. The package wraps hashicorp/memberlist. Only tests see
// its types.
//
// [New] starts gossip. [Members.View] returns the current [View], a snapshot that never changes.
//
// # What memberlist does not do
//
//   - Restarts. Memberlist does not notice a node that crashes and is back within a second. So each
//     run of a node has a start ID. A known name with a new start ID counts as a crash and a join.
//   - Long splits. Memberlist forgets a dead member after 30 s, and a longer split would never
//     heal. So this node keeps calling its seeds and all dead members (call.go).
//   - Goodbyes. Memberlist reports a member that left and a member that crashed in the same way. So
//     a node that leaves tells every member first, and the members tell each other (goodbye.go).
//   - Suspects. Memberlist does not report them. Here a member is suspect from a direct probe that
//     it did not answer until one that it answers.
//   - Causes. Memberlist describes a failed call in a line of text. A [Seed] has the cause, and
//     says what an operator can do.
//   - Closed ports. A node that joins opens the connection itself, so joining does not prove that
//     the others can reach it. So some members greet each new member by UDP and TCP (greet.go).
//     [View.NoGossip] says that nothing arrived.
//   - Clocks. Members compare their clocks in the replies to probes ([Members.ClockOff]).
//
// # Which nodes are kept out
//
//   - A node with other ring constants would place keys elsewhere. Both sides refuse each other,
//     and say what differs.
//   - The same is true of a node with another hash key, if neither of the two can change its own
//     (package hashkey).
//   - If two live nodes have one name, one of them must stop ([Members.Fatal], rival.go).
//   - If two members advertise one address, the one that answers there stays (dispute.go).
//
// # How callbacks become views
//
// Memberlist calls back under its own lock. A callback that blocks stops the failure detection, and
// one that asks memberlist something deadlocks. So a callback only writes into the table and
// signals a goroutine, which publishes a new View:
//
//	memberlist ──▶ delegate ──▶ table ──▶ viewLoop ──▶ View, Changed
//
// Nothing reads memberlist's own structures, because it changes their fields without a lock that
// others could take.
//
// # What the package does not do
//
// It knows no partitions and does not decide which member holds one. Gossip carries no counts. The
// package reports only failures of gossip: package node notices earlier that a member does not
// answer requests.
package members
