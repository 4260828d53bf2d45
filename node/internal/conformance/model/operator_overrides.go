package model

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// This file says which limits an operator's override changes ("Overrides" in docs/reference/overrides.md).

// An extent is what follows for an override from the limits that it has found.
type extent struct {
	// isSameWindow says that each of its rates has found a limit with its window.
	isSameWindow bool
	skipsNarrow  bool
	// replacedWindow is that of the only limit, if a rate with a new window replaces it.
	replacedWindow time.Duration
}

// outlasts allows for the time between two commands with the same duration.
func (c Command) outlasts(other Command) bool {
	return other.For > 0 && (c.For == 0 || c.expires.Sub(other.expires) >= time.Minute)
}

// ends reports whether an earlier override of the same key and rule ends with this one. Any other stays, and this one
// changes what it has left.
func (c Command) ends(old Command) bool {
	isBeneath := c.For > 0 && old.isActive(c.expires)
	isRepeat := !old.outlasts(c) && slices.Equal(old.Limits, c.Limits) && old.ReplaceAll == c.ReplaceAll
	if isBeneath && !isRepeat {
		return false
	}
	isUntouched := func(l Limit) bool {
		return !slices.ContainsFunc(c.Limits, func(own Limit) bool {
			return (own.Unit == Concurrent) == (l.Unit == Concurrent) && (own.Unit == Concurrent || c.ReplaceAll || own.Window == l.Window)
		})
	}
	isReplaced := !slices.ContainsFunc(old.Limits, isUntouched)
	hasRate := len(withoutConcurrency(c.Limits)) > 0
	isExplicit := c.KeepOthers || c.ReplaceAll
	window := old.extent.replacedWindow
	isLifted := old.ReplaceAll || (window != 0 && (window == c.extent.replacedWindow || slices.ContainsFunc(c.Limits, func(l Limit) bool { return l.Window == window })))
	return len(c.Limits) == 0 || len(old.Limits) == 0 || (isReplaced && isExplicit) || (c.outlasts(old) && (isReplaced || (isLifted && hasRate)))
}

// resolve returns the extent of an override, and its limits with the algorithms that the caller is counted under. It
// gives up if the result depends on a rule that counts only some callers.
func (m *Model) resolve(c Command, now time.Time) (extent, []Limit) {
	var possible, certain []*Rule
	for i := range m.policy.Rules {
		rule := &m.policy.Rules[i]
		keys := m.policy.keysOf(rule)
		isByDescriptor := slices.ContainsFunc(rule.Descriptor, func(e DescriptorEntry) bool { return e.Name == c.Key.Name })
		if rule.Unlimited || (c.Rule != "" && c.Rule != rule.Name) || (!slices.Contains(keys, c.Key.Name) && !isByDescriptor) {
			continue
		}
		possible = append(possible, rule)
		conditions := len(rule.When) + len(rule.WhenCEL) + len(rule.Exempt) + len(rule.Descriptor)
		if conditions == 0 && !rule.Otherwise && keys[0] == c.Key.Name {
			certain = append(certain, rule)
		}
	}
	if len(possible) == 1 { // the command was accepted
		certain = possible
	}
	c.extent = m.extentAmong(c, possible, now)
	limits := m.withAlgorithms(c, possible, now)
	if c.extent != m.extentAmong(c, certain, now) || (len(certain) < len(possible) && m.areAlgorithmsInDoubt(c, limits, certain, now)) {
		m.Undetermined = "what an override replaces depends on a rule that may not count its caller"
	}
	differs := func(old Command) bool {
		return old.Key == c.Key && old.Rule == c.Rule && old.isActive(now) && !c.ends(old) && !old.outlasts(c) && old.extent != c.extent
	}
	if len(possible) > 1 && slices.ContainsFunc(m.overrides, differs) {
		m.Undetermined = "two overrides of several rules were merged, and only one of them has found its windows"
	}
	return c.extent, limits
}

func (m *Model) areAlgorithmsInDoubt(c Command, limits []Limit, certain []*Rule, now time.Time) bool {
	return !slices.Equal(limits, m.withAlgorithms(c, certain, now))
}

// withAlgorithms names the algorithm of each limit, where the rules agree in it.
func (m *Model) withAlgorithms(c Command, rules []*Rule, now time.Time) []Limit {
	limits := slices.Clone(c.Limits)
	for i, limit := range limits {
		var continued []Limit
		isOfRule := true
		for _, rule := range rules {
			own := m.policy.chargeOfKey(rule, c.Key, now)
			counted := m.applyOverride(own, now)
			if counted.lifted != nil {
				counted = own
			}
			if !m.skips(c, rule) && limit.Unit != Concurrent && hasWindow(counted.limits, limit) {
				next := continuing(limit, counted.limits)
				isInherited := func(l Limit) bool {
					ofRule := continuing(Limit{Count: l.Count, Window: l.Window}, own.limits)
					return l.Window == limit.Window && ofRule.Algorithm == l.Algorithm && ofRule.Size() == l.Size()
				}
				if slices.ContainsFunc(counted.limits, isInherited) {
					next = continuing(limit, own.limits)
				}
				next.TimeZone = limit.TimeZone
				isOfRule = isOfRule && next.Algorithm == continuing(limit, own.limits).Algorithm
				continued = append(continued, next)
			}
		}
		if continued = slices.Compact(continued); len(continued) == 1 {
			limits[i] = continued[0]
			limits[i].isSliding = continued[0].Algorithm == SlidingWindow && !isOfRule
		}
	}
	return limits
}

func (m *Model) extentAmong(c Command, rules []*Rule, now time.Time) extent {
	c.extent.skipsNarrow = c.Rule == "" && slices.ContainsFunc(rules, func(rule *Rule) bool {
		return !rule.Shadow && !m.isNarrow(rule) && c.hasKindOf(rule)
	})
	unmatched := withoutConcurrency(c.Limits)
	var onlyWindow time.Duration
	isAnyWindow := false
	for _, rule := range rules {
		if m.skips(c, rule) {
			continue
		}
		own := m.policy.chargeOfKey(rule, c.Key, now)
		found := own
		for _, o := range m.activeOverrides(own, now) {
			isWider := o.Rule == "" && c.Rule != ""
			if isWider || (o.Key == c.Key && o.Rule == c.Rule && !c.outlasts(o)) {
				found = o.apply(found, own)
			}
		}
		if found.lifted != nil {
			found = own
		}
		unmatched = slices.DeleteFunc(unmatched, func(l Limit) bool { return hasWindow(found.limits, l) })
		if rates := withoutConcurrency(found.limits); len(rates) > 0 {
			onlyWindow = cmp.Or(onlyWindow, rates[0].Window)
		}
		isAnyWindow = isAnyWindow || found.blocked || len(rule.Descriptor) > 0
	}
	c.extent.replacedWindow = 0
	if len(unmatched) > 0 && !c.KeepOthers && !c.ReplaceAll && !isAnyWindow {
		c.extent.replacedWindow = onlyWindow
	}
	c.extent.isSameWindow = len(unmatched) == 0 && !c.KeepOthers && !c.ReplaceAll
	return c.extent
}

// chargeOfKey returns the limits that the policy gives a caller of whom nothing else is known.
func (p *Policy) chargeOfKey(rule *Rule, key Field, now time.Time) charge {
	c := charge{rule: rule, caller: Caller{key}, limits: rule.ownLimits(), blocked: rule.Blocked}
	if override := (evaluation{policy: p, now: now}).overrideFor(rule, c.caller); override != nil && len(override.Limits) > 0 {
		c.limits, c.blocked = overriddenInFile(c.limits, override.Limits), false
	}
	return c
}

// hasKindOf reports whether a rule has a rate or a concurrency limit for an override to replace.
func (c Command) hasKindOf(rule *Rule) bool {
	return len(c.Limits) == 0 || slices.ContainsFunc(c.Limits, func(l Limit) bool {
		isSameKind := func(own Limit) bool { return (own.Unit == Concurrent) == (l.Unit == Concurrent) }
		return slices.ContainsFunc(rule.ownLimits(), isSameKind) || (rule.Blocked && l.Unit != Concurrent)
	})
}

func (p *Policy) keysOf(rule *Rule) Key {
	if len(rule.Key) > 0 || len(rule.Descriptor) > 0 {
		return rule.Key
	}
	return p.Key
}

func (m *Model) skips(c Command, rule *Rule) bool { return c.extent.skipsNarrow && m.isNarrow(rule) }

// isNarrow gives up if one pattern may contain another.
func (m *Model) isNarrow(rule *Rule) bool {
	isForAll := func(r *Rule) bool { return len(r.Match) == 0 || slices.Contains(r.Match, Pattern{Path: "/"}) }
	if len(rule.Match) == 0 {
		return false
	}
	mayBeContained := false
	for i := range m.policy.Rules {
		other := &m.policy.Rules[i]
		sharesKey := slices.ContainsFunc(m.policy.keysOf(other), func(key string) bool { return slices.Contains(m.policy.keysOf(rule), key) })
		if other == rule || !sharesKey || other.Shadow || other.Blocked || other.Unlimited || len(other.Descriptor) > 0 {
			continue
		}
		if other.Otherwise || (isForAll(other) && !isForAll(rule)) {
			return true
		}
		mayBeContained = mayBeContained || slices.ContainsFunc(other.Match, func(wide Pattern) bool {
			literal, _, _ := strings.Cut(wide.Path, "{")
			return strings.HasPrefix(rule.Match[0].Path, strings.TrimSuffix(literal, "/"))
		})
	}
	if mayBeContained {
		m.Undetermined = "whether an override skips a rule depends on whether one pattern contains another"
	}
	return false
}

// activeOverrides returns the overrides of a charge in the order in which they apply: those for all rules before those
// for its rule, and earlier ones first.
func (m *Model) activeOverrides(c charge, now time.Time) (list []Command) {
	for _, rule := range []string{"", c.rule.Name} {
		for _, o := range m.overrides {
			if o.Rule == rule && o.isActive(now) && o.targets(c.rule, c.caller) && !m.skips(o, c.rule) {
				list = append(list, o)
			}
		}
	}
	return list
}

// applyOverride gives a charge the limits that operators have set. Each override changes what the others have left.
func (m *Model) applyOverride(own charge, now time.Time) charge {
	c := own
	for _, o := range m.activeOverrides(own, now) {
		c = o.apply(c, own)
	}
	return c
}

// apply returns c under an override. own is what the policy gives the caller.
func (o *Command) apply(c, own charge) charge {
	if len(o.Limits) == 0 {
		return own.asUnlimited()
	}
	before, wasUnlimited := c, c.lifted != nil
	if wasUnlimited {
		c = own
	}
	current := c.limits
	if c.blocked {
		current = withoutConcurrency(c.rule.ownLimits())
	}
	limits := o.Limits
	isReplaced := func(l Limit) bool { return l.Unit != Concurrent && l.Window == o.extent.replacedWindow }
	if o.extent.isSameWindow || (o.extent.replacedWindow != 0 && !slices.ContainsFunc(current, isReplaced)) {
		limits = slices.DeleteFunc(slices.Clone(limits), func(l Limit) bool { return l.Unit != Concurrent && !hasWindow(current, l) })
	}
	if len(limits) == 0 {
		return before
	}
	c.limits = withSlots(c.limits, limits)
	rates, ownRates := withoutConcurrency(limits), withoutConcurrency(current)
	if len(rates) == 0 || (len(ownRates) == 0 && !c.blocked) {
		return c
	}
	if !c.blocked {
		current = c.limits
	}
	keepsOthers := (o.KeepOthers || len(ownRates) > 1 || o.extent.replacedWindow != 0) && !o.ReplaceAll && !wasUnlimited
	c.limits, c.blocked = overridden(current, rates, keepsOthers), false
	if o.extent.replacedWindow != 0 && !slices.ContainsFunc(rates, isReplaced) {
		c.limits = slices.DeleteFunc(c.limits, isReplaced)
	}
	return c
}

// hasWindow reports whether a rate stands for one of a rule's limits.
func hasWindow(own []Limit, rate Limit) bool {
	rates := withoutConcurrency(own)
	rate = inherit(rate, rates)
	return slices.ContainsFunc(rates, func(l Limit) bool { return l.Window == rate.Window && l.Unit == rate.Unit })
}
