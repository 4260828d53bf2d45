package policy

import (
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// A reach is the value of a rule's `regions`.
type reach uint8

const (
	// unstatedRegions acts as allRegions. Most policies are for one cluster, and need no notes on regions.
	unstatedRegions reach = iota
	allRegions
	localRegion
)

func (r reach) String() string {
	if r == localRegion {
		return "local"
	}
	return "all"
}

func (p policyHooks) LocalRules() (names []string) {
	for _, r := range p.rules {
		if r.regions == localRegion {
			names = append(names, r.name)
		}
	}
	return names
}

// lintRegions notes what regions cannot share, in a policy that mentions them.
func (d *parser) lintRegions() {
	if yamlfile.Every(d.p.rules, func(r **rule) bool { return (*r).regions == unstatedRegions }) {
		return
	}
	for _, r := range d.p.rules {
		if parts := r.alwaysLocal(); len(parts) > 0 && r.regions != localRegion {
			d.At(Note, r.at.name, "", "rule %s: each region has its own %s", yamlfile.Quote(r.name), strings.Join(parts, " and "))
		}
	}
}

// alwaysLocal names what of a rule each region keeps for itself.
func (r *rule) alwaysLocal() (parts []string) {
	for _, l := range r.limits {
		switch {
		case l.Unit == bucket.Places:
			parts = yamlfile.AppendUnique(parts, "concurrency slots")
		case l.Unit == bucket.Values:
			parts = yamlfile.AppendUnique(parts, "count of distinct values")
		case r.fair != nil && l.CanBeFair():
			parts = yamlfile.AppendUnique(parts, "fairly shared "+l.Text)
		}
		if l.LocksOut() {
			parts = yamlfile.AppendUnique(parts, "lockouts")
		}
	}
	return parts
}
