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
	earlier := st.earlierRules(c)
	for i := range c.probes {
		c.probes[i].isNarrow = earlier.IsNarrow(&c.probes[i].check.Limits[0], st.Policies)
	}
	extent := overrides.Extent{SkipsNarrowRules: st.hasWideRule(c), Inherits: true, YieldsToBlocks: !c.request.DespiteBlocks}
	c.setExtent(extent)
	switch keepOthers := c.request.KeepOthers; {
	case keepOthers != nil:
		extent.KeepOthers = *keepOthers
	case len(limits) > 0:
		rules := st.currentLimits(c)
		extent.InPlaceOf, err = counterpartOf(limits, rules)
		extent.KeepOthers = extent.InPlaceOf == overrides.SameWindow
		if extent.InPlaceOf == overrides.OnlyLimit {
			extent.ReplacedWindow, err = st.onlyWindow(rules), c.refuseWindowOfSkippedRule(limits)
		}
	}
	extent.Amends = extent.MayKeepRates()
	c.setExtent(extent)
	texts := st.withAlgorithms(c, limits)
	for i := range c.requested {
		r := &c.requested[i]
		r.Limits = texts
		r.ListRules(st.Policies, &earlier)
	}
	return err
}

// earlierRules returns the rules that the caller's overrides have listed. A new override is for the same ones.
func (st *State) earlierRules(c *change) (e overrides.Extent) {
	for i := range c.requested {
		if old := st.activeLike(&c.requested[i]); old != nil {
			for _, layer := range old.Layers() {
				e.ForRules, e.NotForRules = append(e.ForRules, layer.ForRules...), append(e.NotForRules, layer.NotForRules...)
			}
		}
	}
	return e
}

// onlyWindow returns the window of the first rate limit in a policy of the nodes. It is 0 if there is none, if a rule is
// blocked, or if Envoy can send a limit with any window in a rule's place.
func (st *State) onlyWindow(rules []foundRule) (window bucket.Window) {
	for _, rule := range rules {
		for _, l := range rule.limits {
			if l.IsBlock() || st.isOfDescriptorRule(&l) {
				return 0
			}
			if window == 0 && l.Unit != bucket.Slots && st.hasPolicy(l.Policy) {
				window = l.Window
			}
		}
	}
	return window
}

func (st *State) isOfDescriptorRule(l *transport.Limit) bool {
	return slices.ContainsFunc(st.Policies, func(p *policy.Policy) bool {
		rule := p.RuleNamed(l.Rule)
		return p.Name == l.Policy && rule != nil && len(rule.Descriptor) > 0
	})
}

// withAlgorithms returns the limits of a request. Each names the algorithm under which the caller is counted now, so that
// the count continues even where an earlier override has chosen it, and on nodes of release 0.12.0. If the rules
// differ in that, the limit inherits from each.
func (st *State) withAlgorithms(c *change, limits []bucket.Limit) []string {
	texts := slices.Clone(c.request.Limits)
	current := st.Store.Rulings(checksOf(c.probes), nil)
	for i, l := range limits {
		var continued []bucket.Limit
		isOfRule := true // whether the rules' own limits give the same
		for j, p := range c.probes {
			own, counted := p.check.Limits, current[j].Limits
			if counted[0].IsUnlimited() {
				counted = own
			}
			replaces := func(old transport.Limit) bool { return policy.Replaces(counted, l, &old) }
			if p.isCertain && c.covers(&p) && slices.ContainsFunc(counted, replaces) {
				next, ofRule := policy.Continuing(counted, l, texts[i]), policy.Continuing(own, l, texts[i])
				if hasBurstOf(own, counted[slices.IndexFunc(counted, replaces)].Limit) {
					next = ofRule // a rounded burst must not decide the next one
				}
				isOfRule = isOfRule && next.Algorithm == ofRule.Algorithm
				next.TimeZone = l.TimeZone // it is no part of a counter's identity
				continued = append(continued, next)
			}
		}
		switch continued = slices.Compact(continued); {
		case len(continued) != 1:
		case continued[0] != l:
			texts[i] = continued[0].String()
		case !isOfRule:
			texts[i] = asSlidingWindow(texts[i], l)
		}
	}
	return texts
}

// hasBurstOf reports whether a limit is a token bucket with the burst that it would inherit from a rule.
func hasBurstOf(rule []transport.Limit, l bucket.Limit) bool {
	return l.Burst > 0 && policy.Continuing(rule, bucket.Limit{Count: l.Count, Window: l.Window, Unit: l.Unit}, "").Burst == l.Burst
}

// asSlidingWindow makes the text of a limit name its algorithm, if that is the default.
func asSlidingWindow(text string, l bucket.Limit) string {
	name := bucket.SlidingWindow.String()
	if l.Algorithm != bucket.SlidingWindow || l.Unit == bucket.Slots || strings.Contains(text, name) {
		return text
	}
	return text + " " + name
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
		layers := st.layersThatLast(&r)
		if len(layers) == 0 {
			r.Removed = true
			beneath = append(beneath, r)
			continue
		}
		beneath = append(beneath, overrides.Stacked(layers))
		for _, layer := range layers {
			limits, _ := layer.ParseLimits() // it was valid when it was stored
			for _, l := range limits {
				inherited = append(inherited, transport.NewLimit(r.Policy, r.Rule, l))
			}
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

// layersThatLast returns the caller's overrides that a requested one changes for as long as it lasts itself.
func (st *State) layersThatLast(r *overrides.Record) []*overrides.Record {
	old := st.activeLike(r)
	if old == nil {
		return nil
	}
	return slices.DeleteFunc(old.Layers(), func(layer *overrides.Record) bool {
		return r.Outlasts(layer) && !overrides.EndTogether(r, layer)
	})
}

// toStore returns the record to store for a requested override or block, and the layers of the active one that it ends.
func (st *State) toStore(c *change, r *overrides.Record) (pending overrides.Record, ended []*overrides.Record, err error) {
	old := st.activeLike(r)
	switch {
	case old == nil:
		return *r, nil, nil
	case c.request.Restores == nil:
		return c.withStoredAlgorithms(old).With(r)
	case c.request.OnTop:
		return stackedToStore(slices.Concat([]*overrides.Record{r}, old.Layers())), nil, nil
	}
	return *r, old.Layers(), nil
}

// withStoredAlgorithms makes the limits of an override that inherits nothing name their algorithm, where a rule has
// another. They can then become part of one that inherits, and keep their counts.
func (c *change) withStoredAlgorithms(old *overrides.Record) *overrides.Record {
	own, layers := c.ownLimits(), old.Layers()
	for _, layer := range layers {
		limits, _ := layer.ParseLimits() // it was valid when it was stored
		layer.Limits = slices.Clone(layer.Limits)
		for i, l := range limits {
			hasOther := func(of transport.Limit) bool { return of.Window == l.Window && of.Algorithm != l.Algorithm }
			if !layer.Inherits && slices.ContainsFunc(own, hasOther) {
				layer.Limits[i] = asSlidingWindow(layer.Limits[i], l)
			}
		}
	}
	return new(overrides.Stacked(layers))
}

// stackedToStore is overrides.Stacked for layers that were read as operators see them.
func stackedToStore(layers []*overrides.Record) overrides.Record {
	for _, layer := range layers {
		layer.Afterward = nil
	}
	return overrides.Stacked(layers)
}
