// Package node is one member of the cluster. It answers checks, and it shares the partitions of all
// keys with the other members.
//
// A key belongs to a partition. One member holds the partition, and only this holder decides its
// checks. node/internal/cluster/hold/README.md explains how the members agree on the holder.
// Package node/internal/cluster/hold has that protocol as a pure state machine, without sockets,
// locks or clocks. Package node has these, and does what the machine decides.
//
// # The way of a check
//
// A door (a package under transport) receives a request, applies the policy, and calls Node.Check.
// The node hashes the key to a partition, and looks at the partition's route:
//
//	door → policy → Node.Check → this node holds the partition? → table.Partition.Take ──────→ decision → door
//	                              ├ no, but the lease cache has the answer ──────────────────────┤
//	                              └ no: peer.Pipe → Node.Decide at the holder → Partition.Take ──┘
//
// There are three cases:
//
//  1. This node holds the partition. It decides under the partition's lock (check.go).
//  2. Another member holds it, but the lease cache has the answer: hits that the holder has already
//     spent for this node, or a denial that cannot have changed (leases.go).
//  3. Otherwise the node forwards the check to the holder (forward.go). The holder answers it in
//     Decide (decide.go).
//
// Answers from the lease cache are not ordered with answers of the holder. So `remaining` may go up
// and down between them, and a refund at another node may show up to a second later. The holder
// lends nothing of limits below 1000.
//
// Checks on one key in one request take effect in order, also while the partition moves. A later
// check waits for the earlier one.
//
// # The loop
//
// One goroutine, the loop (loop.go), owns the state machine. It tells the machine each event, one
// at a time, and applies the effects before the next event (apply.go):
//
//	messages of members   receive.go     ┐                             ┌ open and close partitions   apply.go
//	changes of membership membership.go  ├→ Machine.Step → effects ────┼ change routes               routes.go
//	failed checks, tasks  notices.go     │                             └ send messages and lines     export.go
//	time                  loop.go        ┘
//
// Checks never wait for the loop. They read the partition's route through an atomic pointer. The
// route may be old, so the partition's gate decides, under the partition's lock. The loop closes
// the gate before the route leads to another member, and opens the gate before the route leads
// here.
//
// # When something is wrong
//
//   - The node gets a check for a partition that it does not hold. It answers Moved with the
//     holder's name, and the sender tries there. If the node is not sure, it answers TryAgain. It
//     does not forward the check itself: three members whose pipes wait for each other would never
//     finish.
//   - The holder does not answer. The sender asks the successor, which claims the partition, or
//     relays checks if it reaches the holder (forward.go, decide.go).
//   - Nobody decides before the deadline. The check's failure_mode answers.
//   - The node was paused: its machine was suspended, or had no processor. Other members may have
//     claimed its partitions. The node decides nothing until it has asked them (pulse.go).
//   - The network is split. The node counts how many members it hears, and applies on_split (split.go).
//   - The other members cannot reach this node. It holds nothing, is not ready, and says why
//     (reach.go, ready.go).
//
// # Starting and leaving
//
// A node that starts holds nothing until a member has let it in, or until it may begin alone
// (starting.go). phase.go has the phases of its life. A node that leaves returns what it has
// borrowed, and hands over its partitions (leave.go).
//
// # Loans
//
// The holder spends hits before it lends them. A loan stays valid until its end, even if the
// partition moves. The borrower returns unused hits once, and only to the hold that has lent them.
// A node that was paused, or that misses members, drops its loans, and their hits stay spent. If
// the holder crashes, its replica may lack loans that are newer than the last copy. The borrower
// may still use these for up to 200 ms.
//
// # What the package does not do
//
// It sees no YAML, no headers and no callers' sockets. It compares policies between members
// (policies.go), but the doors apply them. Gossip carries membership and digests, never counts
// (node/internal/cluster/members).
package node
