package admission

import (
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// A Call is one request and its answer. NewCall returns one with the memory of an earlier call.
// Release gives the memory back, and ends what the answer has, except for its strings and Work.
type Call struct {
	// The door sets these before Gate.Ask.

	Request policy.Request
	// what nodes may take to decide; it begins when the request is read. NewCall sets
	// transport.DefaultTimeout
	Timeout time.Duration
	// Again asks for the denial that the request got a moment ago. It counts nothing, and the
	// answer is always a denial. nginx's error_page needs it: it would show a 200 to a client whose
	// own request never reached the backend.
	Again bool

	// Unread says why the request's body cannot be read, after policies have tried to. Such a
	// request is refused, and spends nothing. nil: the door has all of the body.
	Unread interface{ Unread() *transport.Problem }

	// Hold is called when the request begins to wait for its place (`delay`). It returns a channel
	// that is closed when the client has gone, or nil if this request cannot wait. nil: the door
	// does not hold requests.
	Hold func() <-chan struct{}

	Answer // Gate.Ask and Gate.Answer fill it in

	round  Round
	parts  []*part // by pointer, because plans point into themselves
	merged []policy.Header
}

// PartialBody is the header with which Envoy says that it has sent the beginning of a body only.
// Its value is then "true".
const PartialBody = "X-Envoy-Auth-Partial-Body"

// An Answer is what the gate says to a request.
type Answer struct {
	Allowed bool
	// 200 if the request is allowed; also for a denial that gRPC callers read, so look at Allowed
	Status int
	// to be set one after the other: a later one replaces an earlier one with the same name
	Headers []policy.Header
	Body    []byte
	// Problem is set for a denial for which no policy has headers and a body. The door writes it in
	// its own form, with Retry-After 1.
	Problem *transport.Problem
	// Work is what the door must settle at the end of an allowed request. It may be nil.
	Work *policy.Work
	// Decision is the one that the headers are about, and By is its limit. Both are nil if no limit
	// decided.
	Decision *transport.Decision
	By       *transport.Limit
	// WouldDeny are the shadow rules that would have denied an allowed request.
	WouldDeny []string
	Waited    Waited

	BodyUnread  bool // the request was denied by its head, and its large body was not read
	Unmatched   bool // no rule counts the request
	Unplanned   bool // a policy could not be applied in full
	Unavailable bool // failure_mode made a decision, because no node could
}

// A part is what one policy makes of a request.
type part struct {
	policy   *policy.Policy
	plan     policy.Plan
	answer   policy.Answer
	from, to int // its checks
}

var pool = sync.Pool{New: func() any { return new(Call) }}

// NewCall returns a call without a request.
func NewCall() *Call {
	c := pool.Get().(*Call)
	c.Timeout = transport.DefaultTimeout
	return c
}

// Release lets a later call use the memory of this one.
func (c *Call) Release() {
	c.Request = policy.Request{}
	c.Again = false
	c.Unread = nil
	c.Hold = nil
	c.Answer = Answer{}
	c.round.Reset()
	c.parts = c.parts[:0]
	pool.Put(c)
}

// forgetPlans lets the request be planned again.
func (c *Call) forgetPlans() {
	c.round.Reset()
	c.parts = c.parts[:0]
	c.Unplanned = false
}

// next returns the memory for one more policy.
func (c *Call) next() *part {
	n := len(c.parts)
	c.parts = slices.Grow(c.parts, 1)[:n+1]
	if c.parts[n] == nil { // no earlier request had as many
		c.parts[n] = new(part)
	}
	return c.parts[n]
}

// render turns the decisions into the answer.
func (c *Call) render(now bucket.Instant) {
	decisions := c.round.Decisions
	c.Unavailable = slices.ContainsFunc(decisions, func(d transport.Decision) bool { return d.Via == transport.ViaUnavailable })
	if !transport.AllAllowed(decisions) {
		c.renderDenial(now)
		return
	}
	var least *policy.Answer // the one whose limit has the fewest hits left
	c.merged = c.merged[:0]
	for _, part := range c.parts {
		own, a := decisions[part.from:part.to], &part.answer
		part.policy.Render(&part.plan, own, now, a)
		if !c.Again {
			part.policy.Tally(&part.plan, own, a)
		}
		c.Work = c.Work.And(part.plan.Work(own))
		c.WouldDeny = append(c.WouldDeny, part.plan.WouldDeny(own)...)
		c.merged = append(c.merged, a.Headers...)
		if a.Decision != nil && (least == nil || a.Outranks(least)) {
			least = a
		}
	}
	if least != nil {
		c.Decision, c.By = least.Decision, least.By
		if len(c.parts) > 1 {
			c.merged = append(c.merged, least.Headers...)
		}
	}
	c.Headers = c.merged
}

// renderDenial makes the answer the denial of the policy with the longest wait.
func (c *Call) renderDenial(now bucket.Instant) {
	var longest *part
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
	if !c.Again {
		longest.policy.Tally(&longest.plan, c.round.Decisions[longest.from:longest.to], a)
	}
	c.Allowed = false
	c.Status = a.Status
	c.Headers = a.Headers
	c.Body = a.Body
	c.Decision = a.Decision
	c.By = a.By
}

// isDenial reports whether a limit has denied the check. Others may not have been decided: no node
// could, or the denial made them pointless (transport.Denier).
func isDenial(d transport.Decision) bool { return !d.Allowed && d.By >= 0 }

// unmatched answers a request that no limit decides. A denial that was made a moment ago stays one:
// the policy may have changed since.
func (c *Call) unmatched() {
	c.Unmatched = true
	if c.Again {
		c.refuse(&later)
	}
}

func (c *Call) refuse(p *transport.Problem) {
	c.Allowed = false
	c.Status = p.Status
	c.Problem = p
}

// undecided answers a request to which no policy can be applied.
func (c *Call) undecided(mode transport.Mode) {
	c.Unavailable = true
	switch {
	case !mode.Allows():
		c.refuse(&undecidable)
	case c.Again:
		c.refuse(&later)
	default:
		c.Allowed = true
	}
}

// denyAgain makes the decisions those of a denial that was made a moment ago. If the limits have
// room again by now, the client is told to come back at once, but the answer is still a denial. It
// returns false if no limit decided: no node could decide, or all rules are shadow rules.
func (c *Call) denyAgain() bool {
	decisions := c.round.Decisions
	if !transport.AllAllowed(decisions) {
		return true
	}
	told := false
	for i := range decisions {
		if d := &decisions[i]; d.By >= 0 && d.Via != transport.ViaUnavailable {
			d.Allowed, told = false, true
		}
	}
	return told
}
