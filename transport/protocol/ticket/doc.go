// Package ticket serves a request's Begin and End over HTTP, for middleware in any language. The
// routes are stable (docs/reference/begin-end.md). The package serves Stint's own node, and may
// change in any release.
//
//	/v1/begin ─ denied, or allowed at a final cost
//	    ├────── send_body, or new reads ─► /v1/begin again
//	    ├────── queued ────► /v1/wait, until it has a verdict
//	    └────── allowed, with a ticket ─► /v1/end: running, …, and the ending
//
// The decisions, the settlement and the record are those of package admission. The node that admits
// a request owns it, and keeps its admission.Call until the ticket is returned or expires. Any other
// node relays reports to the owner. An owner that stops hands its requests over to an heir. If it crashes,
// the costs stay as they were reserved, and usage reports have a gap. The ticket then has
// enough for any node to renew and release the request's concurrency slots.
//
//	messages.go  the JSON of the routes
//	headers.go   the JSON of HTTP headers
//	door.go      the HTTP handlers
//	parse.go     reads a batch and its attachments
//	parallel.go  handles the items of a batch concurrently
//	begin.go     decides a request
//	reads.go     what middleware must send, and what it may withhold
//	warnings.go  what has no effect on middleware
//	holders.go   where a caller's next request should go
//	resent.go    the verdicts of a call that middleware sends again
//	queue.go     requests that wait under `delay`
//	running.go   translates reports for a request's admission.Follower
//	table.go     the open tickets of a node
//	ticket.go    the text of a ticket
//	report.go    brings a report to the node that has its request
//	relay.go     the queries between nodes
//	handover.go  moves running requests to a peer, or to the next start
package ticket
