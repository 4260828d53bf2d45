// Package node is one member of the cluster. It decides checks, and shares the partitions of the
// key space with the other members.
//
// A key belongs to a partition. One member holds the partition, and only this holder decides its
// checks. node/internal/cluster/hold/README.md explains how the members agree on the holder.
// Package hold implements that protocol as a pure state machine. Package node supplies the sockets,
// locks and clocks, and carries out the state machine's effects.
//
// # The path of a check
//
// A door (an integration under transport) receives a request, applies the policy, and calls
// Node.Check. docs/internals/tour.md has the way there. The node hashes the key to a partition, and
// reads the partition's route:
//
//	door → policy → Node.Check → this node holds the partition? → table.Partition.Take ────────→ decision → door
//	                              ├ no, but the lease cache can decide ────────────────────────────┤
//	                              └ no: peer.Client → Node.Decide on the holder → Partition.Take ──┘
//
// There are three cases:
//
//  1. This node holds the partition. It decides under the partition's lock (check.go).
//  2. Another member holds it, but the lease cache has hits that the holder has already spent for
//     this node, or a denial that cannot have changed (leases.go).
//  3. Otherwise the node forwards the check (forward.go), and the holder decides it (decide.go).
//
// Decisions from the lease cache are not ordered with the holder's. `remaining` may therefore rise
// and fall between them, and a refund at another node may show up to a second later. Limits below
// 1000 are never leased.
//
// Checks on one key in one request take effect in order, even while the partition moves. A later
// check waits for the earlier one.
//
// # The loop
//
// One goroutine, the loop (loop.go), owns the state machine. It feeds it one event at a time, and
// applies the effects before the next event (apply.go):
//
//	control messages      receive.go     ┐                             ┌ open and close partitions   apply.go
//	membership changes    membership.go  ├→ Machine.Step → effects ────┼ change routes               routes.go
//	failed checks, tasks  loopqueue.go   │                             └ send messages and entries   send.go
//	time                  loop.go        ┘
//
// Checks never wait for the loop. They read the partition's route through an atomic pointer. The
// route may be stale, so the partition's access state, read under its lock, is authoritative. The
// loop closes a partition before its route leads to another member, and opens it before its route
// leads here.
//
// # Failures
//
//   - The node gets a check for a partition that it does not hold. It responds with Moved and the
//     holder's name, and the sender retries there. If the node is not sure, it responds with
//     TryAgain. It does not forward the check itself, because members that waited for each other's
//     batches would deadlock.
//   - The holder does not respond. The sender turns to the successor, which claims the partition,
//     or relays checks if it reaches the holder (forward.go, decide.go).
//   - No node decides before the deadline. The check's failure_mode applies. If it ends a job, the
//     node goes on to deliver it in the background (ends.go).
//   - The node stalled, because its host was suspended or it got no CPU. Other members may have
//     claimed its partitions, so it decides nothing until it has queried them (package watchdog).
//     Checks wait for that, because the stall extends their deadlines (deadline.go).
//   - The node is short of CPU, and stalls again and again. All members then lengthen their timeouts
//     (patience.go), and the node warns (shortofcpu.go).
//   - There is a network partition, called a split in code. The node counts the members of the
//     roster that it reaches, and applies on_split (package side, side.go, split.go, catchup.go).
//   - A member is lost. The majority replaces or removes it (packages side and roster).
//   - The link to one member has failed. A third member relays checks, and the counters that the two
//     have to merge (links.go, relay.go).
//   - The other members cannot reach this node. It holds nothing, is not ready, and reports why
//     (reachability.go, ready.go).
//
// # Starting and leaving
//
// A starting node holds nothing until it has joined the cluster, or until it may serve alone
// (package side). phase.go has its lifecycle. A leaving node returns its leases, and hands off
// its partitions (leave.go).
//
// # Leases
//
// The holder spends hits before it leases them. A lease stays valid until it expires, even if the
// partition moves. The borrower returns unused hits once, and only to the hold that granted them.
// A node that stalled or that misses members drops its leases, and their hits stay spent. If the
// holder crashes, its replica may lack the leases granted since the last replication. The borrower
// may still use those for up to 200 ms.
//
// # Out of scope
//
// The package sees no YAML, headers or client sockets. It compares policies between members
// (policies.go), but the doors apply them. Gossip carries membership and digests, never counters
// (package members).
package node
