package overrides

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// An Extent says which limits an override replaces. The zero value replaces all rate limits of each rule.
type Extent struct {
	// KeepOthers says that a rate replaces only the limit with its window and unit, and is added if there is none.
	KeepOthers bool `json:"keep_others,omitempty"`
	// Amends says that the limits to keep are those of the next override that matches, if there is one, and not
	// the rule's own.
	Amends bool `json:"amends,omitempty"`
	// InPlaceOf is empty if the operator has chosen KeepOthers, or to replace all limits.
	InPlaceOf Counterpart `json:"in_place_of,omitempty"`
	// SkipsNarrowRules says that the override does not apply where policy.IsOfNarrowRule holds.
	SkipsNarrowRules bool `json:"skips_narrow_rules,omitempty"`
}

// A Counterpart is the limit in whose place a rate of an override applies.
type Counterpart string

const (
	// SameWindow goes with KeepOthers. A rate is not added to a rule that lacks its window.
	SameWindow Counterpart = "same_window"
	// OnlyLimit goes without KeepOthers. It replaces a rule's only rate limit, and acts as KeepOthers if there are several.
	OnlyLimit Counterpart = "only_limit"
)

// breadth orders extents by how much they change of a rule.
func (e Extent) breadth() int {
	switch {
	case e.InPlaceOf == SameWindow:
		return 0
	case e.KeepOthers:
		return 1
	case e.InPlaceOf == OnlyLimit:
		return 2
	}
	return 3
}

// MayKeepRates reports whether an override can leave a rate limit of a rule that it changes.
func (e Extent) MayKeepRates() bool { return e.KeepOthers || e.InPlaceOf == OnlyLimit }

// keepsOthersOf reports whether an override keeps those of a rule's rate limits that have other windows.
func (e Extent) keepsOthersOf(own []transport.Limit) bool {
	if e.InPlaceOf != "" && declaredWindow(&own[0]) != 0 {
		return false
	}
	rates := 0
	for i := range own {
		if !isConcurrencyLimit(own[i].Limit) {
			rates++
		}
	}
	return e.KeepOthers || (e.InPlaceOf == OnlyLimit && rates > 1)
}

// Replacing returns the limits of the override that apply in place of own.
//
// A key can have several kinds of direct checks, and no rule tells them apart. So with KeepOthers, a
// rate applies only to the checks that have its window: 50/1m changes a check under 5/1m, and is not
// added to another under 1000/1d.
func (o *Limits) Replacing(own []transport.Limit) []bucket.Limit {
	switch {
	case o.InPlaceOf == SameWindow:
		return withSameWindows(o.Limits, AsDeclared(own))
	case !o.KeepOthers || o.Policy != DirectPolicy:
		return o.Limits
	}
	return slices.DeleteFunc(slices.Clone(o.Limits), func(l bucket.Limit) bool {
		hasWindow := func(of transport.Limit) bool { return of.Window == l.Window && of.Unit != bucket.Slots }
		return l.Unit != bucket.Slots && !slices.ContainsFunc(own, hasWindow)
	})
}

// withSameWindows omits the rates that stand for none of own. Of two for the same counter, such as 90/1m and
// 60/1m requests, it keeps the first, which the operator has set later.
func withSameWindows(limits []bucket.Limit, own []transport.Limit) (kept []bucket.Limit) {
	for _, l := range limits {
		isOpen := func(old transport.Limit) bool {
			isTaken := func(first bucket.Limit) bool {
				return first.Algorithm == l.Algorithm && policy.Replaces(own, first, &old)
			}
			return policy.Replaces(own, l, &old) && !slices.ContainsFunc(kept, isTaken)
		}
		if isConcurrencyLimit(l) || slices.ContainsFunc(own, isOpen) {
			kept = append(kept, l)
		}
	}
	return kept
}

// Under returns the records that count for a limit's rule. s may be nil.
func (s *Match) Under(l *transport.Limit, policies []*policy.Policy) *Match {
	for m := s; m != nil; m = m.Wider {
		if slices.ContainsFunc(m.Overrides, skipsNarrowRules) && policy.IsOfNarrowRule(policies, l) {
			return s.forNarrowRules()
		}
	}
	return s
}

func (s *Match) forNarrowRules() *Match {
	if s == nil {
		return nil
	}
	return &Match{Block: s.Block, Overrides: slices.DeleteFunc(slices.Clone(s.Overrides), skipsNarrowRules), Wider: s.Wider.forNarrowRules()}
}

func skipsNarrowRules(o Limits) bool { return o.SkipsNarrowRules }
