// Package peer is machinery of Stint, and not for its users: it carries checks and messages between
// the nodes of a cluster. Programs that call Stint use package transport/client.
//
// A node has one [Pipe] to each other member, and one [Server] that answers their pipes. The node
// decides which member to ask, and what to do with the answer. This package knows neither who is a
// member nor who holds a partition.
//
// # What goes over the wire
//
// Everything is an HTTP/1.1 POST to the peers' port. There are three kinds of requests:
//
//	path              body                        answer                         limit     connections of a pipe
//	/peer/v1/batch    checks (batchframe.go)      decisions (answerframe.go)     256 KiB   one to seven, and one for relays
//	/peer/v1/mail     a packet of mail (mail.go)  that it was taken, or why not  8 MiB     two: urgent and bulk
//	/peer/v1/control  a query (query.go)          the answer to the query        3 MiB     one for each query, one query at a time
//
// All limits are in limits.go. Batches and mail begin with a magic number that has the version of
// the frames, and go on with the sender's name, the start IDs of both ends, the lane, a sequence
// and a hash of the [ClusterID]. With a cluster secret, each body is encrypted and authenticated
// (guard.go), which is checked before anything else is read. version.go says how the wire may
// change while nodes of two releases are in one cluster.
//
// # Checks
//
//	Pipe.Send ─▶ queue of a lane ─▶ batch ─▶ POST /peer/v1/batch ─▶ Server ─▶ Decider.Decide for each entry ─┐
//	Call.Wait ◀─ answers of the checks ◀─ answer of the batch ◀──────────────────────────────────────────────┘
//
// A caller puts its checks into a [Call], sends each through the pipe of the member that is
// believed to hold its partition, and waits once for all of them.
//
// A lane has a queue, a connection and one batch in flight. Checks that come while a batch is in
// flight gather in the queue, and go with the next batch. An idle lane sends at once. A slow member
// gets larger batches.
//
// A pipe measures the round-trip time to its member (roundtrip.go). To a near member it has one
// lane for checks. To a distant one it has up to seven, so that a check does not wait for the round
// trip of the batch before it (lanes.go). Timeouts are extended by the round-trip time.
//
// The order of the checks on one key stays the same for all checks of one call.
//
// Each check is answered at its deadline or a few milliseconds later, whatever the network does
// (sweep.go). A check that would be answered too late is shed when it is sent (pace.go).
//
// # Each batch is decided at most once
//
// The start IDs of both ends, the sender's name, the lane and the sequence name a batch. If its
// connection breaks (send.go) or its answer is late (resend.go), the pipe sends the same bytes
// again, and the server answers them from memory (recent.go).
//
// A batch is never sent to another member. The caller learns whether its check may have been
// decided ([Failed]) or surely was not ([Unsent]), and decides what to do. A check that gives hits
// back may be sent again only after Unsent.
//
// # Relays
//
// A check with Relay goes to a member that can reach the holder. That member asks the holder and
// brings the answer back (relay.go). These checks have a lane of their own, so that other checks do
// not wait behind them. A relaying member sends plain checks in its other lane, so two members that
// relay for each other do not wait for each other.
//
// # Mail
//
// The state machines of the nodes write to each other by mail (mail.go). [ErrUnreachable] means
// that the member's host refused the connection. This is the one sign that a member is dead, and
// not only silent. [ErrRestarted] means that the member has started again.
//
// # Queries
//
// Nodes ask each other for their policies, and for what operators have said (query.go).
//
// # A node that was paused
//
// A node that did not run for a while calls WasPaused on its pipes and its server. What has waited
// in its connections is old, and was said to a node that may no longer hold its partitions. The
// connections stay:
//
//	member ──request──▶ (the node is paused, and goes on) ──statusAgain──▶ member ──the same bytes, if it still waits──▶ handled
//
// # Why HTTP, and why written by hand
//
// The framing, the limits and the tools of HTTP are known. A general HTTP client hides when it
// sends a request twice, and that must be known here. So a pipe writes its requests itself, each
// with one write, and the server reads them with one read (requests.go).
//
// transport/client has lanes and batches, too. They are other code on purpose: a client may send
// its checks to any node, and a pipe only to one.
//
// # What a recording is good for
//
// A frame has hashes of keys, counts and limits, and no keys. With a secret it is encrypted. A
// recorded batch or packet that is sent again is answered from memory or refused.
package peer
