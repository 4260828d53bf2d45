package policy

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
)

// This file plans the messages of a stream. The rules with `per: message` are matched against the
// request that opened it, by the code that matches requests. A plan keeps that match between
// messages, and builds new checks for each, so that they have its cost and the current overrides.

// maxMatchAge is how long a match is reused under the same policy. It depends on the time only
// through `until` and `now`.
const maxMatchAge = time.Second

// A streamMatch is what the rules have made of the request that opened a stream.
type streamMatch struct {
	stream    *MessageStream
	request   request.Request // with the claims that its token had when the stream opened
	matchedAt bucket.Instant
	applied   []matchedRule
	unlimited []lifetime.Unlimited
}

// A matchedRule is a contribution, with what is needed to evaluate its cost again.
type matchedRule struct {
	contribution
	pattern *pattern.Pattern
	target  *pattern.Target
}

// subject returns what the plan is for.
func (plan *Plan) subject() spec.Subject {
	if plan.stream != nil {
		return spec.PerMessage
	}
	return spec.PerRequest
}

// MayLimitMessages reports whether such a rule matches the path of a request. It ignores conditions
// and exemptions, because they can change while the request's stream is open.
func (p *Policy) MayLimitMessages(r *request.Request) bool {
	rules := &p.rulesPer[spec.PerMessage]
	if rules.isEmpty() {
		return false
	}
	var plan Plan
	plan.Begin(p, r, 0)
	defer plan.lookup.End()
	return slices.ContainsFunc(rules.enforced, plan.matchesPath) || slices.ContainsFunc(rules.shadow, plan.matchesPath)
}

// PlanMessage is [Policy.Plan] for the current message of the stream that r has opened. It is faster
// if plan was last used for the same stream.
func (p *Policy) PlanMessage(r *request.Request, s *MessageStream, now bucket.Instant, plan *Plan) error {
	if !plan.hasMatchOf(p, s, now) {
		plan.matchStream(p, r, s, now)
	}
	plan.clearChecks()
	plan.unlimited = plan.unlimited[:0]
	if s.IsFragment {
		return plan.checkFragment()
	}
	plan.unlimited = append(plan.unlimited, plan.stream.unlimited...)
	for i := range plan.stream.applied {
		m := &plan.stream.applied[i]
		c := m.contribution
		if m.costsBySize() {
			due := plan.costOfSize(m, s.Size)
			c.cost, c.hasUnboundedCost = due.Hits, due.IsUnbounded
		}
		plan.includePriced(c)
	}
	err := plan.finishChecks()
	plan.pickSender()
	return err
}

// hasMatchOf reports whether the plan can reuse its match.
func (plan *Plan) hasMatchOf(p *Policy, s *MessageStream, now bucket.Instant) bool {
	if plan.stream == nil || plan.stream.stream != s || plan.policy != p {
		return false
	}
	age := now.Sub(plan.stream.matchedAt)
	return 0 <= age && age < maxMatchAge && len(plan.lookup.Text) <= request.MaxKeptText // each cost may add to the text
}

// matchStream matches the rules with `per: message` against the request that opened a stream. The
// lookup stays open, because each message may have a cost to evaluate.
func (plan *Plan) matchStream(p *Policy, r *request.Request, s *MessageStream, now bucket.Instant) {
	match := plan.stream
	if match == nil {
		match = new(streamMatch)
	}
	*match = streamMatch{stream: s, request: *r, matchedAt: now, applied: match.applied[:0], unlimited: match.unlimited[:0]}
	match.request.Claims = p.claimsOf(r, s)
	plan.Begin(p, &match.request, 0)
	plan.stream = match
	l := &plan.lookup
	l.Now, l.MessageSize = now, s.Size
	if p.rulesPer[spec.PerMessage].isEmpty() {
		return
	}
	if by := l.ExemptBy(p.allExempt); by != nil {
		plan.reasons.requestExempt(l, by)
		return
	}
	plan.applyRules(plan.rules().enforced, now)
	plan.applyShadowRules(now)
	plan.tokenErr = plan.checkTokenKey()
	match.unlimited = append(match.unlimited, plan.unlimited...)
}

// claimsOf returns the claims of the token with which a stream was opened, or nil. They are kept,
// because a stream must not lose its keys when the token expires or its key is withdrawn.
func (p *Policy) claimsOf(r *request.Request, s *MessageStream) []byte {
	if r.Claims != nil || p.identity.JWT == nil {
		return r.Claims
	}
	if s.Claims[p.Name] == nil {
		if valid := p.ValidClaims(r, s.OpenedAt); len(valid) > 0 {
			s.Claims[p.Name] = valid[0]
		}
	}
	return s.Claims[p.Name]
}

func (m *matchedRule) costsBySize() bool {
	return m.rule.Cost.From.Expr.Reads(expr.MessageSize) && !m.limits[0].IsBlock()
}

func (plan *Plan) costOfSize(m *matchedRule, size int64) cost.Assessment {
	l := &plan.lookup
	l.MessageSize, l.Matched = size, m.target
	return m.rule.Cost.Assess(l, m.pattern)
}

// checkFragment builds the checks of a later fragment, which pays what it adds to the cost of its
// message. Limits that count the message itself have done so at its first fragment.
func (plan *Plan) checkFragment() error {
	s := plan.stream.stream
	for i := range plan.stream.applied {
		m := &plan.stream.applied[i]
		if !m.costsBySize() {
			continue
		}
		if paid, due := plan.costOfSize(m, s.SizeBefore), plan.costOfSize(m, s.Size); due.Hits > paid.Hits || due.IsUnbounded {
			c := m.contribution
			c.cost, c.hasUnboundedCost = max(due.Hits, paid.Hits+1)-paid.Hits, due.IsUnbounded
			plan.includePriced(c)
		}
	}
	err := plan.finishChecks()
	countsOnce := func(l transport.Limit) bool { return l.Unit != bucket.Hits }
	for i := range plan.Checks {
		if c := &plan.Checks[i]; slices.ContainsFunc(c.Limits, countsOnce) {
			c.Limits = slices.DeleteFunc(slices.Clone(c.Limits), countsOnce)
		}
	}
	plan.Checks = slices.DeleteFunc(plan.Checks, func(c transport.Check) bool { return len(c.Limits) == 0 })
	return err
}

// A MessageStream is what the policies know of a WebSocket or a gRPC stream, beside the request that opened it.
type MessageStream struct {
	OpenedAt bucket.Instant

	// Size is the bytes of the current message, up to the end of its current frame.
	Size int64
	// IsFragment says that this frame is not the message's first. SizeBefore is then the previous Size.
	IsFragment bool
	// Behind is how long the frame has been held up by the waits of earlier ones.
	Behind     time.Duration
	SizeBefore int64

	// Claims must not be nil. PlanMessage keeps the payload of the request's valid token there, by the
	// name of the policy.
	Claims map[string][]byte
}
