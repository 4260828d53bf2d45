package admission

import (
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// A Call is one API request and its response. Calls are pooled: see NewCall and Release.
type Call struct {
	// The integration sets these fields before Gate.Decide.

	Request policy.Request
	// Timeout is how long the nodes may take to decide. It starts once the request has been read.
	// NewCall sets it to transport.DefaultTimeout.
	Timeout time.Duration
	// RepeatDenial renders the denial that the request received a moment ago. It spends nothing,
	// and the response is always a denial. nginx's error_page needs this: it would otherwise show a
	// 200 to a client whose request never reached the backend.
	RepeatDenial bool

	// Unread reports why the request body could not be read, after the policies tried to read it.
	// Such a request is rejected and spends nothing. It is nil if the integration has the whole
	// body.
	Unread interface{ Unread() *transport.Problem }

	// OnWait is called when the request is about to be queued under `delay`. It returns a channel
	// that is closed when the client disconnects, or nil if this request cannot wait. OnWait is nil
	// if the integration never queues requests.
	OnWait func() <-chan struct{}

	Response // set by Gate.Decide and Gate.DecideByName

	round  Round
	parts  []*policyPart // pointers, because a plan points into itself and must not move
	merged []policy.Header
}

// PartialBody is the header that Envoy sets to "true" when it sends only the start of a body.
const PartialBody = "X-Envoy-Auth-Partial-Body"

// A Response is the result of a Call, independent of the protocol.
type Response struct {
	Allowed bool
	// Status is 200 if the request is allowed. A denial for a gRPC caller is 200 too, so use Allowed.
	Status int
	// Headers must be set in order: a later header replaces an earlier one with the same name.
	Headers []policy.Header
	Body    []byte
	// Problem is set for a denial that no policy renders. The integration encodes it in its own
	// format, with Retry-After 1.
	Problem *transport.Problem
	// Work is what the integration must settle when an allowed request ends. It may be nil.
	Work *policy.Work
	// Decision is the decision that the headers describe, and By is its limit. Both are nil if no
	// limit decided.
	Decision *transport.Decision
	By       *transport.Limit
	// WouldDeny are the shadow rules that would have denied an allowed request.
	WouldDeny []string
	Waited    WaitResult

	BodyUnread  bool // the request was denied based on its headers, and its large body was not read
	Unmatched   bool // no rule counts the request
	Unplanned   bool // a policy could not be applied in full
	Unavailable bool // no node could decide, so the failure mode applied
}

// A policyPart is the plan and the result of one policy for a request.
type policyPart struct {
	policy   *policy.Policy
	plan     policy.Plan
	answer   policy.Answer
	from, to int // the range of its checks in the round
}

var pool = sync.Pool{New: func() any { return new(Call) }}

// NewCall returns an empty call from the pool.
func NewCall() *Call {
	c := pool.Get().(*Call)
	c.Timeout = transport.DefaultTimeout
	return c
}

// Release returns the call to the pool. Of its response, only strings and Work remain valid.
func (c *Call) Release() {
	c.Request = policy.Request{}
	c.RepeatDenial = false
	c.Unread = nil
	c.OnWait = nil
	c.Response = Response{}
	c.round.Reset()
	c.parts = c.parts[:0]
	pool.Put(c)
}

// resetPlans discards the plans, so that the request can be planned again.
func (c *Call) resetPlans() {
	c.round.Reset()
	c.parts = c.parts[:0]
	c.Unplanned = false
}

// appendPart adds a part for one more policy, reusing the memory of an earlier call.
func (c *Call) appendPart() *policyPart {
	n := len(c.parts)
	c.parts = slices.Grow(c.parts, 1)[:n+1]
	if c.parts[n] == nil { // no earlier call had this many policies
		c.parts[n] = new(policyPart)
	}
	return c.parts[n]
}

// render builds the response from the decisions.
func (c *Call) render(now bucket.Instant) {
	decisions := c.round.Decisions
	c.Unavailable = slices.ContainsFunc(decisions, func(d transport.Decision) bool { return d.Via == transport.ViaUnavailable })
	if !transport.AllAllowed(decisions) {
		c.renderDenial(now)
		return
	}
	var tightest *policy.Answer // the policy whose limit has the fewest hits remaining
	c.merged = c.merged[:0]
	for _, part := range c.parts {
		own, a := decisions[part.from:part.to], &part.answer
		part.policy.Render(&part.plan, own, now, a)
		if !c.RepeatDenial {
			part.policy.Tally(&part.plan, own, a)
		}
		c.Work = c.Work.And(part.plan.Work(own))
		c.WouldDeny = append(c.WouldDeny, part.plan.WouldDeny(own)...)
		c.merged = append(c.merged, a.Headers...)
		if a.Decision != nil && (tightest == nil || a.Outranks(tightest)) {
			tightest = a
		}
	}
	if tightest != nil {
		c.Decision, c.By = tightest.Decision, tightest.By
		if len(c.parts) > 1 {
			c.merged = append(c.merged, tightest.Headers...)
		}
	}
	c.Headers = c.merged
}

// renderDenial responds with the denial of the policy that has the longest wait.
func (c *Call) renderDenial(now bucket.Instant) {
	var longest *policyPart
	for _, part := range c.parts {
		own := c.round.Decisions[part.from:part.to]
		if transport.AllAllowed(own) {
			continue
		}
		part.plan.Protocol = policy.ProtocolOf(&c.Request)
		part.policy.Render(&part.plan, own, now, &part.answer)
		if longest == nil || part.answer.Outranks(&longest.answer) {
			longest = part
		}
	}
	a := &longest.answer
	if !c.RepeatDenial {
		longest.policy.Tally(&longest.plan, c.round.Decisions[longest.from:longest.to], a)
	}
	c.Allowed = false
	c.Status = a.Status
	c.Headers = a.Headers
	c.Body = a.Body
	c.Decision = a.Decision
	c.By = a.By
}

// isDenial reports whether a limit denied the check. A check can also be disallowed without a
// limit: no node could decide it, or another denial made it unnecessary (transport.Denier).
func isDenial(d transport.Decision) bool { return !d.Allowed && d.By >= 0 }

// respondUnmatched responds to a request that no limit applies to. A repeated denial stays a
// denial, because the policy may have changed since.
func (c *Call) respondUnmatched() {
	c.Unmatched = true
	if c.RepeatDenial {
		c.reject(&retryLater)
	}
}

func (c *Call) reject(p *transport.Problem) {
	c.Allowed = false
	c.Status = p.Status
	c.Problem = p
}

// applyFailureMode responds to a request to which no policy can be applied.
func (c *Call) applyFailureMode(mode transport.Mode) {
	c.Unavailable = true
	switch {
	case !mode.Allows():
		c.reject(&undecidable)
	case c.RepeatDenial:
		c.reject(&retryLater)
	default:
		c.Allowed = true
	}
}

// forceDenial turns the decisions into a denial, for RepeatDenial. If the limits have capacity
// again, the response is still a denial, but tells the client to retry immediately. It returns
// false if no limit decided: no node could decide, or all rules are shadow rules.
func (c *Call) forceDenial() bool {
	decisions := c.round.Decisions
	if !transport.AllAllowed(decisions) {
		return true
	}
	denied := false
	for i := range decisions {
		if d := &decisions[i]; d.By >= 0 && d.Via != transport.ViaUnavailable {
			d.Allowed, denied = false, true
		}
	}
	return denied
}
