package policy

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
)

// A Head says how complete the plan from [Policy.PlanHead] is. With several policies, use the greatest.
type Head uint8

const (
	// HeadComplete means that the plan is that of [Policy.Plan].
	HeadComplete Head = iota
	// HeadPartial means that the plan has only checks that apply whatever the body says, at the
	// lowest possible cost. If they deny the request, the body need not be read.
	HeadPartial
	// HeadInsufficient means that even a denied request needs its body, because it may start a
	// lockout or count as an attempt under a rule that depends on the body.
	HeadInsufficient
	// HeadBlocked is HeadPartial for a blocked caller, which starts no lockouts.
	HeadBlocked
)

// PlanHead is like [Policy.Plan], but does not read a body over [SmallBody]. Unless the result is
// HeadComplete, a request must not be allowed by this plan: call Plan next.
//
// If r.Stream has a method Length() int64, a body that is known to be larger is not even opened.
func (p *Policy) PlanHead(r *request.Request, now bucket.Instant, plan *Plan) (Head, error) {
	if r.Stream == nil || len(r.Descriptor) > 0 || r.Limit.Window != 0 {
		return HeadComplete, p.Plan(r, now, plan)
	}
	plan.Begin(p, r, int(min(plan.Job, 1)))
	l := &plan.lookup
	defer l.End()
	l.Now = now
	l.DeferLargeBody()
	head, err := HeadComplete, plan.match(r, now)
	if l.Deferred() {
		head = plan.keepCertain()
		err = plan.finishChecks()
		l.ResetBodyValues()
	}
	if head == HeadInsufficient && plan.BlockedKey() != nil {
		head = HeadBlocked
	}
	plan.pickSample()
	plan.applyBlocks()
	plan.pickSender()
	if head == HeadComplete && plan.PendingKey() == nil { // otherwise Plan may follow
		plan.reportUnlimitedSender()
	}
	return head, err
}

// keepCertain clears the checks, and keeps only the contributions that do not depend on the body.
func (plan *Plan) keepCertain() Head {
	p, l := plan.policy, &plan.lookup
	head := HeadPartial
	for _, r := range plan.rules().enforced {
		if l.BodyDecides(r.Patterns, r.When) && recordsDenials(r.Limits) {
			head = HeadInsufficient
		}
	}
	allInDoubt := l.BodyMayExempt(p.allExempt)
	otherwiseInDoubt := plan.otherwiseDependsOnBody()

	all := plan.applied
	plan.clearChecks()
	plan.concurrencyErr = nil
	for _, c := range all {
		inDoubt := allInDoubt || (c.rule.Otherwise && otherwiseInDoubt) || plan.dependsOnBody(&c)
		costInDoubt := l.ReadsBody(c.rule.Cost.Value.Sources)
		if (inDoubt || costInDoubt) && !c.rule.Shadow && recordsDenials(c.limits) {
			head = HeadInsufficient
		}
		if inDoubt {
			continue
		}
		if costInDoubt && !hasBlocked(c.limits) {
			c.cost = 1
		}
		plan.concurrencyErr = moreSevere(plan.concurrencyErr, c.concurrencyErr)
		plan.include(c)
	}
	return head
}

// dependsOnBody reports whether the body could change whether a rule applies, its key or its limits.
func (plan *Plan) dependsOnBody(c *contribution) bool {
	l, r := &plan.lookup, c.rule
	if l.BodyDecides(r.Patterns, r.When) || l.BodyMayExempt(r.Exempt) {
		return true
	}
	if slices.ContainsFunc(r.Distinct.Parts, l.DependsOnBody) || (r.Quota != nil && l.DependsOnBody(r.Quota.From)) {
		return true
	}
	if f := r.Fair; f != nil && (l.DependsOnBody(f.By.Parts[0]) || (f.Weight != spec.NoWeight && l.DependsOnBody(f.Weight))) {
		return true
	}
	if r.Renewal != nil && l.DependsOnBody(r.Renewal.From) {
		return true
	}
	for i := range r.Alternatives {
		a := &r.Alternatives[i]
		if slices.ContainsFunc(a.Parts, l.DependsOnBody) {
			return true
		}
		if a == c.by && !c.unreadable {
			break // later keys are not used
		}
	}
	return false
}

// recordsDenials reports whether a denied request can change the state of one of the limits.
func recordsDenials(limits []transport.Limit) bool {
	return slices.ContainsFunc(limits, func(l transport.Limit) bool { return l.CountDenied || l.LocksOut() })
}
