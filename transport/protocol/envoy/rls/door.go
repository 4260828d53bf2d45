package rls

import (
	"context"
	"fmt"
	"time"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission/gate"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/door/refusal"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/server/grpccall"
)

// Timeout is the time allowed for deciding a call that has no deadline. It leaves 5ms of Envoy's
// default 20ms timeout for the network.
const Timeout = 15 * time.Millisecond

// Config configures a [Door].
type Config = door.Config

// A Door implements Envoy's RateLimitService. Create one with [New]. It is safe for concurrent use.
type Door struct {
	rlsv3.UnimplementedRateLimitServiceServer

	// Missing reports whether the cluster has a policy that this node has not loaded. If it returns
	// true, the failure mode applies; otherwise the call fails with NOT_FOUND. If nil, no policy is
	// considered missing. Set it before serving. It must be safe for concurrent use.
	Missing func(policy string) bool
	// OnOwnLimit, if not nil, gets each limit that has come with a descriptor, as it is counted. Set it
	// before serving. It must be safe for concurrent use, and must not keep or modify the limit.
	OnOwnLimit func(*transport.Limit)

	gate  *gate.Gate
	peeks recentPeeks
}

// New returns a Door. It panics if c.Checker is nil.
func New(c Config) *Door { return &Door{gate: gate.New(c)} }

// Register registers the rate limit service with a gRPC server.
func (d *Door) Register(r grpc.ServiceRegistrar) {
	r.RegisterService(grpccall.AllowInvalidUTF8(rlsv3.RateLimitService_ServiceDesc), d)
}

// ShouldRateLimit decides one call from Envoy.
func (d *Door) ShouldRateLimit(ctx context.Context, in *rlsv3.RateLimitRequest) (*rlsv3.RateLimitResponse, error) {
	c := newCall()
	start := time.Now()
	c.gate, c.round.Deadline = d.gate, deadline(ctx, start)
	if d.gate.IsWatching() {
		c.findMark(ctx)
	}
	out, err := c.handle(in, d)
	if err == nil {
		c.mode.confirm(out)
	}
	if err != nil && c.mark.Exists() {
		d.gate.Report(c.mark, &setupcheck.Sighting{Integration: setupcheck.RateLimitFilter, Refusal: err.Error()})
	}
	if err != nil {
		err = d.refuse(ctx, err)
	} else if d.gate.Tracer != nil {
		d.gate.Tracer.Trace(ctx, grpccall.Header(ctx), start, c.verdict(out))
	}
	if !c.inUse {
		c.release()
	}
	return out, err
}

// refuse counts a call that was not decided, and returns its status.
func (d *Door) refuse(ctx context.Context, err error) error {
	d.gate.Count.Bad.Add(1)
	d.gate.Refused.Report(grpccall.Peer(ctx), err)
	if refusal.CauseOf(err) == refusal.Policy {
		return status.Error(codes.NotFound, err.Error())
	}
	return status.Error(codes.InvalidArgument, err.Error())
}

// verdict summarizes a call that got the response out.
func (c *call) verdict(out *rlsv3.RateLimitResponse) *door.Verdict {
	v := gate.VerdictOfRound(&c.round, c.gate.Policies())
	v.Allowed = out.GetOverallCode() == rlsv3.RateLimitResponse_OK
	v.Unavailable = v.Unavailable || len(c.first) == 0 // no check was planned
	return v
}

// deadline returns the deadline for the decision. It reserves a quarter of the caller's timeout for
// the response.
func deadline(ctx context.Context, now time.Time) time.Time {
	timeout := Timeout
	if until, ok := ctx.Deadline(); ok {
		timeout = max(min(transport.DefaultTimeout, until.Sub(now)*3/4), 0)
	}
	return now.Add(timeout)
}

// handle parses the call, evaluates its policy and decides its checks. After an error nothing was
// spent.
func (c *call) handle(in *rlsv3.RateLimitRequest, d *Door) (*rlsv3.RateLimitResponse, error) {
	g := c.gate
	if err := c.read(in); err != nil {
		return nil, err
	}
	policies := g.Policies()
	p := policyOf(policies, in.Domain)
	if p == nil {
		if g.Lacks(in.Domain, d.Missing) {
			return c.failureModeResponse(g.FailureMode), nil
		}
		return nil, refusal.OfPolicy(fmt.Errorf("no policy has the domain %s; loaded domains: %s", door.Quote(in.Domain), domains(policies)))
	}
	for _, plan := range c.plans {
		plan.SetMayAwaitKey(true)
	}
	err := p.PlanAll(c.requests, g.Clock.Now(), c.plans)
	if g.AwaitKeys(c.plans, c.round.Deadline) {
		err = p.PlanAll(c.requests, g.Clock.Now(), c.plans)
	}
	g.Count.Unplanned.AddIf(err != nil || c.partlyInvalid)
	if err != nil {
		if mode := g.PartialPlanMode(p, err); !mode.Allows() {
			return c.failureModeResponse(mode), nil
		}
	}
	if c.mark.Exists() {
		return c.decideMarked(p), nil
	}
	if c.onlyLooks() {
		return c.look(p), nil
	}
	if d.OnOwnLimit != nil {
		c.reportOwnLimits(d.OnOwnLimit)
	}
	for i, plan := range c.plans {
		g.Sample(plan, &c.requests[i], setupcheck.RateLimitFilter)
	}
	c.collectChecks()
	result := c.decide(&d.peeks)
	out := c.buildResponse(p, !result.IsAllowed, g.Clock.Now())
	c.tally(p, result.IsServed)
	return out, nil
}

// reportOwnLimits reports the planned limits that descriptors have sent, and no override has replaced.
func (c *call) reportOwnLimits(report func(*transport.Limit)) {
	for i, plan := range c.plans {
		own := &c.requests[i].Limit
		if own.Window == 0 {
			continue
		}
		for k := range plan.Checks {
			if l := &plan.Checks[k].Limits[0]; l.Window == own.Window && l.Count == own.Count {
				report(l)
			}
		}
	}
}

// policyOf returns the policy with this domain, or nil.
func policyOf(policies []*policy.Policy, domain string) *policy.Policy {
	for _, p := range policies {
		if p.Domain() == domain {
			return p
		}
	}
	return nil
}

// Stats holds a Door's counters. They only increase.
type Stats = door.Stats

// Stats returns the current counters.
func (d *Door) Stats() Stats { return d.gate.Count.Stats() }
