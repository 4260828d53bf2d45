package lint

import (
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds settings that do less than their author may expect.

const followsTimeZone = "it only applies to fixed_window limits with a day, week or month window"

// checkTimeZone reports limits that an author might expect to follow the policy's time zone, but
// that do not.
func (f *File) checkTimeZone() {
	follows := func(l transport.Limit) bool { return l.TimeZone != 0 }
	if f.Policy.TimeZone != 0 && !slices.ContainsFunc(f.Policy.Rules, func(r *spec.Rule) bool { return slices.ContainsFunc(r.AllLimits(), follows) }) {
		f.At(yamlfile.Warning, f.TimeZoneAt, "limits: 1000/day fixed_window", "time_zone has no effect: %s", followsTimeZone)
		return
	}
	for _, r := range f.Policy.Rules {
		for i, l := range r.Limits {
			if f.Policy.TimeZone != 0 && l.Algorithm == bucket.FixedWindow && l.Window.Longest() > time.Hour && !follows(l) {
				f.At(yamlfile.Warning, r.At.Limits[i], "", "the windows of %s start in UTC despite time_zone: %s", yamlfile.Quote(l.Text), followsTimeZone)
			}
		}
	}
}

// checkRegions warns about limits that regions cannot share, in a rule that asks for it.
func (f *File) checkRegions() {
	for _, r := range f.Policy.Rules {
		if parts := alwaysLocal(r); len(parts) > 0 && r.Regions == spec.AllRegions {
			f.At(yamlfile.Warning, r.At.Name, "move that limit to a rule with regions: local, and divide it among the regions",
				"rule %s: each region has its own %s", yamlfile.Quote(r.Name), strings.Join(parts, " and "))
		}
	}
}

// alwaysLocal names the limits of a rule that each region keeps for itself.
func alwaysLocal(r *spec.Rule) (parts []string) {
	for _, l := range r.Limits {
		switch {
		case l.Unit == bucket.Slots:
			parts = yamlfile.AppendUnique(parts, "concurrency slots")
		case l.Unit == bucket.Values:
			parts = yamlfile.AppendUnique(parts, "count of distinct values")
		case r.Fair != nil && l.CanBeFair():
			parts = yamlfile.AppendUnique(parts, "fairly shared "+l.Text)
		}
	}
	return parts
}
