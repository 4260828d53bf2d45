package policy

import (
	"net/netip"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
)

// SmallBody is the size, on the wire and decompressed, up to which [Policy.PlanHead] reads a body.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
const SmallBody = request.SmallBody

// A Head says how complete the plan from [Policy.PlanHead] is. With several policies, use the greatest.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type Head uint8

const (
	// HeadComplete means that the plan is that of [Policy.Plan].
	//
	// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
	HeadComplete Head = iota
	// HeadPartial means that the plan has only checks that apply whatever the body says, at the
	// lowest possible cost. If they deny the request, the body need not be read.
	//
	// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
	HeadPartial
	// HeadInsufficient means that even a denied request needs its body, because it may start a
	// lockout or count as an attempt under a rule that depends on the body.
	//
	// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
	HeadInsufficient
	// HeadBlocked is HeadPartial for a blocked caller, which starts no lockouts.
	//
	// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
	HeadBlocked
)

// PlanHead is like [Policy.Plan], but does not read a body over [SmallBody]. Unless the result is
// HeadComplete, a request must not be allowed by this plan: call Plan next.
//
// If r.Stream has a method Length() int64, a body that is known to be larger is not even opened.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) PlanHead(r *Request, now bucket.Instant, plan *Plan) (Head, error) {
	if r.Stream == nil || len(r.Descriptor) > 0 || r.Limit.Window != 0 {
		return HeadComplete, p.Plan(r, now, plan)
	}
	plan.begin(p, r, int(min(plan.Job, 1)))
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
	if head == HeadInsufficient && plan.blockedKey() != nil {
		head = HeadBlocked
	}
	plan.applyBlocks()
	plan.pickSender()
	if head == HeadComplete { // otherwise Plan may follow
		plan.reportUnlimitedSender()
	}
	return head, err
}

// keepCertain clears the checks, and keeps only the contributions that do not depend on the body.
func (plan *Plan) keepCertain() Head {
	p, l := plan.policy, &plan.lookup
	head := HeadPartial
	for _, r := range plan.rules().enforced {
		if l.BodyDecides(r.patterns, r.when) && recordsDenials(r.limits) {
			head = HeadInsufficient
		}
	}
	allInDoubt := l.BodyMayExempt(p.allExempt)
	otherwiseInDoubt := plan.otherwiseDependsOnBody()

	all := plan.applied
	plan.clearChecks()
	plan.concurrencyErr = nil
	for _, c := range all {
		inDoubt := allInDoubt || (c.rule.otherwise && otherwiseInDoubt) || plan.dependsOnBody(&c)
		costInDoubt := l.ReadsBody(c.rule.cost.Value.Sources)
		if (inDoubt || costInDoubt) && !c.rule.shadow && recordsDenials(c.limits) {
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
	if l.BodyDecides(r.patterns, r.when) || l.BodyMayExempt(r.exempt) {
		return true
	}
	if slices.ContainsFunc(r.distinct.Parts, l.DependsOnBody) || (r.quota != nil && l.DependsOnBody(r.quota.from)) {
		return true
	}
	if f := r.fair; f != nil && (l.DependsOnBody(f.by.Parts[0]) || (f.weight != noWeight && l.DependsOnBody(f.weight))) {
		return true
	}
	if r.renewal != nil && l.DependsOnBody(r.renewal.from) {
		return true
	}
	for i := range r.alternatives {
		a := &r.alternatives[i]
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

// ClientAddress returns the client's address according to the first policy that trusts the peer as
// a proxy. If none does, it returns the peer's address.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func ClientAddress(policies []*Policy, r *Request) netip.Addr {
	for _, p := range policies {
		if ip, header := p.identity.ClientIP.Find(r); header != "" {
			return ip
		}
	}
	return r.Peer
}
