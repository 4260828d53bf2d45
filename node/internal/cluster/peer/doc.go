// Package peer implements the protocol between the nodes of a cluster. It is not a public API:
// programs that call Stint use package transport/client.
//
// A node has one [Client] for each other member, and one [Server] for their clients. The node
// chooses which member to call, and acts on the result. This package knows neither the membership
// nor who holds a partition.
//
// # Protocol
//
// Every request is an HTTP/1.1 POST to the peer port. There are three kinds:
//
//	path              request           response     size limit  connections per client
//	/peer/v1/batch    checks            results      256 KiB     one to seven, and one for relays
//	/peer/v1/mail     control messages  a status     8 MiB       two: urgent and bulk
//	/peer/v1/control  a query           its result   12 MiB      one for each query, one at a time
//
// With a cluster secret, the paths start with /peer/v2 and each body is encrypted. The server
// authenticates a body before it decodes anything. Frames carry hashes of keys, never keys.
// version.go describes how the protocol can change during a rolling upgrade.
//
// # Layout
//
//	client*.go        Client: connections, hedging, control messages and queries
//	stream*.go        the client's queues of checks: batching, retries, deadlines, load shedding
//	server*.go        Server: connections, memory limits, and a handler for each kind of request
//	internal/frame    the binary encoding of batches, control packets and their responses
//	internal/seal     encryption and authentication with the cluster secret
//	internal/httpmsg  the HTTP heads around the frames
//	internal/dedupe   the server's cache of responses, which makes retries safe
//
// # Checks
//
//	Client.Send ─▶ stream's queue ─▶ batch ─▶ Server ─▶ Decider.Decide for each entry ─┐
//	Call.Wait ◀─ results of the checks ◀─ response to the batch ◀──────────────────────┘
//
// A caller puts its checks into a [Call], sends each through the client of its presumed holder, and
// waits once for all of them. The checks of one call on one key are decided in order.
//
// A stream has a queue, a connection and one batch in flight. Checks that arrive meanwhile go into
// the next batch. An idle stream sends immediately, on the caller's goroutine. A slow member gets
// larger batches.
//
// A client measures the round-trip time to its member, and extends its timeouts by it. It uses one
// stream for a nearby member. For a distant one it uses up to seven, so that a check does not wait
// for the round trip of the previous batch.
//
// Each check completes at most a few milliseconds after its deadline, whatever the network does. A
// check that cannot complete in time is shed when it is sent.
//
// # Each batch is decided at most once
//
// A batch is identified by the start IDs of both ends, the sender's name, the stream and a sequence
// number. If the connection breaks or the response is late, the client sends the same bytes again,
// and the server returns the cached response. The same mechanism defeats replay attacks.
//
// A batch is never sent to another member. The caller learns whether its check may have been decided
// ([Failed]) or certainly was not ([Unsent]), and chooses what to do. A refund may be retried only
// after Unsent.
//
// # Each check is decided at most once by each member
//
// After Failed, a check has an ID: the batch and the position in which it was first sent. It keeps
// the ID in other batches and through relays. A member that has decided the check responds with the
// same result again, and one that has not rejects the first batch if that still arrives.
//
// # Relays
//
// A check with Relay goes to a member that can reach the holder. That member forwards the check and
// returns the result. These checks have their own stream, so that other checks do not wait behind
// them. The relaying member forwards them on its ordinary streams, so two members that relay for
// each other cannot deadlock.
//
// # Control messages
//
// The state machines of the nodes exchange one-way control messages. [ErrUnreachable] means that the
// member's host refused the connection. It is the only proof that a member is dead and not just
// unresponsive. [ErrRestarted] means that the member has restarted.
//
// # Queries
//
// Nodes query each other for policies, overrides and usage. See query.go.
//
// # Stalls
//
// A node that did not run for a while calls NodeStalled on its clients and its server. Requests that
// waited in its sockets are stale: the node may no longer hold the partitions that they assume. The
// server keeps the connections and responds with StatusAgain. A member that is still waiting then
// sends the same bytes again.
//
// While members are short of CPU, timeouts are longer and no request is hedged: see ClientConfig.TimeoutFactor.
//
// The time of a stall does not count against the deadlines of checks: see ClientConfig.Stalled.
//
// # Why not net/http
//
// HTTP provides well-known framing and tools. But a general HTTP client retries some requests
// silently, and this package must know how often a request was sent. So a client writes each request
// itself, with one write, and the server usually reads it with one read.
//
// Package transport/client also batches checks. It is separate code on purpose: it may send a check
// to any node, whereas a peer's batch may only ever go to one.
package peer
