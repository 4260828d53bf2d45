package policy

import (
	"slices"

	"github.com/stint-limiter/stint/transport"
)

// This file applies the shadow mode that an operator starts. Unlike `shadow: true`, it changes
// nothing about which rules match or what they count. It only keeps their limits from denying.

// SetShadows sets a function that reports whether an operator has put a limit into shadow mode. It
// must be safe for concurrent use, and be set before the policy is first used.
func (p *Policy) SetShadows(inShadow func(*transport.Limit) bool) { p.inShadow = inShadow }

// Shadow makes the limits of a check for which inShadow holds shadow limits. It does not modify the
// slice that the check had.
func Shadow(c *transport.Check, inShadow func(*transport.Limit) bool) (changed bool) {
	canDeny := false
	for i := range c.Limits {
		switch l := &c.Limits[i]; {
		case l.Shadow:
		case !inShadow(l):
			canDeny = true
		case changed:
			l.Shadow = true
		default:
			c.Limits, changed = slices.Clone(c.Limits), true // other checks share them
			c.Limits[i].Shadow = true
		}
	}
	if !canDeny {
		c.Unavailable = transport.Allow
	}
	return changed
}

// applyShadows puts the plan's checks into shadow mode.
func (plan *Plan) applyShadows() {
	p := plan.policy
	if p.inShadow == nil {
		return
	}
	for i := range plan.Checks {
		if c := &plan.Checks[i]; Shadow(c, p.inShadow) {
			c.Unavailable = p.failureModeOf(c.Limits)
		}
	}
}

// anyDirectLimit stands for the limits that checks carry themselves.
var anyDirectLimit = transport.Limit{Rule: transport.Inline}

// applyDirectShadow is applyShadows for a descriptor's own limit. That follows the shadow mode of direct
// checks, because it may pace outbound calls too. A limit of 0 is a block, and holds.
func (plan *Plan) applyDirectShadow() {
	if inShadow := plan.policy.inShadow; inShadow == nil || !inShadow(&anyDirectLimit) {
		return
	}
	for i := range plan.Checks {
		Shadow(&plan.Checks[i], func(l *transport.Limit) bool { return !l.IsBlock() })
	}
}

// failureModeOf returns the strictest failure mode of the rules that can deny.
func (p *Policy) failureModeOf(limits []transport.Limit) transport.Mode {
	mode := transport.Allow
	for i := range limits {
		if l := &limits[i]; !l.Shadow {
			mode = stricterMode(mode, p.byName[l.Rule].Mode)
		}
	}
	return mode
}

// IsInShadow reports whether an operator has put a rule into shadow mode.
func (p *Policy) IsInShadow(r *Rule) bool {
	return p.inShadow != nil && len(r.Limits) > 0 && p.inShadow(&r.Limits[0])
}

// CurrentMode returns the failure mode of a rule, which fails open in shadow mode.
func (p *Policy) CurrentMode(r *Rule) transport.Mode {
	if p.IsInShadow(r) {
		return transport.Allow
	}
	return r.Mode
}
