// Package work settles the reservations of an allowed request: estimated costs, hits that count
// only for some statuses, and concurrency slots. It builds the checks, and sends nothing.
//
// Package policy fills in a [Work], and package admission drives it.
package work

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// A Work holds the reservations of one request. It keeps the checks as they were planned, so it
// settles exactly what was reserved even if the policy has been reloaded. It is not safe for
// concurrent use, except that Renewals may run beside the other methods.
type Work struct {
	reservations []Reservation
	body         Body
	keepsSlots   bool // see KeepSlots
}

// A Reservation is one check that waits for the response.
type Reservation struct {
	// Check is the check as it was allowed, with its own copy of the key.
	Check transport.Check
	// Index is its position among the request's checks.
	Index int
	// Estimate is its cost before the response. Check.Hits is 0 if that was not reserved.
	Estimate int64
	// Decided means that a holder has spent it, and not the failure mode or a full table.
	Decided bool
	// Shadowed has a bit for each shadow limit that would have denied, and so has spent nothing.
	Shadowed  uint64
	Outcomes  Outcomes
	Meter     Meter      // nil if the cost does not depend on the response
	Upload    Upload     // nil unless Estimate relies on the declared length of the request's body
	Spelling  *Spelling  // nil unless the rule or the price fits only another spelling of the path
	Allowance *Allowance // nil unless the cost grows with an upload of unknown size
	Stats     []*Stats   // of its rules
	// OutwaitsClient means that it has a slot under an enforced rule with `on_disconnect: wait`.
	OutwaitsClient bool
	// IsBilled means that one of its rules is no shadow rule in the policy. Its cost must then be exact,
	// also while an operator keeps the limits from denying.
	IsBilled bool

	Result
}

// A Result is what a reservation has come to.
type Result struct {
	HasCost    bool  `json:"has_cost,omitempty"` // only its concurrency slots remain to be settled
	Cost       int64 `json:"cost,omitempty"`     // the final hits, once HasCost is set
	IsEstimate bool  `json:"estimate,omitempty"` // not all of them were reported and priced
	Reported   int64 `json:"reported,omitempty"` // the part of an estimate that it has reported
	// IsVoid means that the request was for another route than that of the rule. Its record leaves the check out.
	IsVoid bool `json:"void,omitempty"`
	// Assumption is that of the Estimate, until HasCost is set.
	Assumption lifetime.Assumption `json:"assumption,omitzero"`
}

// Outcomes selects the responses that count.
type Outcomes interface {
	Count(status int) bool
	// Lists reports whether the policy names a status among those that count.
	Lists(status int) bool
	// CountUnknown reports whether a request counts if nobody knows its outcome.
	CountUnknown() bool
	// Clears reports whether a response resets the counters.
	Clears(status int) bool
	// ReadsStatus reports whether the status makes any difference.
	ReadsStatus() bool
}

// A Meter reads a cost from a response.
type Meter interface {
	// ReadsResponse is false for a cost that only waits for the size of the request.
	ReadsResponse() bool
	ReadsBody() bool
	CountsTokens() bool
	CountsSize() bool
	CountsReceived() bool
	CountsUpload() bool
	// Shortfall says why a meter that CountsTokens has no reported cost.
	Shortfall() Doubt
	// Lacks names what the response should have had, such as "the header X-Cost", if Measure has not found that.
	Lacks() string
	Write(part []byte)
	// Measure returns the cost. Unless the response has reported all of it, that is a lower bound.
	Measure(status int, header func(name string) []string, body Body) (hits int64, reported bool)
	// LacksOnlyPrice reports whether Measure has had all counts of the response, but no price from the request.
	LacksOnlyPrice() bool
	// AssumedPrice returns what Measure has assumed about the price, if anything.
	AssumedPrice() lifetime.Assumption
	// Assumptions returns all that Measure has assumed about reported counts. hits is what the request has cost.
	Assumptions(hits int64) []Doubt
	// Delivered estimates the cost of the part that Measure has seen, without the policy's default.
	Delivered(status int, header func(name string) []string) int64
	// Reported returns the cost of only the AI tokens that the response has reported so far.
	Reported(status int, header func(name string) []string) int64
	// HasFailed reports whether the body has an error of the API, as a stream can after its status 200.
	HasFailed() bool
}

// An Upload computes an estimate from the size of the request's body.
type Upload interface {
	HitsOf(size int64) int64
}

// A Body is what the integration has seen of the bodies.
type Body struct {
	Sent        int64 // bytes of the response body; -1: not known
	Received    int64 // bytes of the request body
	Interrupted bool  // the response body ended early
	// IsBuffered means that Sent includes bytes in the buffer of a gateway, which drops them if the body ends early.
	IsBuffered bool `json:"-"`
	// IsUnanswered means that the request was interrupted before its response. Only settlement sets it.
	IsUnanswered bool `json:"-"`
	// MayBeLonger means that the integration has seen only the first Received bytes of the request's body.
	MayBeLonger bool
	// BrokeOff means that the request has ended after only Arrived bytes of its body, which declared more.
	BrokeOff bool
	Arrived  int64
}

// Stats count the reservations of one rule. See policy.RuleStats.
type Stats struct {
	Running                      atomic.Int64
	Reserved, Settled, Estimated atomic.Uint64
	// UnknownUsage has the successful and complete AI responses whose tokens could not be counted. Unlike a broken
	// stream, each shows a route or a format that will be estimated again.
	UnknownUsage Doubts
	// AssumedCosts has the responses with any Meter.Assumptions. It also counts those with an assumed price.
	AssumedCosts Doubts
	// Lacking has the other successful and complete responses without their cost. An API may leave that out on some
	// routes, so they show a mistake only until HasFoundCost.
	Lacking      Doubts
	HasFoundCost atomic.Bool
}

// Add adds a reservation. w may be nil, and the result is not.
func (w *Work) Add(r Reservation) *Work {
	if w == nil {
		w = &Work{body: Body{Sent: -1}}
	}
	for _, stats := range r.Stats {
		stats.Running.Add(1)
		stats.Reserved.Add(uint64(r.Check.Hits))
	}
	w.reservations = append(w.reservations, r)
	return w
}

// Join adds the work of another policy, whose checks start at an offset. Either may be nil.
func (w *Work) Join(more *Work, offset int) *Work {
	if more == nil {
		return w
	}
	for i := range more.reservations {
		more.reservations[i].Index += offset
	}
	if w == nil {
		return more
	}
	w.reservations = append(w.reservations, more.reservations...)
	return w
}

// Reservations returns the reservations, which the caller must not change.
func (w *Work) Reservations() []Reservation { return w.reservations }

// Body returns the facts about the bodies, for the integration to fill in.
func (w *Work) Body() *Body { return &w.body }

// Decided reports whether a holder decided any reservation. If not, there may be no node to settle
// with.
func (w *Work) Decided() bool {
	return slices.ContainsFunc(w.reservations, func(r Reservation) bool { return r.Decided })
}

// OutwaitsClient reports whether the request must go on until its response starts, even if its client
// leaves. w may be nil.
func (w *Work) OutwaitsClient() bool {
	return w != nil && slices.ContainsFunc(w.reservations, func(r Reservation) bool { return r.OutwaitsClient })
}

// HoldsOnlySlots reports whether nothing but the release of concurrency slots depends on the response.
func (w *Work) HoldsOnlySlots() bool {
	return !slices.ContainsFunc(w.reservations, func(r Reservation) bool { return r.dependsOnEnd() })
}

// CountsUpload reports whether a cost depends on how much of the request's body is yet to arrive.
func (w *Work) CountsUpload() bool {
	return slices.ContainsFunc(w.reservations, func(r Reservation) bool { return r.Upload != nil || (r.Meter != nil && r.Meter.CountsUpload()) })
}

// Needs says what an integration must observe of a response.
type Needs struct {
	Body   bool // a cost may be in the body, which must be passed to Read
	Tokens bool // a cost is in the token counts at the end of an AI response
	Size   bool // a cost depends on Body.Sent
	// Received means that a cost depends on Body.Received.
	Received bool
}

// Needs returns what all rules need, and what the enforced ones do. Only the latter justifies a
// change that the caller or the backend could notice.
func (w *Work) Needs() (all, enforced Needs) {
	for i := range w.reservations {
		r := &w.reservations[i]
		if r.Meter == nil {
			continue
		}
		all.add(r.Meter)
		if r.IsBilled || slices.ContainsFunc(r.Check.Limits, func(l transport.Limit) bool { return !l.Shadow }) {
			enforced.add(r.Meter)
		}
	}
	return all, enforced
}

func (n *Needs) add(m Meter) {
	n.Body = n.Body || m.ReadsBody()
	n.Tokens = n.Tokens || m.CountsTokens()
	n.Size = n.Size || m.CountsSize()
	n.Received = n.Received || m.CountsReceived()
}

// NeedsStart reports whether Respond or Revise may have anything to do. If not, it is enough to
// learn the status at the end.
func (w *Work) NeedsStart() bool {
	return slices.ContainsFunc(w.reservations, func(r Reservation) bool {
		isLate := r.Meter != nil && (r.Meter.ReadsBody() || r.Meter.CountsSize() || r.Meter.CountsReceived())
		isLate = isLate || (r.Meter == nil && r.Upload != nil)
		return !isLate || r.Check.Refundable == bucket.RefundableAll
	})
}

// Read consumes the next part of the response body. It does not retain part.
func (w *Work) Read(part []byte) {
	for i := range w.reservations {
		if m := w.reservations[i].Meter; m != nil && m.ReadsBody() {
			m.Write(part)
		}
	}
}

// renewalsPerTimeout is how often a concurrency slot is renewed within its timeout.
const renewalsPerTimeout = 3

// RenewEvery returns how often the concurrency slots must be renewed, or 0 if there are none.
func (w *Work) RenewEvery() (every time.Duration) {
	for i := range w.reservations {
		r := &w.reservations[i]
		for _, l := range r.Check.Limits {
			if !r.Decided || !isConcurrencyLimit(l) {
				continue
			}
			if d := r.Check.Renewer.Term(&l.Limit).Longest() / renewalsPerTimeout; every == 0 || d < every {
				every = d
			}
		}
	}
	return every
}

// Renewals returns the checks that renew the concurrency slots.
func (w *Work) Renewals() (checks []transport.Check) {
	for i := range w.reservations {
		if r := &w.reservations[i]; r.Decided && r.holdsSlots() {
			checks = append(checks, r.slotCheck(bucket.Renew, 0))
		}
	}
	return checks
}

func isConcurrencyLimit(l transport.Limit) bool { return l.Unit == bucket.Slots }

func (r *Reservation) holdsSlots() bool {
	return slices.ContainsFunc(r.Check.Limits, isConcurrencyLimit)
}

// slotCheck returns a check under the concurrency limits alone.
func (r *Reservation) slotCheck(op bucket.Op, hits int64) transport.Check {
	c := r.Check
	c.Op, c.Hits = op, hits
	c.Limits = slices.DeleteFunc(slices.Clone(c.Limits), func(l transport.Limit) bool { return !isConcurrencyLimit(l) })
	return c
}

// rateLimits returns all limits but the concurrency limits.
func (r *Reservation) rateLimits() []transport.Limit {
	if !r.holdsSlots() {
		return r.Check.Limits
	}
	return slices.DeleteFunc(slices.Clone(r.Check.Limits), isConcurrencyLimit)
}

// DeriveJob returns the n-th job ID derived from job. Two checks of a request may have the same
// key, and job IDs must be unique per key.
func DeriveJob(job bucket.JobID, n int) bucket.JobID {
	const step = 0x9e3779b97f4a7c15 // odd, so its multiples cycle through all 64-bit values
	return max(job+bucket.JobID(n)*step, 1)
}
