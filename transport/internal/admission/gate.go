package admission

import (
	"cmp"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/internal/engine"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
)

// A Gate applies policies to API requests, on behalf of one integration. It is safe for concurrent use.
type Gate struct {
	// Config must have its defaults filled in (door.Config.Filled).
	door.Config
	// Settles means that the integration sees the API's response and reports it with Call.End.
	// Otherwise estimates stay spent, and concurrency limits cannot be applied.
	Settles bool
	// Renewer says who renews the concurrency slots of a gate that Settles.
	Renewer bucket.Renewer
	// Count counts the integration's responses.
	Count Counters
	// Queues holds the waiting requests of an integration that sets Call.OnWait.
	Queues WaitQueues

	settler      settler
	warnedOfSize atomic.Int64 // when, in Unix seconds
}

// hasNode reports whether the Checker keeps records. A client of a cluster does not: its nodes
// record the checks that they receive.
func (g *Gate) hasNode() bool {
	_, ok := g.Checker.(lifetime.Node)
	return ok
}

// record passes the final record of a request to the node.
func (g *Gate) record(r *lifetime.Record) {
	if node, ok := g.Checker.(lifetime.Node); ok {
		node.Record(r)
	}
}

// Denials that no policy renders.
var (
	undecidable = transport.Problem{Status: http.StatusServiceUnavailable, Detail: "the rate limiter is temporarily unavailable", Check: -1}
	retryLater  = transport.Problem{Status: http.StatusTooManyRequests, Detail: "too many requests; retry shortly", Check: -1}
	stopping    = transport.Problem{Status: http.StatusServiceUnavailable, Detail: "the server is shutting down; retry the request", Check: -1}
)

// Pick returns the named policy, or the only policy if name is empty. missing, which may be nil,
// reports whether the cluster has a policy that this node lacks. For such a policy Pick returns
// nil, nil, and the caller must apply the failure mode.
func (g *Gate) Pick(policies []*policy.Policy, name string, missing func(policy string) bool) (*policy.Policy, error) {
	p, err := door.Pick(policies, name)
	// With several policies loaded, a request that names none is invalid regardless of the cluster.
	if err == nil || (name == "" && len(policies) > 0) || !g.Lacks(name, missing) {
		return p, err
	}
	return nil, nil
}

// Lacks reports whether only other nodes have a policy, and counts the request.
func (g *Gate) Lacks(name string, missing func(policy string) bool) bool {
	if missing == nil || !missing(name) {
		return false
	}
	g.Log.Debug("policy is missing on this node; applying the failure mode", "policy", door.Quote(name))
	g.Count.Missing.Add(1)
	return true
}

// PartialPlanMode returns the failure mode for a request to which a policy cannot be applied in
// full: it matches too many keys or limits, or a concurrency limit. Only the log has the reason,
// because the policy may be secret.
//
// If the mode allows, the integration must still decide the checks in the plan. Otherwise a client
// could escape all limits by sending enough headers to make the plan fail.
func (g *Gate) PartialPlanMode(p *policy.Policy, err error) transport.Mode {
	g.Log.Debug("policy applied only in part", "policy", p.Name, "error", err)
	return engine.FailureMode(err, g.FailureMode)
}

// DecideByName decides c.Request under the named policy (see Pick), sets the response and counts
// it. After an error, nothing was spent.
func (g *Gate) DecideByName(c *Call, name string, missing func(policy string) bool) error {
	p, err := g.Pick(g.Policies(), name, missing)
	if err != nil {
		return err
	}
	if p == nil {
		c.Response = Response{Status: http.StatusOK}
		c.applyFailureMode(g.FailureMode)
	} else {
		g.Begin(c, p)
	}
	n := &g.Count
	n.Allowed.AddIf(c.Allowed)
	n.Denied.AddIf(!c.Allowed && !c.RepeatDenial)
	n.Rendered.AddIf(!c.Allowed && c.RepeatDenial)
	n.Unmatched.AddIf(c.Allowed && c.Unmatched)
	n.Unplanned.AddIf(c.Unplanned)
	n.Unavailable.AddIf(c.Unavailable)
	return nil
}

// Begin decides c.Request under all the policies and sets the response. The request is allowed if
// every policy allows it. Otherwise it spends nothing under any of them, and the policy with the
// longest wait renders the denial.
//
// If the gate Settles and the request is allowed, the integration must call [Call.End]. Any other
// request has ended when Begin returns.
func (g *Gate) Begin(c *Call, policies ...*policy.Policy) {
	g.decide(c, policies)
	c.begin(g)
}

// decide sets the response.
func (g *Gate) decide(c *Call, policies []*policy.Policy) {
	c.Response = Response{Allowed: true, Status: http.StatusOK}
	c.Request.Edge, c.Request.BodyLimit = g.Edge, cmp.Or(c.Request.BodyLimit, g.MaxBody)
	head, err := g.plan(c, policies, !c.RepeatDenial && c.earlierWait == nil)
	if head != engine.HeadComplete {
		if err == nil && head != engine.HeadInsufficient && g.deniesHead(c) {
			return
		}
		c.resetPlans()
		_, err = g.plan(c, policies, false)
	}
	if err != nil {
		c.applyFailureMode(engine.FailureMode(err, g.FailureMode))
		return
	}
	if c.Unread != nil {
		if p := c.Unread.Unread(); p != nil {
			c.reject(p)
			return
		}
	}
	if len(c.round.Checks) == 0 {
		c.respondUnmatched()
		return
	}
	c.round.AllOrNothing(0)
	if c.OnWait == nil || !c.hasDelay() {
		c.try(g)
	} else if p := g.decideOrQueue(c, policies); p != nil {
		c.reject(p)
		return
	} else if c.earlierWait != nil {
		g.decideAgain(c, policies)
		return
	}
	g.RecordLatency(&c.round)
	if c.RepeatDenial && !c.forceDenial() {
		c.respondUnmatched()
		return
	}
	c.render(g.Clock.Now())
}

// plan adds the checks of all policies to the round. With headFirst it leaves a large body unread.
// It returns the error of a policy that cannot be applied in full, if that denies the request.
func (g *Gate) plan(c *Call, policies []*policy.Policy, headFirst bool) (head engine.Head, err error) {
	requests := int64(1)
	if c.RepeatDenial {
		requests = 0
	}
	for _, p := range policies {
		part := c.appendPart()
		part.policy, part.plan.Job = (*engine.Policy)(p), 0
		if g.Settles {
			part.plan.Job = newJob()
		}
		own := engine.HeadComplete
		switch {
		case c.stream != nil:
			err = part.policy.PlanMessage(&c.Request, c.stream, g.Clock.Now(), &part.plan)
		case headFirst:
			own, err = part.policy.PlanHead(&c.Request, g.Clock.Now(), &part.plan)
		default:
			err = part.policy.Plan(&c.Request, g.Clock.Now(), &part.plan)
		}
		if part.plan.LackedSize() {
			g.warnOfMissingSize(p)
		}
		g.setRenewer(part.plan.Checks)
		head = max(head, own)
		part.from, part.to = c.round.Add(&part.plan, requests)
		if err != nil {
			c.Unplanned = true
			if !g.PartialPlanMode(p, err).Allows() {
				return head, err
			}
		}
	}
	return head, nil
}

// setRenewer names the renewer in reservations. Behind a client, the gate is a caller like any other.
func (g *Gate) setRenewer(checks []transport.Check) {
	for i := range checks {
		if checks[i].Op == bucket.Reserve && g.hasNode() {
			checks[i].Renewer = g.Renewer
		}
	}
}

// warnOfMissingSize logs, at most once a minute, that a quota on bytes is not counting them.
func (g *Gate) warnOfMissingSize(p *policy.Policy) {
	now, last := time.Now().Unix(), g.warnedOfSize.Load()
	if now-last >= 60 && g.warnedOfSize.CompareAndSwap(last, now) {
		g.Log.Warn("the policy reads request.size, but the proxy sends neither the body nor its size; costs use their default", "policy", p.Name,
			"hint", "add size= to the query of /v1/auth, or forward the body")
	}
}

// newJob returns a random ID for a reservation. The ID never comes from the client, which could
// reuse an old one and pay nothing.
func newJob() bucket.JobID { return bucket.JobID(max(rand.Uint64(), 1)) }
