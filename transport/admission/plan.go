package admission

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission/machine"
	"github.com/stint-limiter/stint/transport/policy"
)

// planHead plans the request, and leaves a large body unread.
func (c *Call) planHead() machine.Plan {
	head, isRejected := c.addPlans(!c.onlyPeeks())
	c.mayAwaitKey = false
	switch {
	case c.BodyBeforeKey && c.hasPendingKey():
		c.reject(&BodyRequired)
		return machine.BodyNotSent
	case c.hasPendingKey():
		return machine.NeedsKey
	case head == policy.HeadComplete && !c.HeadOnly:
		return c.planned(isRejected)
	case isRejected || head == policy.HeadInsufficient || len(c.round.Checks) == 0 || c.mark.Exists():
		return machine.NeedsBody
	}
	return machine.HeadChecks
}

// planAll discards the earlier plans, and plans the request with its body.
func (c *Call) planAll() machine.Plan {
	if c.HeadOnly {
		c.reject(&BodyRequired)
		return machine.BodyNotSent
	}
	if l := &c.life; !c.screenedAt.IsZero() {
		l.timeout = max(l.timeout-l.driver.now().Sub(c.screenedAt), l.timeout/2)
		c.screenedAt = time.Time{}
	}
	c.resetPlans()
	_, isRejected := c.addPlans(false)
	return c.planned(isRejected)
}

// planned says how a request with complete plans goes on. If that is without a decision, it sets the response.
func (c *Call) planned(isRejected bool) machine.Plan {
	if isRejected {
		c.ApplyFailureMode(transport.Deny)
		return machine.Rejected
	}
	if c.Unread != nil {
		switch p := c.Unread.Unread(); p {
		case nil:
		case &BodyRequired:
			c.reject(p)
			return machine.BodyNotSent
		default:
			c.reject(p)
			return machine.Rejected
		}
	}
	switch {
	case len(c.round.Checks) == 0 && c.RepeatDenial:
		c.respondUnmatched()
		return machine.Rejected
	case len(c.round.Checks) == 0:
		c.respondUnmatched()
		return machine.Unmatched
	case !c.mayWait():
		return machine.Checks
	}
	return c.life.howToWait(c.life.driver.queues.hasWaiters(&c.life))
}

// mayWait reports whether a rule with `delay` applies to a request that can wait. Its time then starts.
func (c *Call) mayWait() bool {
	if c.OnWait == nil || c.mark.Exists() || !slices.ContainsFunc(c.parts, hasQueue) || c.IsBeyondBacklog() {
		return false
	}
	if l := &c.life; !l.hasWaited() {
		l.arrived = l.driver.now()
	}
	return true
}

// hasQueue reports whether a plan has any queue.
func hasQueue(part *policyPart) (found bool) {
	part.plan.Queues(func(policy.Wait) bool {
		found = true
		return false
	})
	return found
}

// addPlans makes the checks of all policies the round's only group. With headFirst it leaves a large body
// unread. isRejected means that a policy cannot be applied in full, and that its failure mode denies.
func (c *Call) addPlans(headFirst bool) (head policy.Head, isRejected bool) {
	l, requests := &c.life, int64(1)
	if c.onlyPeeks() {
		requests = 0
	}
	c.round.booking.OneRequest = true
	for _, p := range c.policies {
		part := c.appendPart()
		part.policy = p
		own, err := c.addPlan(part, headFirst)
		head = max(head, own)
		part.from, part.to = c.round.Add(part.plan, requests)
		if err != nil {
			c.PlanError = err
			if !l.driver.config.ModeOf(p, err).Allows() {
				return head, true
			}
		}
	}
	c.round.AllOrNothing(0)
	c.round.growDecisions()
	l.of, l.groups = c.round.groups[0], c.round.groups
	return head, false
}

func (c *Call) addPlan(part *policyPart, headFirst bool) (head policy.Head, err error) {
	d, plan := c.life.driver, part.plan
	plan.SetMayAwaitKey(c.mayAwaitKey)
	plan.Job = 0
	if c.life.machine.SeesResponse() {
		plan.Job = newJob()
	}
	switch now := d.config.Clock.Now(); {
	case c.stream != nil:
		err = part.policy.PlanMessage(&c.Request, c.stream, now, plan)
	case headFirst:
		head, err = part.policy.PlanHead(&c.Request, now, plan)
	default:
		err = part.policy.Plan(&c.Request, now, plan)
	}
	if err != nil {
		d.warnOfPlan(plan, part.policy, err)
	}
	if plan.LackedSize() {
		d.warnOfMissingSize(part.policy)
	}
	for i := range plan.Checks {
		if plan.Checks[i].Op == bucket.Reserve {
			plan.Checks[i].Renewer = d.config.Renewer
		}
	}
	return head, err
}

// resetPlans discards the plans, so that the request can be planned again.
func (c *Call) resetPlans() {
	c.round.Reset()
	c.parts = c.parts[:0]
	c.PlanError = nil
}

// warnOfMissingSize logs, at most once a minute, that a quota on bytes is not counting them.
func (d *Driver) warnOfMissingSize(p *policy.Policy) {
	if d.isWarningDue(&d.warnedOfSize) {
		d.config.Log.Warn("the policy reads request.size, but the proxy sends neither the body nor its size; costs use their default", "policy", p.Name,
			"hint", "add size= to the query of /v1/auth, or forward the body")
	}
}

// warnOfPlan logs, at most once a minute, that a plan has left out a concurrency limit. err is that of the plan.
func (d *Driver) warnOfPlan(plan *policy.Plan, p *policy.Policy, err error) {
	if errors.Is(err, policy.ErrConcurrency) && d.isWarningDue(&d.warnedOfConcurrency) {
		d.config.Log.Warn("a concurrency limit is not enforced, because this integration cannot tell when a request ends",
			"policy", p.Name, "rules", plan.RulesWithoutSlots(), "hint", "use stint proxy, ext_proc or middleware, or remove the limit")
	}
}

// isWarningDue reports whether a minute has passed since a warning, and then notes the present time for it.
func (d *Driver) isWarningDue(warned *atomic.Int64) bool {
	now, last := d.now().Unix(), warned.Load()
	return now-last >= 60 && warned.CompareAndSwap(last, now)
}

// newJob returns a random ID for a reservation. The ID never comes from the client, which could
// reuse an old one and pay nothing.
func newJob() bucket.JobID { return bucket.JobID(max(rand.Uint64(), 1)) }
