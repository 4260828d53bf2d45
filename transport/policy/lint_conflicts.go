package policy

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/internal/engine/callers"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// This file warns about features that conflict. These are not errors, because released versions
// accept them.

func (d *parser) lintConflicts() {
	for _, r := range d.p.rules {
		d.lintShadowEffects(r)
		d.lintGlobalLockout(r)
		d.lintLockoutWithDelay(r)
		d.lintGlobalClear(r)
		d.lintUnreservedUnits(r)
	}
}

// lintShadowEffects warns about settings with which a shadow rule changes responses.
func (d *parser) lintShadowEffects(r *rule) {
	if !r.shadow {
		return
	}
	name := yamlfile.Quote(r.name)
	if r.shared {
		d.At(Warning, r.at.name, "remove shared until the rule is enforced",
			"shadow rule %s spends from a shared counter, so it can cause denials of the checks that share it", name)
	}
	for _, other := range d.p.rules {
		if !other.shadow && !other.unlimited && displaces(r, other) {
			// This is a note, because imported files use it on purpose, to try a limit on one caller.
			d.At(Note, r.at.name, "have Envoy send a separate descriptor for the shadow rule",
				"shadow rule %s takes the place of rule %s, as in envoyproxy/ratelimit: its requests are not limited by that rule",
				name, yamlfile.Quote(other.name))
			return
		}
	}
}

// displaces reports whether rule r takes requests that another descriptor rule would match.
func displaces(r, other *rule) bool {
	if slices.Contains(r.replaces, other.name) {
		return true
	}
	within := func(part, wider callers.DescriptorPart) bool {
		return part.Name == wider.Name && (wider.Value == "" || caller.NewPattern(wider.Value).Matches([]byte(part.Value)))
	}
	return len(r.descriptor) > 0 && slices.EqualFunc(r.descriptor, other.descriptor, within)
}

func (r *rule) locksOut() bool {
	return slices.ContainsFunc(r.allLimits(), func(l transport.Limit) bool { return l.LocksOut() })
}

// everyoneKey returns the index of the key `everyone` among the rule's keys, or -1.
func (r *rule) everyoneKey() int {
	return slices.IndexFunc(r.keys, func(k callers.Key) bool { return len(k) == 0 })
}

func (d *parser) lintGlobalLockout(r *rule) {
	if i := r.everyoneKey(); i >= 0 && r.locksOut() {
		d.At(Warning, r.keyAt(i), "move the lockout to a rule with key: [ip]",
			"rule %s has a lockout and counts by everyone: one caller can lock out all others", yamlfile.Quote(r.name))
	}
}

func (d *parser) lintGlobalClear(r *rule) {
	if i := r.everyoneKey(); i >= 0 && len(r.outcomes.Clear) > 0 {
		d.At(Warning, r.keyAt(i), "use clear only if the key is the account",
			"rule %s has outcomes.clear and counts by everyone: one caller's response resets the count of all", yamlfile.Quote(r.name))
	}
}

// lintUnreservedUnits refuses limits that a check of no hits still spends from.
func (d *parser) lintUnreservedUnits(r *rule) {
	for _, l := range r.allLimits() {
		if r.outcomes.NoReserve && (l.Unit == bucket.Requests || l.Unit == bucket.Values) {
			d.Errorf(r.at.name, "remove reserve: false, or move this limit to another rule",
				"rule %s has outcomes with reserve: false, but %s always reserves", yamlfile.Quote(r.name), l.Text)
			return
		}
	}
}

func (d *parser) lintLockoutWithDelay(r *rule) {
	if r.delay > 0 && r.locksOut() {
		d.At(Warning, r.at.name, "remove lockout= or delay",
			"delay has no effect on a limit with a lockout: rule %s locks out a caller that exceeds it, and queues nothing", yamlfile.Quote(r.name))
	}
}
