package policy

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine"
)

// A Plan holds the checks for one request: one per distinct key, with the limits of all rules that
// count by that key. If those rules have different costs, there is one check per cost.
//
// The zero Plan is ready to use. A Plan may be reused for the next request, which overwrites the
// keys of its checks. It is not safe for concurrent use.
//
// It has these fields:
//
//	// Job identifies the request in an integration that sees the response and settles reservations
//	// (see Work). Set it to a new random number for each request.
//	//
//	// Leave it 0 if the integration does not see the response. Estimated costs are then final,
//	// every outcome counts, and failure_mode decides concurrency limits (see ErrPlaces).
//	Job bucket.JobID
//	// Checks are to be passed to transport.Together, and are ordered by each key's first use in
//	// the file, shadow rules last. If there are none, the request is not limited. Hits is the
//	// request's cost, usually 1; see Plan.Times to change it.
//	Checks []transport.Check
//	// Looks is set by an integration that only peeked (transport.LookCosts): the checks carry the
//	// request's cost, but nothing was spent.
//	Looks bool
//	// Protocol selects the denial that Policy.Render produces. Set it after Policy.Plan, to
//	// ProtocolOf the request. Otherwise the denial is the one that the policy writes.
//	Protocol Protocol
type Plan engine.Plan

func (plan *Plan) own() *engine.Plan { return (*engine.Plan)(plan) }

// fewPlans is how many plans a method can pass to the engine without allocating.
const fewPlans = 64

func appendOwnPlans(own []*engine.Plan, plans []*Plan) []*engine.Plan {
	for _, plan := range plans {
		own = append(own, plan.own())
	}
	return own
}

// A Wait describes how a denied request can be queued until it is allowed.
type Wait struct {
	Line   string        // the ID of the wait queue; there is one per rule, key and tenant
	Next   time.Duration // time until the next attempt
	Most   time.Duration // maximum total time in the queue
	Places int           // capacity of the queue: how many requests can be allowed within Most
}

// PermitPollInterval is how often a queued request polls for a concurrency slot, which may be
// released at any moment.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
const PermitPollInterval = engine.PermitPollInterval // 50 ms

// Queue returns the queue for requests that exceed one limit of one of the plan's checks. ok is
// false if the limit queues nothing. [Wait.Next] is not set.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (plan *Plan) Queue(check, limit int) (w Wait, ok bool) {
	queue, ok := plan.own().Queue(check, limit)
	return Wait(queue), ok
}

// Lines yields the wait queues that the request would join if it were denied. [Wait.Next] is not set.
func (plan *Plan) Lines(yield func(Wait) bool) {
	plan.own().Lines(func(queue engine.Wait) bool { return yield(Wait(queue)) })
}

// Unlimited reports whether the plan's descriptor matches a rule with `limits: unlimited`.
func (plan *Plan) Unlimited() bool { return plan.own().Unlimited() }

// MaxKeys is the maximum number of keys under which one request is counted. The keys are checked in
// parallel, and each may be held by a different node.
const MaxKeys = engine.MaxKeys // 8

var (
	// ErrKeys means that a request would be counted under more than [MaxKeys] keys.
	ErrKeys = engine.ErrKeys
	// ErrLimits means that one key would be counted under more than [bucket.MaxWants] limits.
	ErrLimits = engine.ErrLimits
)

// RespondAs copies the caller's CORS origin, and the attributes that templates show, to a plan that
// combines the checks of several plans. It takes each from the first plan that has it.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (plan *Plan) RespondAs(plans []*Plan) {
	var buffer [fewPlans]*engine.Plan
	plan.own().RespondAs(appendOwnPlans(buffer[:0], plans))
}

// Times multiplies the cost of every check by n. Zero turns the checks into peeks, and a negative n
// into refunds.
func (plan *Plan) Times(n int64) { plan.own().Times(n) }

// A Head says how complete the plan from [Policy.PlanHead] is. With several policies, use the greatest.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type Head = engine.Head

const (
	// HeadComplete means that the plan is that of [Policy.Plan].
	//
	// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
	HeadComplete Head = engine.HeadComplete
	// HeadPartial means that the plan has only checks that apply whatever the body says, at the
	// lowest possible cost. If they deny the request, the body need not be read.
	//
	// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
	HeadPartial Head = engine.HeadPartial
	// HeadInsufficient means that even a denied request needs its body, because it may start a
	// lockout or count as an attempt under a rule that depends on the body.
	//
	// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
	HeadInsufficient Head = engine.HeadInsufficient
	// HeadBlocked is HeadPartial for a blocked caller, which starts no lockouts.
	//
	// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
	HeadBlocked Head = engine.HeadBlocked
)

// Record returns what the policy read from r, which must be the request that was just planned.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (plan *Plan) Record(r *Request) Recorded { return plan.own().Record(r) }

// A Standing is the result of one plan, for integrations that report a status per descriptor.
type Standing struct {
	Allowed bool
	Never   bool // retrying cannot succeed
	// By is the deciding limit, and State its state. It is a shadow limit only if no other limit
	// applies and the checks request the state of every limit. By is nil if no rule matched or no
	// node could decide.
	By    *transport.Limit
	State bucket.State
	// Name is the rule's envoy_name, or "".
	Name string
}

// Standing returns the plan's result, given the decisions for its checks. Set undone if this plan's
// hits were refunded because another plan was denied.
func (plan *Plan) Standing(decisions []transport.Decision, undone bool) Standing {
	return Standing(plan.own().Standing(decisions, undone))
}

// WouldDeny returns the shadow rules that would have denied the request.
func (plan *Plan) WouldDeny(decisions []transport.Decision) (rules []string) {
	return plan.own().WouldDeny(decisions)
}

// Work returns what the request must settle when it ends, or nil if there is nothing. decisions are
// the decisions for the plan's checks, and must all allow the request. The plan may be reused
// afterward.
func (plan *Plan) Work(decisions []transport.Decision) *Work {
	return (*Work)(plan.own().Work(decisions))
}

// ErrPlaces means that a rule has a concurrency limit that the integration cannot enforce, because
// it cannot tell when the request ends.
var ErrPlaces = engine.ErrPlaces

// FailureMode returns whether to fail open or closed after [Policy.Plan] has returned err. It is
// Deny if the rule that caused the error has `failure_mode: deny`. For a missing token key it is Allow
// if the rules say so. Otherwise it is the integration's own mode, door.
func FailureMode(err error, door transport.Mode) transport.Mode { return engine.FailureMode(err, door) }
