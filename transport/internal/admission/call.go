package admission

import (
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine"
	"github.com/stint-limiter/stint/transport/internal/work"
	"github.com/stint-limiter/stint/transport/policy"
)

// A Call is one API request and its response. Calls are pooled: see NewCall and Release.
type Call struct {
	// The integration sets these fields before Gate.Begin.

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

	Response // set by Gate.Begin and Gate.DecideByName

	stream *engine.Stream // nil unless the call is for a message
	round  Round
	parts  []*policyPart // pointers, because a plan points into itself and must not move
	merged []policy.Header

	decidedAt   time.Time      // when the last checks were sent
	renderedAt  bucket.Instant // the time in the response's headers
	denier      *policyPart    // the policy that rendered the denial, or nil
	earlierWait *wait          // set while a request that has waited is planned again
	life        life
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
	// Work has the reservations of an allowed request, or is nil. The integration feeds it the
	// response and renews its slots. Call.Respond and Call.End settle it.
	Work *work.Work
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
	Unavailable bool // the failure mode applied: no node could decide, or a policy is missing or failed
}

// A policyPart is the plan and the result of one policy for a request.
type policyPart struct {
	policy   *engine.Policy
	plan     engine.Plan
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

// Release returns the call to the pool. Of its response, only strings remain valid.
func (c *Call) Release() {
	c.Request = policy.Request{}
	c.RepeatDenial = false
	c.Unread = nil
	c.OnWait = nil
	c.restart()
	pool.Put(c)
}

// restart discards what Begin has made of the call, and keeps what the integration has set.
func (c *Call) restart() {
	c.Response = Response{}
	c.denier = nil
	c.life.reset()
	c.resetPlans()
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

// try checks the request once, and reports whether it is allowed. If not, it has spent nothing.
func (c *Call) try(g *Gate) (allowed bool) {
	c.decidedAt = time.Now()
	c.round.Deadline = c.decidedAt.Add(c.Timeout)
	c.round.try(g)
	return transport.AllAllowed(c.round.Decisions)
}
