package lifetime

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// A Record is the final verdict and cost of one request. Its slices are valid only during
// [RecordSink.Record].
type Record struct {
	// Scope says how many requests the record stands for. It is usually one.
	Scope Scope
	// ID connects a record with the scope Running to the final one. It is 0 if there is none, and below 1<<63.
	ID uint64
	// WasAnnounced means that a sink has had a record of this request with the scope Running.
	WasAnnounced bool
	// Ending is how the request stood when its cost became final. A stream whose cost is known
	// from its status is recorded as Answered when it starts, so that it shows while it runs.
	Ending Ending
	// DecidedAt is the time of the decisions. The zero time means now.
	DecidedAt time.Time

	// Status is that of the response, or 0 if the integration does not see it.
	Status int
	// Routes is nil if the integration knows no routes.
	Routes Routes

	// Checks are empty if no rule counts the request, or if it was rejected before any was sent.
	// Otherwise they are the request's checks, and Decisions their last decisions. Unless the request
	// was allowed, its allowed checks have been rolled back. A denied request also has a check without hits
	// for each key that is unlimited.
	Checks    []transport.Check
	Decisions []transport.Decision
	// Costs has the final hits of each check. If it is empty, they are the checks' own.
	Costs []int64
	// IsEstimate says for each of Costs whether it was assumed instead of reported.
	IsEstimate []bool
	// Reported has for each estimate among Costs the part that the response has reported, such as the input
	// tokens of a canceled stream. It may be empty if all are 0.
	Reported []int64
	// Assumptions says what was assumed about the cost of each check. It applies even if Costs is empty.
	Assumptions Assumptions
	// IsRefunded is the reverse of CountsAsRequest for each of Costs, in the record of a client. That has no
	// settlements.
	IsRefunded []bool
	// Unlimited has the rules that let an allowed request pass without a check.
	Unlimited []Unlimited

	// Settlements are the checks that reported those costs, and Settled their decisions. They have
	// the state of the limits without the estimates.
	Settlements []transport.Check
	Settled     []transport.Decision

	// IsFromClient means that a client has made the record. It knows neither overrides nor blocks.
	IsFromClient bool

	// Delivery is set by a sink that sends the record to another process, if the request should wait for that.
	Delivery *Delivery
}

// MaxColumns and MaxRoute bound the bytes of those texts in the record of a client.
const (
	MaxColumns = 16 << 10
	MaxRoute   = 512
)

// An Unlimited is the usage of a key under a rule that has `limits: unlimited` for it.
type Unlimited struct {
	Policy, Rule string
	Key          []byte
	Columns      []byte `json:",omitempty"` // as in transport.Check
	Hits         int64
	// IsRepeat means that the request is also recorded for this key under another rule.
	IsRepeat bool
}

// A Scope says what the checks of a record stand for.
type Scope uint8

const (
	// OneRequest means that all checks belong to one request.
	OneRequest Scope = iota
	// Batch means that each check is a request of its own.
	Batch
	// CostOnly means that the checks report the cost of a request that has a record already.
	CostOnly
	// Fragment means that the checks add hits to keys under which a request has been counted: a later
	// fragment of a message, or a charge that overdraws a limit. A fragment that is denied has the scope
	// OneRequest.
	Fragment
	// CountersOnly means that the checks have spent hits that are no usage, such as what remained of a
	// limit that a denial drains. Other regions and webhooks must still learn of them.
	CountersOnly
	// Running announces an allowed request whose record will follow. It is no usage, but other regions get the
	// costs that are known already.
	Running
	// Lost means that the record of such a request has not followed. It has only the checks, and makes a gap
	// in usage reports.
	Lost
	// Withdrawn takes an allowed request out of the usage again, because the record of its retry replaces it.
	Withdrawn
)

var scopeNames = [...]string{
	OneRequest: "request", Batch: "batch", CostOnly: "cost", Fragment: "fragment", CountersOnly: "counters", Running: "running", Lost: "lost",
	Withdrawn: "withdrawn",
}

// String returns the name in the check API.
func (s Scope) String() string { return scopeNames[s] }

// Routes names the routes of a record. That takes time, so only a sample of the requests needs it.
type Routes interface {
	// RouteOf returns the route of the request that has a check, such as "GET /items/{id}", or "".
	// It has no secrets. For a request without checks, check is 0.
	RouteOf(check int) string
}

// Hits returns the final cost of an allowed request under one of its checks.
func (r *Record) Hits(check int) int64 {
	if len(r.Costs) > 0 {
		return r.Costs[check]
	}
	return r.Checks[check].Hits
}

// DropCheck removes a check, with all that the record says about it. It leaves the record's former slices as they are.
func (r *Record) DropCheck(check int) {
	job := r.Checks[check].Job
	for i, settlement := range slices.Backward(r.Settlements) {
		if settlement.Job == job {
			r.Settlements, r.Settled = without(r.Settlements, i), without(r.Settled, i)
		}
	}
	r.Checks, r.Decisions = without(r.Checks, check), without(r.Decisions, check)
	r.Costs, r.IsEstimate = without(r.Costs, check), without(r.IsEstimate, check)
	r.Reported, r.IsRefunded = without(r.Reported, check), without(r.IsRefunded, check)
	r.Assumptions = without(r.Assumptions, check)
}

// without returns a copy of a list that lacks one item. The list may end before it.
func without[List ~[]T, T any](list List, i int) List {
	if i >= len(list) {
		return list
	}
	return slices.Concat(list[:i], list[i+1:])
}

// ReportedHits returns the part of a check's estimate that the response has reported.
func (r *Record) ReportedHits(check int) int64 {
	if len(r.Reported) == 0 {
		return 0
	}
	return r.Reported[check]
}

// CountsAsRequest reports whether a request that has cost nothing stays spent under the limits on
// requests of one of its checks.
func (r *Record) CountsAsRequest(check int) bool {
	if r.Ending.Price() == Nothing {
		return false
	}
	if len(r.IsRefunded) > 0 {
		return !r.IsRefunded[check]
	}
	c := &r.Checks[check]
	return c.Refundable != bucket.RefundableAll || slices.ContainsFunc(r.Settlements, func(s transport.Check) bool {
		return s.Job == c.Job && s.Refundable == bucket.RefundableHits
	})
}
