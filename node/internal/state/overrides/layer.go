package overrides

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A Layer is a temporary override or block on top of one that lasts longer.
//
// It is a field of that record, so whatever replaces or removes the record ends both.
type Layer struct {
	Limits []string `json:"limits,omitempty"`
	Extent
	Reason  string `json:"reason,omitempty"`
	Author  string `json:"author,omitempty"`
	Expires int64  `json:"expires_ms"`
}

// Top returns the layer on top of r as a record of its own, or r if it has none.
func (r *Record) Top() *Record {
	if r.OnTop == nil {
		return r
	}
	top := *r
	top.OnTop = nil
	top.Limits, top.Extent = r.OnTop.Limits, r.OnTop.Extent
	top.Amends = top.Amends || r.Amends // a stored record may have it only in r
	top.Reason, top.Author = r.OnTop.Reason, r.OnTop.Author
	top.Expires = r.OnTop.Expires
	return &top
}

// Layers returns the layer on top of r, if there is one, and then r.
func (r *Record) Layers() []*Record {
	if r.OnTop == nil {
		return []*Record{r}
	}
	return []*Record{r.Top(), r}
}

// At returns the record as operators see it at a time: without what has ended.
func (r *Record) At(now time.Time) Record {
	shown := *r
	shown.Former = nil
	if !r.Top().IsActive(now) {
		shown.OnTop = nil
	}
	return shown
}

// Beneath returns r with a temporary record on top. That keeps the limits of r as an override keeps
// those of a rule: 50/1m with KeepOthers on top of 20/1m and 900/1d gives 50/1m and 900/1d.
func (r *Record) Beneath(top *Record) Record {
	merged := top.Keeping(r)
	both := *r
	both.OnTop = &Layer{Limits: merged.Limits, Extent: merged.Extent, Reason: top.Reason, Author: top.Author, Expires: top.Expires}
	return both
}

// Keeping returns r with the limits of an earlier override that it does not replace.
func (r *Record) Keeping(old *Record) Record {
	merged := *r
	switch {
	case r.Kind != Override || r.IsUnlimited():
	case old.IsUnlimited():
		merged.Extent = Extent{SkipsNarrowRules: r.SkipsNarrowRules} // the caller has no other limits
	default:
		merged.Limits = slices.Concat(r.Limits, old.LimitsUntouchedBy(r))
		if old.hasRate() && (!r.hasRate() || old.breadth() > r.breadth()) {
			merged.KeepOthers, merged.InPlaceOf = old.KeepOthers, old.InPlaceOf
			merged.Amends = merged.MayKeepRates()
		}
	}
	return merged
}

func (r *Record) hasRate() bool {
	limits, _ := r.ParseLimits()
	return slices.ContainsFunc(limits, func(l bucket.Limit) bool { return !isConcurrencyLimit(l) })
}

// LimitsUntouchedBy returns the limits of an override that another would keep if they were a rule's.
func (r *Record) LimitsUntouchedBy(other *Record) (texts []string) {
	own, _ := r.ParseLimits()
	replacements, _ := other.ParseLimits()
	for i, old := range own {
		replaces := func(l bucket.Limit) bool {
			if isConcurrencyLimit(l) || isConcurrencyLimit(old) {
				return l.Unit == old.Unit
			}
			return !other.KeepOthers || (l.Window == old.Window && l.Unit == old.Unit)
		}
		if !other.IsUnlimited() && !slices.ContainsFunc(replacements, replaces) {
			texts = append(texts, r.Limits[i])
		}
	}
	return texts
}
