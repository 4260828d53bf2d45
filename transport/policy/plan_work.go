package policy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/work"
)

// Work returns what the request must settle when it ends, or nil if there is nothing. decisions are
// the decisions for the plan's checks, and must all allow the request. The plan may be reused
// afterward.
func (plan *Plan) Work(decisions []transport.Decision) *work.Work {
	var w *work.Work
	for i := range plan.Checks {
		if plan.Checks[i].Op == bucket.Reserve {
			w = w.Add(plan.reservation(i, &decisions[i]))
		}
	}
	return w
}

func (plan *Plan) reservation(check int, d *transport.Decision) work.Reservation {
	c, settling := &plan.Checks[check], plan.settlings[check]
	r := work.Reservation{
		Check:    *c,
		Index:    check,
		Estimate: plan.Estimate(check),
		Decided:  d.Via != transport.ViaUnavailable && d.Via != transport.ViaFull,
		Shadowed: d.Shadowed,
		Outcomes: &settling.Outcomes,
		Spelling: settling.Spelling,
	}
	r.Check.Key, r.Check.FormerKey, r.Check.Each = bytes.Clone(c.Key), "", false
	r.Assumption = plan.assumptions.Of(check)
	r.Check.Columns = bytes.Clone(c.Columns)
	r.Check.Tenant = c.Tenant.Clone()
	if settling.Cost.Known() {
		r.Meter = cost.NewReader(&settling.Cost)
	}
	if settling.Upload != nil {
		r.Upload = settling.Upload
	}
	if settling.Unsized != nil && r.Decided {
		r.Allowance = work.NewAllowance(settling.Unsized, settling.Cost.MaxHits(), c, d)
	}
	for j := range c.Limits {
		if j == 0 || c.Limits[j].Rule != c.Limits[j-1].Rule {
			r.Stats = append(r.Stats, &plan.policy.byName[c.Limits[j].Rule].Counters.Work)
			r.IsBilled = r.IsBilled || !plan.policy.byName[c.Limits[j].Rule].Shadow
		}
		if l := &c.Limits[j]; l.Unit == bucket.Slots && !l.Shadow && plan.policy.byName[l.Rule].OnDisconnect == spec.WaitOnDisconnect {
			r.OutwaitsClient = true
		}
	}
	return r
}

// A Settling says how one check of a plan is settled.
type Settling struct {
	*cost.SettlementRule // nil: the check is final
	// deferredHits is the cost that the check does not reserve, because of `reserve: false` or for a static file.
	deferredHits int64
}

// Estimate returns the cost of a check before its response.
func (plan *Plan) Estimate(check int) int64 {
	if plan.Job == 0 {
		return plan.Checks[check].Hits
	}
	return plan.Checks[check].Hits + plan.settlings[check].deferredHits
}

// ErrConcurrency means that a rule has a concurrency limit that the integration cannot enforce, because
// it cannot tell when the request ends.
var ErrConcurrency = errors.New("policy: a rule has a concurrency limit, but this integration cannot tell when a request ends; " +
	"use stint proxy, ext_proc or the middleware")

// RulesWithoutSlots names the rules whose concurrency limits the plan has left out.
func (plan *Plan) RulesWithoutSlots() (names []string) {
	for _, rule := range plan.needResponse {
		if cost.HasConcurrencyLimit(rule.AllLimits()) {
			names = append(names, rule.Name)
		}
	}
	return names
}

// errConcurrencyDeny is ErrConcurrency for a rule with `failure_mode: deny`.
var errConcurrencyDeny = fmt.Errorf("%w", ErrConcurrency)

// moreSevere returns the error that takes precedence: one that fails closed, or else the first.
func moreSevere(a, b error) error {
	if a == nil || (b != nil && (FailureMode(b, transport.Allow) == transport.Deny || modeForMissingData(a) == transport.Allow)) {
		return b
	}
	return a
}

// FailureMode returns whether to fail open or closed after [Policy.Plan] has returned err. It is
// Deny if the rule that caused the error has `failure_mode: deny`. For a missing token key it is Allow
// if the rules say so. Otherwise it is the integration's own mode, door.
func FailureMode(err error, door transport.Mode) transport.Mode {
	if errors.Is(err, errConcurrencyDeny) {
		return transport.Deny
	}
	return cmp.Or(modeForMissingData(err), door)
}
