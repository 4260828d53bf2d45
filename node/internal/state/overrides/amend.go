package overrides

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy"
)

// Apply returns the limits of one rule, or of a direct check, under the override that wins in s.
//
// An override that Amends changes what the caller would have without it. Take a rule with 5/1h and 12/month, and a
// contract for all rules of 20/1h and 500/month. Then 40/1h for that rule gives 40/1h and 500/month.
func (s *Match) Apply(o *Limits, own []transport.Limit, now time.Time) []transport.Limit {
	if o.IsUnlimited() {
		return policy.Overridden(own, nil, false)
	}
	if own[0].IsRefusal() { // no other limit bounds that cost
		return own
	}
	without := own // what the caller has without o
	if o.Inherits || (o.Amends && o.MayKeepRates()) {
		if next := s.after(o, &own[0], now); next != nil {
			without = s.Apply(next, own, now)
		}
	}
	if o.ReplacedWindow != 0 && !isOfPolicyRule(own) { // the nodes did not know its limits, so it may have any window
		anyWindow := *o.Record
		anyWindow.ReplacedWindow = 0
		o = &Limits{Record: &anyWindow, Limits: o.Limits}
	}
	keepOthers := false // an unlimited caller has no others
	if !without[0].IsUnlimited() {
		own, keepOthers = without, o.keepsOthersOf(without)
	}
	replacements := o.Replacing(own)
	switch {
	case len(replacements) > 0:
	case o.InPlaceOf == SameWindow || o.ReplacedWindow != 0:
		return without
	default:
		return own
	}
	limits := policy.Overridden(own, replacements, keepOthers)
	if o.ReplacedWindow == 0 || !slices.ContainsFunc(replacements, isRate) {
		return limits
	}
	return slices.DeleteFunc(slices.Clone(limits), func(l transport.Limit) bool {
		isNew := func(r bucket.Limit) bool { return policy.Replaces(own, r, &l) }
		return o.isReplaced(l) && !slices.ContainsFunc(replacements, isNew)
	})
}

func isRate(l bucket.Limit) bool { return !isConcurrencyLimit(l) }

func isOfPolicyRule(own []transport.Limit) bool {
	return caller.OriginOf(&transport.Check{Limits: own}) == transport.FromPolicy && own[0].Rule != transport.Inline
}

// after returns the active override that would win for a limit's rule without o and those before it, or nil.
func (s *Match) after(o *Limits, l *transport.Limit, now time.Time) *Limits {
	var earlier []*Limits // two spellings of a key can find the same override
	for ; s != nil; s = s.Wider {
		for i := range s.Overrides {
			other := &s.Overrides[i]
			isSelected := other.selects(l)
			if IsDirect(l) {
				isSelected = other.Policy == DirectPolicy
			}
			if isSelected && other.IsActive(now) && slices.Contains(earlier, o) && !slices.Contains(earlier, other) {
				return other
			}
			earlier = append(earlier, other)
		}
	}
	return nil
}
