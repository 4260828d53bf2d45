package lint

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds limits that never deny, because another one always denies first.

// checkRedundantLimits warns about limits that can never deny first, because another limit counts at least
// the same hits and always denies earlier.
func (f *File) checkRedundantLimits() {
	costs := yamlfile.TextsOf(f.Policy.Rules, func(r **spec.Rule) string { return (*r).Cost.Text() + (*r).Outcomes.Explained() })
	for i, r := range f.Policy.Rules {
		if r.Shadow || r.Unlimited || r.Blocked || len(r.Overrides) > 0 || r.Quota != nil {
			continue
		}
		reported := make([]bool, len(r.Limits))
		f.warnOfRedundant(r, r, reported)
		// 1,000 rules make a million pairs, so the cheap comparisons come first.
		for o, other := range f.Policy.Rules {
			alwaysCounts := !other.Shadow && !other.Blocked && other.Quota == nil &&
				len(other.Overrides) == 0 && len(other.Exempt) == 0 && (other.Regions != spec.LocalRegion || r.Regions == spec.LocalRegion)
			if o != i && alwaysCounts && costs[o] == costs[i] && sameKeys(other, r) && other.Covers(r) {
				f.warnOfRedundant(r, other, reported)
			}
		}
	}
}

func sameKeys(a, b *spec.Rule) bool {
	return slices.EqualFunc(a.Keys, b.Keys, slices.Equal[callers.Key])
}

// warnOfRedundant reports the limits of r that no caller can reach because of other, which counts all hits of r under
// the same key. other may be r itself. Two limits with the same count are both reached.
func (f *File) warnOfRedundant(r, other *spec.Rule, reported []bool) {
	for j, l := range r.Limits {
		for _, by := range other.Limits {
			if reported[j] || l.Count == by.Count || !neverDeniesBefore(l.Limit, by.Limit) {
				continue
			}
			reported[j] = true
			hint := "raise " + by.Text + ", or remove this limit"
			if r == other {
				f.At(yamlfile.Warning, r.At.Limits[j], hint, "%s never denies before %s", l.Text, by.Text)
				continue
			}
			f.At(yamlfile.Warning, r.At.Limits[j], hint, "%s %s never denies: %s %s has the same key and counts all the same hits",
				r.Name, l.Text, other.Name, by.Text)
		}
	}
}

// neverDeniesBefore reports whether a limit `by`, which counts all hits of l in a window at least as long, allows no more
// than l. A quota that a short rate keeps out of reach is left alone: it holds as soon as an override raises the rate.
func neverDeniesBefore(l, by bucket.Limit) bool {
	same := l.Algorithm == by.Algorithm && l.Window == by.Window
	switch {
	case l.Unit != by.Unit: // they count different things
		return false
	case l.Unit == bucket.Slots || same:
		return l.Count >= by.Count && (l.Algorithm != bucket.TokenBucket || l.Burst >= by.Burst)
	case l.Algorithm == bucket.TokenBucket || by.Algorithm != bucket.SlidingWindow || l.Window == bucket.Month || by.Window == bucket.Month:
		return false
	}
	return by.Window >= l.Window && l.Count >= by.Count
}
