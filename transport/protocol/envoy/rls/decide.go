package rls

import (
	"slices"
	"sync"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/admission/gate"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
)

// A call holds the pooled memory for one RPC.
type call struct {
	gate          *gate.Gate
	mark          admission.Mark
	mode          quotaMode
	inUse         bool // a background refund still uses the memory, so it must not be pooled
	partlyInvalid bool // a descriptor had an invalid limit override

	requests []request.Request // one for each descriptor
	entries  []request.Entry   // of all descriptors
	hits     []int64           // by descriptor
	plans    []*policy.Plan    // by descriptor
	first    []int             // by descriptor: its first check; one more for the end

	round  admission.Round
	all    policy.Plan // the checks of all plans
	policy response.Answer
}

var calls = sync.Pool{New: func() any { return new(call) }}

func newCall() *call { return calls.Get().(*call) }

func (c *call) release() {
	clear(c.requests)
	clear(c.entries)
	c.round.Reset()
	c.gate, c.mark = nil, admission.Mark{}
	c.mode, c.partlyInvalid = modeDefault, false
	c.all.Checks = nil
	c.requests = c.requests[:0]
	c.entries = c.entries[:0]
	c.hits = c.hits[:0]
	c.plans = c.plans[:0]
	c.first = c.first[:0]
	calls.Put(c)
}

// isCharge reports whether descriptor i reports a cost that was already incurred.
//
// With apply_on_stream_done, Envoy charges a response's cost after the response has ended. It sends
// the same RPC as before a request and ignores the result. Unless the mode says which it is, only the
// number of hits tells the two apart: at most one for admission, and the cost for a charge. More than
// one hit is therefore spent unconditionally.
func (c *call) isCharge(i int) bool {
	switch c.mode {
	case modeCheck:
		return false
	case modeConsume:
		return c.hits[i] > 0
	default:
		return c.hits[i] > 1
	}
}

// onlyLooks reports whether the call's mode leaves nothing to spend or to record. A CONSUME of 0 hits is
// no attempt, so it must not be recorded as a denied request.
func (c *call) onlyLooks() bool {
	hasHits := func(hits int64) bool { return hits != 0 }
	return c.mode == modeCheck || (c.mode == modeConsume && !slices.ContainsFunc(c.hits, hasHits))
}

// collectChecks adds the checks of all plans to one round.
func (c *call) collectChecks() {
	for i := range c.requests {
		plan := c.plans[i]
		if len(c.requests[i].Descriptor) == 0 {
			plan.Checks = plan.Checks[:0] // Envoy has left out all entries
		}
		for k := range plan.Checks {
			check := &plan.Checks[k]
			// If all limits are shadow limits, only Each provides the rule's status.
			check.Each = check.Each || !slices.ContainsFunc(check.Limits, func(l transport.Limit) bool { return !l.Shadow })
			if c.isCharge(i) {
				check.Limits = transport.WithoutAttempts(check.Limits)
			}
		}
		hits := c.hits[i]
		if c.mode == modeCheck { // a peek at the cost of all its hits
			plan.Times(max(hits, 1))
			hits = 0
		}
		first, _ := c.round.Add(plan, hits)
		c.first = append(c.first, first)
	}
	c.first = append(c.first, len(c.round.Checks))
	c.all.Checks = c.round.Checks
	c.all.RespondAs(c.plans[:len(c.requests)])
}

// look answers a planned call without spending or recording anything.
func (c *call) look(p *policy.Policy) *rlsv3.RateLimitResponse {
	c.collectChecks()
	c.gate.Try(&c.round)
	c.gate.RecordLatency(&c.round)
	return c.buildResponse(p, !transport.AllAllowed(c.round.Decisions), c.gate.Clock.Now())
}

// decide spends the hits of all descriptors, or else only the charges.
func (c *call) decide(peeks *recentPeeks) admission.ChargedCall {
	followsResponse := c.mode == modeConsume
	if !followsResponse {
		followsResponse = c.followsResponse(peeks)
		c.notePeeks(peeks)
	}
	result := c.gate.DecideWithCharges(&c.round, followsResponse, func(check int) bool {
		next, _ := slices.BinarySearch(c.first, check+1)
		return c.isCharge(next - 1)
	})
	c.inUse = result.IsRollingBack
	c.gate.RecordLatency(&c.round)
	return result
}
