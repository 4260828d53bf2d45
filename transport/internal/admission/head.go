package admission

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/internal/engine"
	"github.com/stint-limiter/stint/transport/policy"
)

// BodyRequired is what Call.Unread returns if the integration has to fetch the body first. The call
// then spends nothing and gets no record, because the request will begin again.
var BodyRequired = transport.Problem{Status: http.StatusUnprocessableEntity, Detail: "the policy reads the request body", Check: -1}

// deniesHead reports whether the checks that need no body deny the request. If so, the call has its
// response. Otherwise nothing was spent.
func (g *Gate) deniesHead(c *Call) bool {
	if len(c.round.Checks) == 0 {
		return false
	}
	began := time.Now()
	if !g.expectsDenial(c) || !g.confirmDenial(c) {
		c.Timeout = max(c.Timeout-time.Since(began), c.Timeout/2)
		return false
	}
	c.BodyUnread = true
	g.RecordLatency(&c.round)
	c.render(g.Clock.Now())
	return true
}

// expectsDenial peeks at the checks. It uses at most half of the timeout, because a real decision
// must follow.
func (g *Gate) expectsDenial(c *Call) bool {
	checks := c.round.Checks
	if b, ok := g.Checker.(transport.Blocker); ok && b.Blocks(checks) {
		return true
	}
	peek := transport.Request{Checks: transport.AppendLooks(nil, checks), Deadline: time.Now().Add(c.Timeout / 2)}
	g.Checker.Check(&peek)
	transport.LookCosts(g.Checker, checks, peek.Decisions, peek.Deadline)
	if !slices.ContainsFunc(peek.Decisions, isDenial) {
		return false
	}
	if c.OnWait == nil {
		return true
	}
	return !c.newWait(g).outlook(peek.Decisions).mayWait
}

// confirmDenial sends the real checks, because a peek starts no lockout and counts no attempt. None
// of their hits become final, so the exposed ones are sent as guards (staging.go).
func (g *Gate) confirmDenial(c *Call) bool {
	planned := slices.Clone(c.round.Checks)
	defer copy(c.round.Checks, planned)
	for i := range planned {
		if isExposed(&planned[i]) {
			c.round.Checks[i] = guardOf(planned[i])
		}
	}
	c.round.AllOrNothing(0)
	if !c.try(g) {
		return true
	}
	// Capacity was freed after the peek. The request is decided again, with its body.
	c.round.rollBack(g)
	return false
}

// DeniesBeforeBody is like [Gate.DecideByName] for a request whose body exceeds policy.SmallBody
// and has not arrived. If it returns false, nothing was spent and the call has no response.
func (g *Gate) DeniesBeforeBody(c *Call, name string) bool {
	p, err := door.Pick(g.Policies(), name)
	readsSmallOnly := g.MaxBody > 0 && g.MaxBody <= policy.SmallBody // then the plan would not wait for the body
	if err != nil || c.RepeatDenial || readsSmallOnly {
		return false
	}
	c.Request.Stream = pendingBody{policy.CutBody}
	c.Request.Edge = g.Edge
	c.Request.BodyLimit = g.MaxBody
	head, err := g.plan(c, []*policy.Policy{p}, true)
	if err != nil || head == engine.HeadInsufficient || !g.deniesHead(c) {
		return false
	}
	c.begin(g)
	g.Count.Denied.Add(1)
	return true
}

// A pendingBody is a large body that has not arrived.
type pendingBody struct{ policy.Stream }

func (pendingBody) Length() int64 { return policy.SmallBody + 1 }

// DeclaredLength returns the length of a body that a proxy has not forwarded, or -1 if it is unknown.
// header is the client's Content-Length or Transfer-Encoding. Without either, an HTTP/2 request can
// still have a body, so only a method whose body APIs ignore is taken to have none.
func DeclaredLength(method, header string) int64 {
	if header == "" && slices.Contains([]string{"GET", "HEAD", "OPTIONS", "DELETE"}, method) {
		return 0
	}
	length, err := strconv.ParseUint(header, 10, 63)
	if err != nil {
		return -1
	}
	return int64(length)
}
