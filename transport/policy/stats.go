package policy

import (
	"sync/atomic"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/work"
)

// This file counts decisions per rule for metrics, including what shadow rules would have denied.

type ruleCounters struct {
	Allowed, Denied, WouldDeny, Unreadable, CutBack atomic.Uint64

	Work work.Stats
}

// Tally records a request in the rule statistics. Call it after [Policy.Render], once per decided
// request and not for peeks. It is safe for concurrent use and does not allocate.
func (p *Policy) Tally(plan *Plan, decisions []transport.Decision, a *response.Answer) {
	p.reportSender(plan, a.Allowed)
	if a.By != nil && !a.Allowed {
		rule := p.byName[a.By.Rule]
		rule.Counters.Denied.Add(1)
		if w := p.watchOf(rule); w != nil {
			w.CountDenied(&rule.Rule)
		}
	}
	for i := range decisions[:min(len(decisions), len(plan.Checks))] {
		if plan.Checks[i].Tenant != nil && decisions[i].Share.CutBack {
			p.byName[plan.Checks[i].Limits[0].Rule].Counters.CutBack.Add(1)
		}
	}
	for i := range plan.applied {
		if c := &plan.applied[i]; c.unreadable {
			c.rule.Counters.Unreadable.Add(1)
		}
	}
	plan.eachRule(decisions, func(rule string, shadowed bool) {
		switch r := p.byName[rule]; {
		case shadowed:
			r.Counters.WouldDeny.Add(1)
			if w := p.watchOf(r); w != nil {
				w.CountWouldDeny(&r.Rule)
			}
		case a.Allowed:
			r.Counters.Allowed.Add(1)
		}
	})
}

// eachRule calls f for each rule that counted the request. shadowed is set for a shadow rule that
// would have denied it.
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
