package model

import "slices"

// overridden returns the limits of a rule under an override ("Override a limit" in
// docs/reference/overrides.md). With keepOthers, only the limits with the same window and unit are replaced.
func overridden(own, replacements []Limit, keepOthers bool) []Limit {
	rates := slices.DeleteFunc(slices.Clone(own), func(l Limit) bool { return l.Unit == Concurrent })
	var limits []Limit
	for _, replacement := range replacements {
		limits = append(limits, inherit(replacement, rates))
	}
	inherited := slices.Clone(limits)
	for _, limit := range own {
		isReplaced := slices.ContainsFunc(inherited, func(l Limit) bool { return l.Window == limit.Window && l.Unit == limit.Unit })
		if limit.Unit == Concurrent || (keepOthers && !isReplaced) {
			limits = append(limits, limit)
		}
	}
	return limits
}

// overriddenInFile is overridden for an override in the policy file. It keeps the other limits if it has the window of one.
func overriddenInFile(own, replacements []Limit) []Limit {
	return overridden(own, replacements, slices.ContainsFunc(replacements, func(l Limit) bool { return l.Unit == Concurrent || hasWindow(own, l) }))
}

// continuing gives a limit the algorithm and the time zone of the limit that it replaces, unless it names its own.
func continuing(limit Limit, own []Limit) Limit {
	rates := withoutConcurrency(own)
	unit := withUnit(limit, rates).Unit
	i := slices.IndexFunc(rates, func(l Limit) bool { return l.Window == limit.Window && l.Unit == unit })
	if i < 0 || limit.Unit == Concurrent {
		return limit
	}
	if like := rates[i]; limit.Algorithm == SlidingWindow && !limit.isSliding {
		limit.Algorithm = like.Algorithm
		if like.Burst > 0 {
			limit.Burst = max(like.Burst*limit.Count/like.Count, 1)
		}
	}
	if limit.TimeZone == "" && limit.Algorithm == rates[i].Algorithm {
		limit.TimeZone = rates[i].TimeZone
	}
	return limit
}

func inherit(limit Limit, rates []Limit) Limit {
	limit = withUnit(continuing(limit, rates), rates)
	limit.isSliding = false
	return limit
}

// withUnit gives a limit the unit of the rule's limit with the same window, or else of its first.
func withUnit(limit Limit, rates []Limit) Limit {
	if len(rates) == 0 {
		return limit
	}
	like := rates[max(slices.IndexFunc(rates, func(l Limit) bool { return l.Window == limit.Window }), 0)]
	if like.Unit == Distinct && limit.Algorithm != SlidingWindow {
		return limit // distinct values are counted only in a sliding window
	}
	limit.Unit, limit.Of = like.Unit, like.Of
	return limit
}

func withoutConcurrency(limits []Limit) []Limit {
	return slices.DeleteFunc(slices.Clone(limits), func(l Limit) bool { return l.Unit == Concurrent })
}

// withSlots gives the concurrency limits of a rule the number of slots that an override has, if any.
func withSlots(own, replacements []Limit) []Limit {
	limits := slices.Clone(own)
	for _, replacement := range replacements {
		for i := range limits {
			if replacement.Unit == Concurrent && limits[i].Unit == Concurrent {
				limits[i].Count = replacement.Count
			}
		}
	}
	return limits
}
