package policy

import (
	"net/http"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file warns about features that conflict. These are not errors, because released versions
// accept them.

func (d *parser) lintConflicts() {
	for _, r := range d.p.rules {
		d.lintShadowEffects(r)
		d.lintGlobalLockout(r)
		d.lintLockoutWithDelay(r)
		d.lintShortLockout(r)
		d.lintResetOfLongerLimit(r)
		d.lintGlobalClear(r)
		d.lintUnreservedUnits(r)
		d.lintCutRequests(r)
	}
}

// lintShadowEffects warns about settings with which a shadow rule changes responses.
func (d *parser) lintShadowEffects(r *Rule) {
	if !r.Shadow {
		return
	}
	name := yamlfile.Quote(r.Name)
	if r.Shared {
		d.At(yamlfile.Warning, r.at.name, "remove shared until the rule is enforced",
			"shadow rule %s spends from a shared counter, so it can cause denials of the checks that share it", name)
	}
	for _, other := range d.p.rules {
		if !other.Shadow && !other.Unlimited && displaces(r, other) {
			// This is a note, because imported files use it on purpose, to try a limit on one caller.
			d.At(yamlfile.Note, r.at.name, "have Envoy send a separate descriptor for the shadow rule",
				"shadow rule %s takes the place of rule %s, as in envoyproxy/ratelimit: its requests are not limited by that rule",
				name, yamlfile.Quote(other.Name))
			return
		}
	}
}

// displaces reports whether rule r takes requests that another descriptor rule would match.
func displaces(r, other *Rule) bool {
	if slices.Contains(r.Replaces, other.Name) {
		return true
	}
	within := func(part, wider callers.DescriptorPart) bool {
		return part.Name == wider.Name && (wider.Value == "" || caller.NewPattern(wider.Value).Matches([]byte(part.Value)))
	}
	return len(r.Descriptor) > 0 && slices.EqualFunc(r.Descriptor, other.Descriptor, within)
}

func (r *Rule) locksOut() bool {
	return slices.ContainsFunc(r.AllLimits(), func(l transport.Limit) bool { return l.LocksOut() })
}

// everyoneKey returns the index of the key `everyone` among the rule's keys, or -1.
func (r *Rule) everyoneKey() int {
	return slices.IndexFunc(r.Keys, func(k callers.Key) bool { return len(k) == 0 })
}

func (d *parser) lintGlobalLockout(r *Rule) {
	if i := r.everyoneKey(); i >= 0 && r.locksOut() {
		d.At(yamlfile.Warning, r.keyAt(i), "move the lockout to a rule with key: [ip]",
			"rule %s has a lockout and counts by everyone: one caller can lock out all others", yamlfile.Quote(r.Name))
	}
}

func (d *parser) lintGlobalClear(r *Rule) {
	if i := r.everyoneKey(); i >= 0 && len(r.Outcomes.Clear) > 0 {
		d.At(yamlfile.Warning, r.keyAt(i), "use clear only if the key is the account",
			"rule %s has outcomes.clear and counts by everyone: one caller's response resets the count of all", yamlfile.Quote(r.Name))
	}
}

// lintUnreservedUnits refuses limits that a check of no hits still spends from.
func (d *parser) lintUnreservedUnits(r *Rule) {
	for _, l := range r.AllLimits() {
		if r.Outcomes.NoReserve && (l.Unit == bucket.Requests || l.Unit == bucket.Values) {
			d.Errorf(r.at.name, "remove reserve: false, or move this limit to another rule",
				"rule %s has outcomes with reserve: false, but %s always reserves", yamlfile.Quote(r.Name), l.Text)
			return
		}
	}
}

// lintCutRequests notes a rule that refunds some of the requests that Stint itself ends, but not all.
func (d *parser) lintCutRequests(r *Rule) {
	if o := &r.Outcomes; o.Not && !o.Count(http.StatusServiceUnavailable) && o.Count(http.StatusBadGateway) {
		d.At(yamlfile.Note, r.at.name, "add 502 to outcomes.not",
			"rule %s exempts 503 but counts 502, which a forwarded request can get when Stint cuts it", yamlfile.Quote(r.Name))
	}
}

func (d *parser) lintLockoutWithDelay(r *Rule) {
	if r.Delay > 0 && r.locksOut() {
		d.At(yamlfile.Warning, r.at.name, "remove lockout= or delay",
			"delay has no effect on a limit with a lockout: rule %s locks out a caller that exceeds it, and queues nothing", yamlfile.Quote(r.Name))
	}
}
