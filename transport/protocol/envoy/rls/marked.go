package rls

import (
	"cmp"
	"context"
	"slices"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/server/grpccall"
)

// traceKey is the metadata in which the guide's configuration sends the client's trace context. Its value has a prefix, so
// that it is never empty. A call without it therefore comes from a filter that cannot send a marker.
const traceKey = "stint-trace"

// findMark looks for a marker of stint verify.
func (c *call) findMark(ctx context.Context) {
	header := grpccall.Header(ctx)
	c.mark = c.gate.FindMark(cmp.Or(header(traceKey), header("traceparent")), "")
	if !c.mark.Exists() && header(traceKey) == "" {
		c.gate.NoteBlind(setupcheck.RateLimitFilter)
	}
}

// decideMarked answers a planned call without spending anything, and reports what it has seen.
func (c *call) decideMarked(p *policy.Policy) *rlsv3.RateLimitResponse {
	followsResponse := c.mode == modeConsume || (c.mode != modeCheck && slices.Min(c.hits) > 1)
	s := &setupcheck.Sighting{Integration: setupcheck.RateLimitFilter, IsRepeat: followsResponse}
	clear(c.hits)
	c.collectChecks()
	s.Allowed = c.gate.DecideMarked(&c.round, c.mark)
	now := c.gate.Clock.Now()
	out := c.buildResponse(p, !s.Allowed, now)

	s.Status = c.policy.Status
	s.Unavailable = slices.ContainsFunc(c.round.Decisions, func(d transport.Decision) bool { return d.Via == transport.ViaUnavailable })
	for _, h := range c.policy.Headers {
		s.Headers = append(s.Headers, h.Name)
	}
	const seesResponse = false
	for i := range c.requests {
		s.Views = append(s.Views, p.Describe(&c.requests[i], c.plans[i].Checks, seesResponse, now))
	}
	c.gate.Report(c.mark, s)
	return out
}
