package admission

import (
	"context"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/policy"
)

// epoch makes a clock read cheaper: time.Since reads only the monotonic clock.
var epoch = time.Now()

// RecordLatency adds the time that the Checker took for a round to the integration's histogram.
func (g *Gate) RecordLatency(r *Round) {
	if g.Latency != nil && len(r.Checks) > 0 {
		g.Latency.Add(r.latency)
	}
}

// SpanStart returns the current time. Without a Tracer it does not read the clock.
func (g *Gate) SpanStart() time.Time {
	if g.Tracer == nil {
		return time.Time{}
	}
	return time.Now()
}

// HeaderOf returns the headers of a request, for a Tracer.
func HeaderOf(ctx *fasthttp.RequestCtx) func(name string) string {
	return func(name string) string { return string(ctx.Request.Header.Peek(name)) }
}

// Verdict summarizes a decided round. policies are the active ones.
func (r *Round) Verdict(policies []*policy.Policy) *door.Verdict {
	v := &door.Verdict{Allowed: true, Checks: len(r.Checks), Latency: r.latency}
	if len(r.Checks) == 0 {
		return v
	}
	deciding := 0
	for i := range r.Checks {
		d := &r.Decisions[i]
		v.Allowed = v.Allowed && d.Allowed
		v.Unavailable = v.Unavailable || d.Via == transport.ViaUnavailable
		for k := range r.Checks[i].Limits {
			rule := r.Checks[i].Limits[k].Rule
			if d.Shadowed&(1<<k) != 0 && !slices.Contains(v.WouldDeny, rule) {
				v.WouldDeny = append(v.WouldDeny, rule)
			}
		}
		if outranks(d, &r.Decisions[deciding]) {
			deciding = i
		}
	}
	r.describe(deciding, policies, v)
	return v
}

// outranks reports whether a explains a verdict better than b does.
func outranks(a, b *transport.Decision) bool {
	switch {
	case a.Allowed != b.Allowed:
		return !a.Allowed
	case a.By < 0 || b.By < 0:
		return a.By >= 0
	case a.Allowed:
		return a.Remaining < b.Remaining
	}
	return a.Retry > b.Retry
}

// describe makes a check the deciding one of v.
func (r *Round) describe(index int, policies []*policy.Policy, v *door.Verdict) {
	check, d := &r.Checks[index], &r.Decisions[index]
	limit := &check.Limits[0] // if no limit decided, it still names the rule
	v.Limit, v.Remaining = "", 0
	if d.By >= 0 && d.By < len(check.Limits) {
		limit = &check.Limits[d.By]
		v.Limit, v.Remaining = limit.Text, d.Remaining
	}
	v.Policy, v.Rule = limit.Policy, limit.Rule
	v.Blocked = d.Blocked
	v.Via, v.Holder = d.Via, d.Holder
	v.Key = ""
	for _, p := range policies {
		if p.Name == limit.Policy {
			v.Key = p.KeyForLog(check.Key)
		}
	}
}

// Verdict summarizes the response. Its deciding check is the one that the response headers
// describe.
func (c *Call) Verdict() *door.Verdict {
	if c.Problem != nil || c.Unmatched || len(c.round.Checks) == 0 { // the round may be undecided
		return &door.Verdict{Allowed: c.Allowed, Unavailable: c.Unavailable, Queued: c.Waited != 0}
	}
	policies := make([]*policy.Policy, len(c.parts))
	for i, part := range c.parts {
		policies[i] = (*policy.Policy)(part.policy)
	}
	v := c.round.Verdict(policies)
	v.Allowed, v.Unavailable = c.Allowed, c.Unavailable
	v.Queued = c.Waited != 0
	v.WouldDeny = c.WouldDeny
	for i := range c.round.Checks {
		if &c.round.Decisions[i] == c.Decision {
			c.round.describe(i, policies, v)
		}
	}
	return v
}

// IsAborted reports whether the request ended without a decision: its body was unreadable, its
// client left the queue, or the server is shutting down.
func (c *Call) IsAborted() bool {
	return c.Problem != nil && c.Problem != &undecidable && c.Problem != &retryLater
}

// Inputs returns what each policy read from the request, by the policy's name.
func (c *Call) Inputs() map[string]policy.Recorded {
	all := make(map[string]policy.Recorded, len(c.parts))
	for _, part := range c.parts {
		all[part.policy.Name] = part.plan.Record(&c.Request)
	}
	return all
}

// TraceCall records the span of a decided call. header reads the trace context. The gate must have
// a Tracer.
func (g *Gate) TraceCall(ctx context.Context, header func(name string) string, start time.Time, c *Call) {
	if !c.IsAborted() && !c.RepeatDenial {
		g.Tracer.Trace(ctx, header, start, c.Verdict())
	}
}
