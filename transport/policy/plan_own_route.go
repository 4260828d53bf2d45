package policy

import (
	"net/http"
	"slices"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A policy with rules for both /report and /report.csv says that these are two routes. This file finds the requests
// for such a route, which no rule takes for another spelling of its own.

// hasOwnRoute reports whether an enforced rule names the route of the request, and counts it for certain, so that
// the request is no spelling of a route of spelled. A POST that names another method may be for any route.
func (plan *Plan) hasOwnRoute(spelled *Rule) bool {
	l := &plan.lookup
	matched := l.Matched
	defer func() { l.Matched = matched }()
	l.Matched = &l.Targets[0]
	for _, rule := range plan.rules().enforced {
		for i := range rule.Patterns {
			// A plan without the body can only deny. The plan that follows it decides.
			if m := &rule.Patterns[i]; plan.namesRoute(m, spelled) && (plan.mustCount(rule, m) || l.Deferred()) {
				return l.Request.Method != http.MethodPost || l.MethodOverride == yamlfile.Off || !l.HasOverride()
			}
		}
	}
	return false
}

// namesRoute reports whether a pattern names one route, and fits every interpretation of the path exactly.
//
// A pattern that ends in a wildcard usually does not, because /items/{id} also fits /items/search.json. It does beside
// /items/{id}/, which then means only what lies below an item.
func (plan *Plan) namesRoute(m *pattern.Pattern, spelled *Rule) bool {
	l := &plan.lookup
	for i := range l.Targets {
		t := &l.Targets[i]
		if !t.IsRespelled && m.Match(t, l.IgnoreCase) != pattern.Exact {
			return false
		}
		isToldApart := func(other *pattern.Pattern) bool {
			return m.IsParentOf(other) || other.Match(t, l.IgnoreCase) == pattern.Unmatched
		}
		if !m.IsWholeRoute() && !yamlfile.Every(spelled.Patterns, isToldApart) {
			return false
		}
	}
	return true
}

// mustCount reports whether a rule whose pattern m fits the request counts it, whatever the caller may have spoofed.
func (plan *Plan) mustCount(rule *Rule, m *pattern.Pattern) bool {
	l := &plan.lookup
	if plan.policy.IsInShadow(rule) || !l.AllHold(rule.When, m, callers.Certainly) || l.ExemptBy(rule.Exempt) != nil {
		return false
	}
	if l.HasUnloadedTable() && plan.unloadedTableOf(rule, m) != "" {
		return false
	}
	isMissing := func(attribute int) bool {
		_, _, ok := l.Value(attribute, m)
		return !ok
	}
	return slices.ContainsFunc(rule.Alternatives, func(a callers.Alternative) bool {
		return !slices.ContainsFunc(a.Parts, isMissing) && !l.KeyIsUntrusted(a.Parts...)
	})
}
