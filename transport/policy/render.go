package policy

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/response"
)

// Render builds the response from the decisions for a plan's checks. now must be wall clock time,
// because clients compare the response's timestamps with its Date header.
//
// One decision determines the response. For a denial it is the denying decision with the longest
// wait. Otherwise it is the one with the fewest remaining hits, with ties going to the later reset.
// It is never the decision of a shadow rule.
//
// Times are rounded up once, from their exact values. `reset_unix` and `reset_time` are the first
// whole second at or after the reset; for fixed windows they are the nearest second. `reset` and
// `retry_after` are the whole seconds from now until then. Neither is ever early or a full second
// late, and `retry_after` never exceeds a window of whole seconds. When a single hit is denied, the
// two are equal.
//
// A request that costs more than its limit can never be allowed, so its response does not invite a
// retry. Headers that contain a wait time are omitted. If the policy's body contains one, it is
// replaced by the default body, which states the cost and the limit.
//
// If no node could decide, failure_mode applies. Failing open gives 200 without headers. Failing
// closed gives 503 with the policy's body, those of its headers that contain no limit values, and
// Retry-After: 1.
func (p *Policy) Render(plan *Plan, decisions []transport.Decision, now bucket.Instant, a *response.Answer) {
	p.renderer.Render(&response.Decided{
		Checks:    plan.Checks,
		Decisions: decisions,
		IsPeek:    plan.IsPeek,
		Origin:    plan.origin,
		Protocol:  plan.Protocol,
		Shown:     plan.shown,
		Now:       now,
	}, a)
}

// A Standing is the result of one plan, for integrations that report a status per descriptor.
type Standing struct {
	Allowed bool
	Never   bool // retrying cannot succeed
	// By is the deciding limit, and State its state. It is a shadow limit only if no other limit
	// applies and the checks request the state of every limit. By is nil if no rule matched or no
	// node could decide.
	By    *transport.Limit
	State bucket.State
	// Name is the rule's envoy_name, or "".
	Name string
}

// Standing returns the plan's result, given the decisions for its checks. Set undone if this plan's
// hits were refunded because another plan was denied.
func (plan *Plan) Standing(decisions []transport.Decision, undone bool) Standing {
	s := response.SelectDecisions(plan.Checks, decisions)
	undone = undone && !plan.IsPeek
	i := s.Denied
	if i < 0 && s.Undecided >= 0 {
		return Standing{}
	} else if i < 0 {
		i = s.Allowed
	}
	if i < 0 {
		return plan.shadowStanding(decisions, undone)
	}
	d := &decisions[i]
	state, _ := response.StateOf(&plan.Checks[i], d, d.By, undone)
	by := &plan.Checks[i].Limits[d.By]
	if by.IsBlock() {
		state.Limit, state.Remaining = 0, 0
	}
	return Standing{Allowed: d.Allowed, Never: d.Never && !d.Allowed, By: by, State: state, Name: plan.policy.byName[by.Rule].EnvoyName}
}

// shadowStanding returns the result of a plan that has only shadow limits: allowed, by the limit
// with the fewest remaining hits.
func (plan *Plan) shadowStanding(decisions []transport.Decision, undone bool) Standing {
	is := Standing{Allowed: true}
	for i := range decisions {
		d := &decisions[i]
		for j := range d.Each {
			if d.Via != transport.ViaUnavailable && d.Via != transport.ViaFull && (is.By == nil || d.Each[j].Remaining < is.State.Remaining) {
				is.By, is.State = &plan.Checks[i].Limits[j], d.Each[j]
				if undone && plan.Checks[i].Hits > 0 && d.Shadowed&(1<<j) == 0 {
					is.State.Remaining = min(is.State.Remaining+uint32(plan.Checks[i].Hits), is.State.Limit)
				}
			}
		}
	}
	if is.By != nil {
		is.Name = plan.policy.byName[is.By.Rule].EnvoyName
	}
	return is
}
