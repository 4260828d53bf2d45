package admission

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// render builds the response from the decisions.
func (c *Call) render(now bucket.Instant) {
	decisions := c.round.Decisions
	c.renderedAt, c.life.isDecided = now, true
	c.Unavailable = slices.ContainsFunc(decisions, func(d transport.Decision) bool { return d.Via == transport.ViaUnavailable })
	if !transport.AllAllowed(decisions) {
		c.renderDenial()
		return
	}
	if c.stream != nil { // a message has neither reservations nor headers
		for _, part := range c.parts {
			part.answer.Allowed = true
		}
		return
	}
	for _, part := range c.parts {
		own := decisions[part.from:part.to]
		c.Work = c.Work.Join(part.plan.Work(own), part.from)
		c.WouldDeny = append(c.WouldDeny, part.plan.WouldDeny(own)...)
	}
	c.renderHeaders()
}

// renderHeaders sets the headers of an allowed request. The policy whose limit has the fewest hits
// remaining comes last, so that its headers replace those of the others.
func (c *Call) renderHeaders() {
	var tightest *policy.Answer
	c.merged = c.merged[:0]
	for _, part := range c.parts {
		a := &part.answer
		part.policy.Render(&part.plan, c.round.Decisions[part.from:part.to], c.renderedAt, a)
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
func (c *Call) renderDenial() {
	for _, part := range c.parts {
		own := c.round.Decisions[part.from:part.to]
		if transport.AllAllowed(own) {
			continue
		}
		part.plan.Protocol = policy.ProtocolOf(&c.Request)
		part.policy.Render(&part.plan, own, c.renderedAt, &part.answer)
		if c.denier == nil || part.answer.Outranks(&c.denier.answer) {
			c.denier = part
		}
	}
	a := &c.denier.answer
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
