// Package ledger tests the lifetime of requests. It has only tests.
//
// Whole nodes serve many requests at once in simulated time, through each door (doors_test.go): the proxy;
// the Go middleware on a node, on a wrapped node and on the Go client; /v1/begin and /v1/end; Envoy's ext_proc; checks with
//
// wait_ms; and gubernator's API. Clients leave, the backend fails, and an operator resets, blocks,
// pushes and suspends limits (suspension_test.go).
// The clients and the backend keep a ledger of what was sent, served and used. When everything has
// ended, the audit compares Stint with that ledger:
//
//   - No concurrency slot is taken, and the backend never ran more requests than there are slots.
//   - The usage report equals the ledger. Only a crashed node has a gap, and it has one if requests are missing.
//   - Each counter equals the ledger, and no limit was exceeded.
//   - Nobody is locked out who did not use up the limit.
//   - Nobody was denied who was under all limits, whatever the order of overlapping requests.
//   - Waiters passed in order, no faster than their rate and no later than their turn (delay_test.go).
//   - No stream was cut, and no failure mode applied, without a reason.
//   - Each message of a WebSocket arrived, or its client got a Close frame (messages_test.go).
//
// Scenarios also run under each class of fault (faults_test.go), such as the crash of a node with running
// requests. A fault allows nothing by itself. The audit finds what happened to each request
// (exposure_test.go): its verdict had via=unavailable, it ran on the crashed node, its holder crashed before
// it could replicate it, or a cut came between its node and its holder. For that request it then allows what
// docs/reference/failures.md does (bounds_test.go). With -v, each run says how many counters would pass at zero.
//
// slots_test.go follows the concurrency slots of streams that run for minutes, through handoffs and
// failovers, the death of their node and a reset.
//
// pause_test.go follows the pause of a key and its waiters, through leases, handoffs and failovers.
//
// refunds_test.go does the same for the settlements of a token bucket, a repeated refund and a lockout that resets.
//
// code_limits_test.go audits limits in code, through an operator's commands, a handoff and a crash.
//
// resends_test.go loses the response to each check and each call to /v1/begin. The resent hit must count once.
//
// stops_test.go stops one node, a lone node and all nodes under long streams, and audits bills, counters and slots.
// stop_law_test.go holds generated stops to the law that they change nothing.
//
// holders_test.go bounds the time until all nodes name the same holders after a stall.
//
// markers_test.go sends the requests of stint verify among ordinary ones, through each door.
//
// quarter_test.go bills three months of streams, through deploys, plan changes and renames. guides_test.go does
// so with the policies and the billing job of the manual. That job is a process, so it has the tag e2e.
// assumed_test.go holds it to one law at each integration: every hit is invoiced correctly, or named with its reason.
// losses_test.go loses disks and restores backups within an hour that it has billed.
//
// Scenarios also run on three joined regions, whose links repeat blocks, lose responses and are cut, and
// whose holders crash (regions_test.go). Each region must then have counted every request once.
//
// The audit shares no logic with the product, and predicts no single response. Where the ledger
// cannot know what happened, as when a client leaves at a random time, it allows a range. Package
// conformance is its counterpart: it predicts each response, one request at a time.
//
//	go test ./node/internal/ledger                 the stored scenarios and a few random ones
//	go test ./node/internal/ledger -seeds 2000     more of them; `make ledger`
//	go test ./node/internal/ledger -run Faults -fault-seeds 300
//	go test ./node/internal/ledger -run Regions -region-seeds 100 -cut 1h
//	go test ./node/internal/ledger -seed 7 -seeds 1 -v -ledger -logs
//
// Under the race detector, only some of the scenarios run.
//
// A failing scenario is shrunk and written to a file. Move that file to testdata, because a seed
// means another scenario whenever the generator changes.
package ledger
