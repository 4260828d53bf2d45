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

// inherit gives a limit the unit of the rule's limit with the same window, or else of its first.
func inherit(limit Limit, rates []Limit) Limit {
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
