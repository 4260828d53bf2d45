package lint

import (
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file notes limits that never deny, because another one always denies first.

// checkRedundantLimits notes limits that can never deny first, because another limit counts at least
// the same hits and always denies earlier.
func (f *File) checkRedundantLimits() {
	costs := yamlfile.TextsOf(f.Policy.Rules, func(r **spec.Rule) string { return (*r).Cost.Text() + (*r).Outcomes.Explained() })
	for i, r := range f.Policy.Rules {
		if r.Shadow || r.Unlimited || r.Blocked || len(r.Overrides) > 0 || r.Quota != nil {
			continue
		}
		reported := make([]bool, len(r.Limits))
		f.noteRedundant(r, r, false, reported)
		// 1,000 rules make a million pairs, so the cheap comparisons come first.
		for o, other := range f.Policy.Rules {
			alwaysCounts := !other.Shadow && !other.Blocked && other.Quota == nil &&
				len(other.Overrides) == 0 && len(other.Exempt) == 0 && (other.Regions != spec.LocalRegion || r.Regions == spec.LocalRegion)
			if o != i && alwaysCounts && costs[o] == costs[i] && sameKeys(other, r) && other.Covers(r) {
				f.noteRedundant(r, other, o > i && r.Covers(other), reported)
			}
		}
	}
}

func sameKeys(a, b *spec.Rule) bool {
	return slices.EqualFunc(a.Keys, b.Keys, slices.Equal[callers.Key])
}

// noteRedundant notes the limits of r that are made redundant by other, which counts all hits of r
// under the same key. other may be r itself. Of two equivalent limits, only the second is noted.
func (f *File) noteRedundant(r, other *spec.Rule, alikeAndFirst bool, reported []bool) {
	for j, l := range r.Limits {
		for k, by := range other.Limits {
			never, also := neverDeniesBefore(l.Limit, by.Limit)
			alike, _ := neverDeniesBefore(by.Limit, l.Limit)
			if reported[j] || !never || (alike && (alikeAndFirst || (r == other && j <= k))) {
				continue
			}
			reported[j] = true
			if r == other {
				f.At(yamlfile.Note, r.At.Limits[j], "", "%s never denies before %s%s", l.Text, by.Text, also)
				continue
			}
			f.At(yamlfile.Note, r.At.Limits[j], "", "%s %s never denies: %s %s has the same key and counts all the same hits%s",
				r.Name, l.Text, other.Name, by.Text, also)
		}
	}
}

// neverDeniesBefore reports whether limit l can never deny before limit `by`, which counts all hits
// of l. also is a suffix for the note, usually empty.
func neverDeniesBefore(l, by bucket.Limit) (never bool, also string) {
	same := l.Algorithm == by.Algorithm && l.Window == by.Window
	switch {
	case l.Unit != by.Unit: // they count different things
		return false, ""
	case l.Unit == bucket.Slots || same:
		return l.Count >= by.Count && (l.Algorithm != bucket.TokenBucket || l.Burst >= by.Burst), ""
	case l.Algorithm == bucket.TokenBucket || by.Algorithm != bucket.SlidingWindow || l.Window == bucket.Month || by.Window == bucket.Month:
		return false, ""
	case by.Window >= l.Window: // each window of l lies within one window of by
		return l.Count >= by.Count, ""
	}
	// by allows its count once for each of its windows that fits into l's. The slots make a sliding
	// window at most a ninth longer.
	window := l.Window
	if l.Algorithm == bucket.SlidingWindow {
		window += l.Window / 9
	}
	times := func(w bucket.Window) uint64 { return uint64((w + by.Window - 1) / by.Window) }
	if times(window)*uint64(by.Count) > uint64(l.Count) {
		return false, ""
	}
	return true, fmt.Sprintf(", which allows at most %d in %s", times(l.Window)*uint64(by.Count), l.Window)
}
