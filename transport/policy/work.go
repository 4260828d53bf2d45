package policy

import (
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/work"
)

// A request whose cost depends on the response, or that takes a concurrency slot, is a job: its
// checks reserve before the API sees the request, and settle when it ends. This needs an
// integration that sees the response. Such an integration:
//
//  1. sets Plan.Job to a random number, and calls Policy.Plan and transport.Together;
//  2. calls Plan.Work if the request is allowed;
//  3. calls Work.Answered when the response starts, and Work.Settle when it ends.
//
// A Work keeps the checks as planned, so it settles exactly what was reserved even if the policy
// has been reloaded.

// A Work holds the reservations that one allowed request must settle: estimated costs and
// concurrency slots. It is not safe for concurrent use.
type Work work.Work

func (w *Work) own() *work.Work { return (*work.Work)(w) }

// And combines the work of one request under two policies. Either may be nil.
func (w *Work) And(more *Work) *Work { return (*Work)(w.own().Join(more.own(), 0)) }

// Decided reports whether a node decided any of the reservations. If not, there may be no node to
// settle with.
func (w *Work) Decided() bool { return w.own().Decided() }

// ReadsBody reports whether a cost may be in the response body, which must then be passed to
// [Work.Read].
func (w *Work) ReadsBody() bool {
	needs, _ := w.own().Needs()
	return needs.Body
}

// Read consumes the next chunk of the response body. It does not retain part.
func (w *Work) Read(part []byte) { w.own().Read(part) }

// CountsSize reports whether a cost depends on the size of the response body, in which case
// [Work.Sent] must be called.
func (w *Work) CountsSize() bool {
	needs, _ := w.own().Needs()
	return needs.Size
}

// Sent records how many bytes of the response body were sent to the client.
func (w *Work) Sent(bytes int64) { w.own().Body().Sent = bytes }

// CountsTokens reports whether a cost depends on the token counts of an AI response. Those come at
// the end of a stream, so the integration should read the response to its end even if the client
// disconnects, and call [Work.Received].
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (w *Work) CountsTokens() bool {
	needs, _ := w.own().Needs()
	return needs.Tokens
}

// Received records the size of the request body. It settles a cost from `request.size` that was not
// known in advance, and input tokens are estimated from it if the response does not report them.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (w *Work) Received(bytes int64) { w.own().Body().Received = bytes }

// Interrupted records that the response body ended early. A cost in the part that was read is then
// only a lower bound.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (w *Work) Interrupted() { w.own().Body().Interrupted = true }

// RenewEvery returns how often the request's concurrency slots must be renewed while it runs, or 0
// if it holds none.
func (w *Work) RenewEvery() time.Duration { return w.own().RenewEvery() }

// Renewals returns the checks that renew the request's concurrency slots. A denial means that the
// slot has expired and another request may hold it.
func (w *Work) Renewals() []transport.Check { return w.own().Renewals() }

// Answered returns the checks that settle whatever depends only on the response status. An
// integration may send them as soon as the response starts, because an event stream, WebSocket or
// download can last for hours.
func (w *Work) Answered(status int) []transport.Check {
	return w.own().Respond(&work.Response{Status: status})
}

// Settle returns the checks that settle the remaining reservations when the request ends. status is
// the API's response status, and header returns all values of a response header. Pass 499 if the
// client left before the response: the request then stays counted.
//
// If the response does not count, the whole reservation is refunded. If the response does not
// report the expected cost, the request costs at least the reservation and the cost's default,
// unless the response is an error of the API.
func (w *Work) Settle(status int, header func(name string) []string) []transport.Check {
	return w.own().End(&work.Response{Status: status, Header: header})
}
