package policy

import (
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/internal/response"
)

// This file counts decisions per rule for metrics, including what shadow rules would have denied.

// RuleStats holds the statistics of one rule. They restart from zero when the policy is reloaded.
type RuleStats struct {
	Policy, Rule string
	Allowed      uint64 // counted by this rule and allowed by all rules, excluding WouldDeny
	Denied       uint64 // denied by one of this rule's limits
	WouldDeny    uint64 // would have been denied if this were not a shadow rule
	Unclear      uint64 // counted under a key with an unreadable part, such as email=?
	// These apply to rules that need the API's response, in integrations that see it. Running is
	// the number of requests in flight. Reserved is the estimated cost of all requests, and Settled
	// the final cost of the completed ones.
	Running           int64
	Reserved, Settled uint64
	// Estimated is the number of responses that did not report their cost in full.
	Estimated uint64
}

type ruleCounters struct {
	allowed, denied, wouldDeny, unreadable, reserved, settled atomic.Uint64
	estimated                                                 atomic.Uint64
	running                                                   atomic.Int64
}

// Tally records a request in the rule statistics. Call it after [Policy.Render], once per decided
// request and not for peeks. It is safe for concurrent use and does not allocate.
func (p *Policy) Tally(plan *Plan, decisions []transport.Decision, a *Answer) {
	if a.By != nil && !a.Allowed {
		p.byName[a.By.Rule].counters.denied.Add(1)
	}
	for i := range plan.applied {
		if c := &plan.applied[i]; c.unreadable {
			c.rule.counters.unreadable.Add(1)
		}
	}
	plan.eachRule(decisions, func(rule string, shadowed bool) {
		switch t := &p.byName[rule].counters; {
		case shadowed:
			t.wouldDeny.Add(1)
		case a.Allowed:
			t.allowed.Add(1)
		}
	})
}

// eachRule calls f for each rule that counted the request. shadowed is set for a shadow rule that would have denied it.
func (plan *Plan) eachRule(decisions []transport.Decision, f func(rule string, shadowed bool)) {
	for i := range decisions[:min(len(decisions), len(plan.Checks))] {
		limits := plan.Checks[i].Limits
		for from := 0; from < len(limits); { // a rule's limits are contiguous
			rule, shadowed := limits[from].Rule, false
			for ; from < len(limits) && limits[from].Rule == rule; from++ {
				shadowed = shadowed || decisions[i].Shadowed&(1<<from) != 0
			}
			f(rule, shadowed)
		}
	}
}

// WouldDeny returns the shadow rules that would have denied the request.
func (plan *Plan) WouldDeny(decisions []transport.Decision) (rules []string) {
	plan.eachRule(decisions, func(rule string, shadowed bool) {
		if shadowed {
			rules = append(rules, rule)
		}
	})
	return rules
}

// RuleStats returns the statistics of all rules, in file order.
func (p *Policy) RuleStats() []RuleStats {
	out := make([]RuleStats, 0, len(p.rules))
	for _, r := range p.rules {
		t := &r.counters
		out = append(out, RuleStats{
			Policy:    p.Name,
			Rule:      r.name,
			Allowed:   t.allowed.Load(),
			Denied:    t.denied.Load(),
			WouldDeny: t.wouldDeny.Load(),
			Unclear:   t.unreadable.Load(),
			Running:   t.running.Load(),
			Reserved:  t.reserved.Load(),
			Settled:   t.settled.Load(),
			Estimated: t.estimated.Load(),
		})
	}
	return out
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
	undone = undone && !plan.Looks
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
	if by.Text == Blocked {
		state.Limit, state.Remaining = 0, 0
	}
	return Standing{Allowed: d.Allowed, Never: d.Never && !d.Allowed, By: by, State: state, Name: plan.policy.byName[by.Rule].envoyName}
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
		is.Name = plan.policy.byName[is.By.Rule].envoyName
	}
	return is
}

// Unlimited reports whether the plan's descriptor matches a rule with `limits: unlimited`.
func (plan *Plan) Unlimited() bool {
	return plan.descriptorRule != nil && plan.descriptorRule.unlimited
}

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
func (p *Policy) Render(plan *Plan, decisions []transport.Decision, now bucket.Instant, a *Answer) {
	p.answers.Render(&response.Decided{
		Checks:    plan.Checks,
		Decisions: decisions,
		IsPeek:    plan.Looks,
		Origin:    plan.origin,
		Protocol:  plan.Protocol,
		Now:       now,
	}, a)
}
