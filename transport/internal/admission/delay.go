package admission

import (
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file decides requests that may wait under a rule with `delay`.

// decideOrQueue decides a request, queueing it first if necessary. It returns a problem if the
// request ends without a decision. If c.earlierWait is set afterwards, it must be planned again.
func (g *Gate) decideOrQueue(c *Call, policies []*policy.Policy) *transport.Problem {
	w := c.newWait(g)
	defer func() { c.decidedAt = w.triedAt }()
	hasBody := c.Request.Stream != nil
	if earlier := c.earlierWait; earlier != nil {
		w.arrived, w.gone, w.hasSlept = earlier.arrived, earlier.gone, true
		c.earlierWait = nil
	} else {
		mayWait, isAllowed := w.tryWithoutWaiting()
		if isAllowed {
			return nil
		}
		if mayWait {
			w.gone = c.OnWait()
		}
	}
	if w.gone == nil {
		w.try()
		return nil
	}
	if hasBody == (c.Request.Stream != nil) { // otherwise the integration has dropped it, and the plan must stand
		defer w.watchLimits(policies)()
	}
	var isDecided bool
	switch c.Waited, isDecided = w.run(); {
	case c.Waited == outdated:
		c.earlierWait = w
	case !isDecided:
		return &stopping // only a client whose request the server canceled can still read this
	}
	return nil
}

// tryWithoutWaiting is the first attempt, which most requests pass. A plain check may be decided from a
// lease or a cached denial, and the holder lets it overtake nobody.
func (w *wait) tryWithoutWaiting() (mayWait, isAllowed bool) {
	switch {
	case w.gate.Queues.hasWaiters(w):
		return true, false
	case w.hasLockout():
		return w.peekAll().mayWait, false
	case w.tryEarly():
		return false, true
	}
	return w.outlook(w.decisions()).mayWait, false
}

// decideAgain sets the response of a request whose limits have changed while it waited.
func (g *Gate) decideAgain(c *Call, policies []*policy.Policy) {
	c.resetPlans()
	g.decide(c, g.latest(policies))
	if c.earlierWait != nil { // it did not have to wait again
		c.earlierWait, c.Waited = nil, WaitDenied
		if c.Allowed {
			c.Waited = WaitAllowed
		}
	}
}

// newWait returns the wait of the call's request, which starts now.
func (c *Call) newWait(g *Gate) *wait {
	c.round.growDecisions()
	return &wait{
		gate:     g,
		round:    &c.round,
		of:       group{0, len(c.round.Checks)},
		groups:   c.round.groups,
		queueOf:  c.queueOf,
		onDenial: c.newJobs,
		timeout:  c.Timeout,
		arrived:  time.Now(),
	}
}

func (c *Call) queueOf(check, limit int) (queue engine.Wait, ok bool) {
	for _, part := range c.parts {
		if check < part.to {
			return part.plan.Queue(check-part.from, limit)
		}
	}
	return queue, false
}

// hasDelay reports whether a rule with `delay` applies to the request.
func (c *Call) hasDelay() bool {
	for _, part := range c.parts {
		if hasQueue(&part.plan) {
			return true
		}
	}
	return false
}

// hasQueue reports whether Plan.Lines, which iterates over the queues of a plan, has any.
func hasQueue(plan *engine.Plan) (found bool) {
	plan.Lines(func(engine.Wait) bool {
		found = true
		return false
	})
	return found
}

// newJobs gives the reservations of a denied request new IDs. A remote Checker undoes a reservation
// by settling it. With the same ID, the next attempt would be a repeat and spend nothing.
func (c *Call) newJobs() {
	for _, part := range c.parts {
		for i := range part.plan.Checks {
			if k := &part.plan.Checks[i]; k.Job != 0 {
				k.Job = newJob()
				c.round.Checks[part.from+i].Job = k.Job
			}
		}
	}
}
