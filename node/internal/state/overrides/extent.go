package overrides

import (
	"reflect"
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
	// ReplacedWindow goes with OnlyLimit. It is the window of that limit in the rules of the nodes' policies, or 0.
	ReplacedWindow bucket.Window `json:"replaced_window_ms,omitempty"`
	// Inherits says that a limit continues the count of the one that it replaces (policy.Continuing), and that the
	// override always Amends. Only those that releases up to 0.12.0 have stored lack it.
	Inherits bool `json:"inherits,omitempty"`
	// YieldsToBlocks is false if an override for all rules exempts its key from the block of a wider group.
	YieldsToBlocks bool `json:"yields_to_blocks,omitempty"`

	// SkipsNarrowRules says that the override does not apply to narrow rules (rules.go).
	SkipsNarrowRules bool `json:"skips_narrow_rules,omitempty"`
	// ForRules and NotForRules are the rules that were wide and narrow when the override was set, as POLICY/RULE.
	ForRules    []string `json:"for_rules,omitempty"`
	NotForRules []string `json:"not_for_rules,omitempty"`
}

// Equal ignores the listed rules, which differ only if the policies do.
func (e Extent) Equal(other Extent) bool {
	e.ForRules, e.NotForRules = other.ForRules, other.NotForRules
	return reflect.DeepEqual(e, other)
}

// A Counterpart is the limit in whose place a rate of an override applies.
type Counterpart string

const (
	// SameWindow goes with KeepOthers. A rate is not added to a rule that lacks its window.
	SameWindow Counterpart = "same_window"
	// OnlyLimit goes without KeepOthers. The rates replace the limit with ReplacedWindow. Without that, they replace a
	// rule's only rate limit, and act as with KeepOthers if there are several.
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
	if e.ReplacedWindow != 0 {
		return true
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
	limits := o.continuing(own)
	switch {
	case o.InPlaceOf == SameWindow, o.ReplacedWindow != 0 && !slices.ContainsFunc(own, o.isReplaced):
		return withSameWindows(limits, AsDeclared(own))
	case !o.KeepOthers || o.Policy != DirectPolicy:
		return limits
	}
	return slices.DeleteFunc(slices.Clone(limits), func(l bucket.Limit) bool {
		hasWindow := func(of transport.Limit) bool { return of.Window == l.Window && of.Unit != bucket.Slots }
		return l.Unit != bucket.Slots && !slices.ContainsFunc(own, hasWindow)
	})
}

// continuing returns the limits of the override, with what they inherit from own.
func (o *Limits) continuing(own []transport.Limit) []bucket.Limit {
	if !o.Inherits {
		return o.Limits
	}
	limits := make([]bucket.Limit, len(o.Limits))
	for i, l := range o.Limits {
		limits[i] = policy.Continuing(own, l, o.Record.Limits[i])
	}
	return limits
}

// isReplaced reports whether a limit is the one that OnlyLimit stands for.
func (e *Extent) isReplaced(l transport.Limit) bool {
	return l.Window == e.ReplacedWindow && !isConcurrencyLimit(l.Limit)
}

// MissingWindow returns a window that an override needs in order to apply, and that no limit has. It returns 0 if there is none.
func (r *Record) MissingWindow(exists func(bucket.Window) bool) bucket.Window {
	limits, _ := r.ParseLimits()
	rates := slices.DeleteFunc(limits, isConcurrencyLimit)
	isMissing := func(l bucket.Limit) bool { return !exists(l.Window) }
	switch i := slices.IndexFunc(rates, isMissing); {
	case i < 0 || !r.Inherits:
		return 0
	case r.InPlaceOf == SameWindow:
		return rates[i].Window
	case exists(r.ReplacedWindow):
		return 0
	}
	return r.ReplacedWindow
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
