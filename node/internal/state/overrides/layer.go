package overrides

import (
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A Layer is an override or a block on top of one that lasts at least as long. It changes only the limits that it names.
//
// It is a field of that record, so whatever removes the record ends both.
type Layer struct {
	Limits []string `json:"limits,omitempty"`
	Extent
	Reason  string `json:"reason,omitempty"`
	Author  string `json:"author,omitempty"`
	Expires int64  `json:"expires_ms"`
	// Afterward has those of Limits that a higher layer replaces at present. Only Record.At sets it.
	Afterward []string `json:"afterward,omitempty"`
}

// maxLayers bounds the overrides of one identity, because each check of the caller applies them all.
const maxLayers = 8

// Layers returns each layer of r as a record of its own. The one that ends first comes first, and r itself last.
func (r *Record) Layers() []*Record {
	if r.OnTop == nil {
		return []*Record{r}
	}
	bottom := *r
	bottom.OnTop, bottom.Between = nil, nil
	var layers []*Record
	for _, l := range slices.Concat([]Layer{*r.OnTop}, r.Between) {
		layer := bottom
		layer.Limits, layer.Extent, layer.Afterward = l.Limits, l.Extent, l.Afterward
		layer.Amends = l.Amends || (r.Amends && !l.Inherits) // a stored record may have it only in r
		layer.Reason, layer.Author, layer.Expires = l.Reason, l.Author, l.Expires
		layers = append(layers, &layer)
	}
	return append(layers, &bottom)
}

// Top returns the first of Layers.
func (r *Record) Top() *Record { return r.Layers()[0] }

// Stacked is the inverse of Layers.
func Stacked(layers []*Record) Record {
	r := *layers[len(layers)-1]
	for i, l := range layers[:len(layers)-1] {
		layer := Layer{Limits: l.Limits, Extent: l.Extent, Reason: l.Reason, Author: l.Author, Expires: l.Expires, Afterward: l.Afterward}
		if i == 0 {
			r.OnTop = &layer
		} else {
			r.Between = append(r.Between, layer)
		}
	}
	return r
}

// At returns the record as operators see it at a time: without what has ended.
func (r *Record) At(now time.Time) Record {
	shown := *r
	shown.Former = nil
	if r.OnTop == nil {
		return shown
	}
	layers := shown.Layers()
	for len(layers) > 1 && !layers[0].IsActive(now) {
		layers = layers[1:]
	}
	for i, layer := range layers {
		layer.Afterward = slices.DeleteFunc(slices.Clone(layer.Limits), func(text string) bool {
			return !slices.ContainsFunc(layers[:i], func(higher *Record) bool { return !slices.Contains(layer.LimitsUntouchedBy(higher), text) })
		})
	}
	return Stacked(layers)
}

// With returns r after a change with its identity. What outlasts the change stays beneath it, and so returns afterward.
// Of the rest, the limits that the change names are gone, and the others keep their own ends. ended has the layers that
// lose something, or that become part of the change.
func (r *Record) With(change *Record) (next Record, ended []*Record, err error) {
	merged := *change
	var above, beneath []*Record
	for _, old := range r.Layers() {
		old = new(*old)
		old.Afterward = nil
		rest := old.LimitsUntouchedBy(change)
		isRepeat := EndTogether(old, change) && slices.Equal(old.Limits, change.Limits)
		switch {
		case old.Outlasts(change) && !isRepeat:
			beneath = append(beneath, old)
		case EndTogether(old, change) && len(rest) > 0 && old.SkipsNarrowRules != change.SkipsNarrowRules:
			beneath = append(beneath, old) // one layer cannot be for different rules
		case EndTogether(old, change):
			merged, ended = merged.keeping(old), append(ended, old)
		case len(rest) == 0 || old.lifts(change):
			ended = append(ended, old)
		case len(rest) == len(old.Limits):
			above = append(above, old)
		default:
			shortened := *old
			shortened.Limits = rest
			above, ended = append(above, &shortened), append(ended, old)
		}
	}
	if change.Kind != Override && len(beneath) > 1 { // one that ends earlier than the lowest has no effect
		ended, beneath = append(ended, beneath[:len(beneath)-1]...), beneath[len(beneath)-1:]
	}
	layers := slices.Concat(above, []*Record{&merged}, beneath)
	if len(layers) > maxLayers {
		err = fmt.Errorf("the key already has %d overrides with different ends: end the shortest with stint override remove --on-top", maxLayers)
	}
	return Stacked(layers), ended, err
}

// lifts reports whether an override would end a rate of another, if it were on top.
func (r *Record) lifts(other *Record) bool {
	if !r.hasRate() || r.KeepOthers {
		return false
	}
	limits, _ := other.ParseLimits()
	return slices.ContainsFunc(limits, func(l bucket.Limit) bool {
		return isRate(l) && (r.ReplacedWindow == 0 || r.ReplacedWindow == l.Window || r.ReplacedWindow == other.ReplacedWindow)
	})
}

// EndTogether allows for the time between two commands with the same duration.
func EndTogether(a, b *Record) bool {
	return max(a.Expires-b.Expires, b.Expires-a.Expires) < time.Minute.Milliseconds()
}

// keeping returns r with what it leaves of an earlier override that ends when it does.
func (r *Record) keeping(old *Record) Record {
	merged := *r
	merged.YieldsToBlocks = r.YieldsToBlocks && (old.YieldsToBlocks || !old.Inherits) // no operator has asked for a stored exemption
	rest := old.LimitsUntouchedBy(r)
	// An operator who has lifted a quota by mistake sets the override again with KeepOthers, to get that back.
	isSetAgain := r.InPlaceOf == "" && len(rest) == 0
	if r.Kind != Override || r.IsUnlimited() || old.IsUnlimited() || isSetAgain {
		return merged
	}
	merged.Limits = slices.Concat(r.Limits, rest)
	if old.hasRate() && (!r.hasRate() || old.breadth() >= r.breadth()) {
		merged.KeepOthers, merged.InPlaceOf, merged.ReplacedWindow = old.KeepOthers, old.InPlaceOf, old.ReplacedWindow
		merged.Amends = merged.MayKeepRates()
	}
	return merged
}

func (r *Record) hasRate() bool {
	limits, _ := r.ParseLimits()
	return slices.ContainsFunc(limits, isRate)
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
			replacesAll := !other.KeepOthers && other.ReplacedWindow == 0
			return replacesAll || old.Window == other.ReplacedWindow || (l.Window == old.Window && l.Unit == old.Unit)
		}
		if !other.IsUnlimited() && !slices.ContainsFunc(replacements, replaces) {
			texts = append(texts, r.Limits[i])
		}
	}
	return texts
}
