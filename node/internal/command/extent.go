package command

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file decides which limits a new override replaces, and which it takes over from an earlier one.

// chooseExtent gives the requested records of an override their extent. It refuses rates that could stand for
// more than one limit.
func (st *State) chooseExtent(c *change) error {
	limits, err := c.requested[0].ParseLimits()
	if err != nil {
		return err
	}
	c.setExtent(overrides.Extent{SkipsNarrowRules: st.hasWideRule(c)})
	extent := c.requested[0].Extent
	switch keepOthers := c.request.KeepOthers; {
	case keepOthers != nil:
		extent.KeepOthers = *keepOthers
	case len(limits) > 0:
		extent.InPlaceOf, err = counterpartOf(limits, st.currentLimits(c))
		extent.KeepOthers = extent.InPlaceOf == overrides.SameWindow
		if extent.InPlaceOf == overrides.OnlyLimit {
			err = c.refuseWindowOfSkippedRule(limits)
		}
	}
	extent.Amends = extent.MayKeepRates()
	c.setExtent(extent)
	return err
}

// refuseWindowOfSkippedRule refuses a rate whose window only a skipped rule has. Under all: 100/1m and
// login: 5/15m, 20/15m is probably meant for the login, but would apply to all requests.
func (c *change) refuseWindowOfSkippedRule(limits []bucket.Limit) error {
	for _, l := range limits {
		hasWindow := func(p *probe) bool {
			own := p.check.Limits
			replaces := func(old transport.Limit) bool { return policy.Replaces(own, l, &old) }
			return l.Unit != bucket.Slots && c.request.matchesLimit(&own[0]) && slices.ContainsFunc(own, replaces)
		}
		skipped := slices.IndexFunc(c.probes, func(p probe) bool { return p.isNarrow && c.requested[0].SkipsNarrowRules && hasWindow(&p) })
		if skipped >= 0 && !slices.ContainsFunc(c.probes, func(p probe) bool { return c.covers(&p) && hasWindow(&p) }) {
			rule := describeRule(&c.probes[skipped].check.Limits[0])
			return fmt.Errorf("%s has the window of %s, but would change a wider rule: name the rule with --rule", l, rule)
		}
	}
	return nil
}

func (c *change) setExtent(e overrides.Extent) {
	for i := range c.requested {
		c.requested[i].Extent = e
	}
}

// hasWideRule reports whether an override that names no rule can change a policy's rule that is not narrow.
func (st *State) hasWideRule(c *change) bool {
	return c.request.Rule == "" && slices.ContainsFunc(c.probes, func(p probe) bool {
		l := &p.check.Limits[0]
		isEnforced := st.hasPolicy(l.Policy) && !l.Shadow
		return isEnforced && p.isCertain && !p.isNarrow && c.covers(&p) && p.isAffectedBy(&c.requested[0])
	})
}

func (st *State) hasPolicy(name string) bool {
	return slices.ContainsFunc(st.Policies, func(p *policy.Policy) bool { return p.Name == name })
}

// A foundRule has the limits that a new override finds under one rule.
type foundRule struct {
	limits []transport.Limit
	// isCertain is false for the rule of a program that has not seen the caller. It may still be its login.
	isCertain bool
}

func (st *State) currentLimits(c *change) (rules []foundRule) {
	var beneath []overrides.Record
	var inherited []transport.Limit
	for _, r := range c.requested {
		layer := st.layerToKeep(c, &r)
		if layer == nil {
			r.Removed = true
			beneath = append(beneath, r)
			continue
		}
		beneath = append(beneath, *layer)
		limits, _ := layer.ParseLimits() // it was valid when it was stored
		for _, l := range limits {
			inherited = append(inherited, transport.NewLimit(r.Policy, r.Rule, l))
		}
	}
	checks := checksOf(c.probes)
	current, next := st.Store.Rulings(checks, beneath), st.Store.Rulings(checks, c.requested)
	for i, p := range c.probes {
		isKnown := p.isCertain || (!p.isStandIn && !st.hasPolicy(p.check.Limits[0].Policy))
		isOverruled := next[i].Override != nil && !hasIdentity(c.requested, next[i].Override)
		switch {
		case !isKnown || !c.covers(&p):
		case isOverruled || current[i].Limits[0].IsUnlimited():
			rules = append(rules, foundRule{overrides.AsDeclared(p.check.Limits), p.isCertain})
		default:
			rules = append(rules, foundRule{overrides.AsDeclared(current[i].Limits), p.isCertain})
		}
	}
	if len(inherited) > 0 && len(rules) == 0 {
		return []foundRule{{limits: inherited}}
	}
	return rules
}

// counterpartOf returns what the rates of an override stand for. It considers all rules together, so that 500/1m
// leaves a monthly quota alone also if that is a rule of its own.
func counterpartOf(limits []bucket.Limit, rules []foundRule) (overrides.Counterpart, error) {
	unmatched := slices.DeleteFunc(slices.Clone(limits), func(l bucket.Limit) bool { return l.Unit == bucket.Slots })
	var rates []transport.Limit
	keepsOne, hasCertain := false, slices.ContainsFunc(rules, func(r foundRule) bool { return r.isCertain })
	for _, rule := range rules {
		for _, old := range rule.limits {
			if old.Unit == bucket.Slots {
				continue
			}
			replaces := func(l bucket.Limit) bool { return policy.Replaces(rule.limits, l, &old) }
			if rule.isCertain || !hasCertain {
				unmatched = slices.DeleteFunc(unmatched, replaces)
			}
			rates = append(rates, old)
			keepsOne = keepsOne || !slices.ContainsFunc(limits, replaces)
		}
	}
	differs := func(l transport.Limit) bool { return l.Window != rates[0].Window || l.Unit != rates[0].Unit }
	switch {
	case len(unmatched) == 0:
		return overrides.SameWindow, nil
	case !keepsOne || !slices.ContainsFunc(rates, differs):
		return overrides.OnlyLimit, nil
	}
	return "", noSameWindow(unmatched[0], rates)
}

// noSameWindow returns the refusal of a rate, with the operator's choices.
func noSameWindow(l bucket.Limit, rates []transport.Limit) error {
	var choices []string
	hasRule := slices.ContainsFunc(rates, func(old transport.Limit) bool { return !overrides.IsDirect(&old) })
	if hasRule {
		choices = append(choices, "--keep-others to add it to them")
	}
	choices = append(choices, "--replace-all to lift them")
	if slices.ContainsFunc(rates, func(old transport.Limit) bool { return old.Rule != rates[0].Rule }) {
		choices = append(choices, "--rule to change one rule")
	}
	if hasRule && slices.ContainsFunc(rates, func(old transport.Limit) bool { return overrides.IsDirect(&old) }) {
		choices = append(choices, "--direct to change only direct checks")
	}
	others := slices.DeleteFunc(rates, func(old transport.Limit) bool { return old.Window == l.Window && old.Unit == l.Unit })
	has := firstDistinct(others, func(old transport.Limit) string { return old.Text })
	text := fmt.Sprintf("%s has the window of none of the limits %s", l, strings.Join(has, ", "))
	return errors.New(text + ": use " + strings.Join(choices, ", or "))
}

// layerToKeep returns the override whose other limits a requested one takes over, because it is stored in its
// place or on top of it. It returns nil if there is none.
func (st *State) layerToKeep(c *change, r *overrides.Record) *overrides.Record {
	old, keepOthers := st.activeLike(r), c.request.KeepOthers
	if old == nil || r.Kind != overrides.Override || (keepOthers != nil && !*keepOthers) {
		return nil
	}
	for _, layer := range old.Layers() {
		wouldProlong := r.Outlasts(layer) && !endTogether(r, layer)
		// An operator who has lifted a quota by mistake sets the override again with KeepOthers, to get that back.
		isSetAgain := keepOthers != nil && len(layer.LimitsUntouchedBy(r)) == 0
		if !wouldProlong && !isSetAgain && !layer.IsUnlimited() {
			kept := *layer
			kept.OnTop = nil
			return &kept
		}
	}
	return nil
}

// toStore returns the record to store for a requested override or block.
func (st *State) toStore(c *change, r *overrides.Record) overrides.Record {
	pending, isUndo := *r, c.request.Restores != nil
	if layer := st.layerToKeep(c, r); layer != nil && !isUndo {
		pending = r.Keeping(layer)
	}
	if old := st.activeLike(r); old != nil && old.Outlasts(r) && (!isUndo || c.request.OnTop) {
		return old.Beneath(&pending)
	}
	return pending
}
