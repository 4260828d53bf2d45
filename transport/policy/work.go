package policy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/cost"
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

// Work returns what the request must settle when it ends, or nil if there is nothing. decisions are
// the decisions for the plan's checks, and must all allow the request. The plan may be reused
// afterward.
func (plan *Plan) Work(decisions []transport.Decision) *Work {
	var w *work.Work
	for i := range plan.Checks {
		if plan.Checks[i].Op == bucket.Reserve {
			w = w.Add(plan.reservation(i, &decisions[i]))
		}
	}
	return (*Work)(w)
}

func (plan *Plan) reservation(check int, d *transport.Decision) work.Reservation {
	c, settling := &plan.Checks[check], plan.settlings[check]
	r := work.Reservation{
		Check:    *c,
		Index:    check,
		Estimate: plan.estimate(check),
		Decided:  d.Via != transport.ViaUnavailable && d.Via != transport.ViaFull,
		Shadowed: d.Shadowed,
		Outcomes: &settling.Outcomes,
	}
	r.Check.Key, r.Check.Each = bytes.Clone(c.Key), false
	r.Check.Tenant = c.Tenant.Clone()
	if settling.Cost.Known() {
		r.Meter = cost.NewReader(&settling.Cost)
	}
	for j := range c.Limits {
		if j == 0 || c.Limits[j].Rule != c.Limits[j-1].Rule {
			r.Stats = append(r.Stats, &plan.policy.byName[c.Limits[j].Rule].counters.work)
		}
	}
	return r
}

// A settling says how one check of a plan is settled.
type settling struct {
	*cost.SettlementRule // nil: the check is final
	// deferredHits is the cost that the check does not reserve, because of `reserve: false`.
	deferredHits int64
}

// estimate returns the cost of a check before its response.
func (plan *Plan) estimate(check int) int64 {
	if plan.Job == 0 {
		return plan.Checks[check].Hits
	}
	return plan.Checks[check].Hits + plan.settlings[check].deferredHits
}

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
// report the expected cost, the request costs at least the reservation and the cost's default.
func (w *Work) Settle(status int, header func(name string) []string) []transport.Check {
	return w.own().End(&work.Response{Status: status, Header: header})
}

// ErrPlaces means that a rule has a concurrency limit that the integration cannot enforce, because
// it cannot tell when the request ends.
var ErrPlaces = errors.New("policy: a rule has a concurrency limit, but this integration cannot tell when a request ends; " +
	"use stint proxy or the middleware")

// errConcurrencyDeny is ErrPlaces for a rule with `failure_mode: deny`.
var errConcurrencyDeny = fmt.Errorf("%w", ErrPlaces)

// moreSevere returns the error that takes precedence: one that fails closed, or else the first.
func moreSevere(a, b error) error {
	if a == nil || (b != nil && (FailureMode(b, transport.Allow) == transport.Deny || modeForMissingKey(a) == transport.Allow)) {
		return b
	}
	return a
}

// FailureMode returns whether to fail open or closed after [Policy.Plan] has returned err. It is
// Deny if the rule that caused the error has `failure_mode: deny`. For a missing token key it is Allow
// if the rules say so. Otherwise it is the integration's own mode, door.
func FailureMode(err error, door transport.Mode) transport.Mode {
	if errors.Is(err, errConcurrencyDeny) {
		return transport.Deny
	}
	return cmp.Or(modeForMissingKey(err), door)
}
