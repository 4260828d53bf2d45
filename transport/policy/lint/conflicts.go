package lint

import (
	"net/http"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file warns about features that conflict. Released versions accept them, so only the one of
// checkUnreservedUnits is an error.

func (f *File) checkConflicts() {
	for _, r := range f.Policy.Rules {
		f.checkShadowEffects(r)
		f.checkGlobalLockout(r)
		f.checkLockoutWithDelay(r)
		f.checkShortLockout(r)
		f.checkResetOfLongerLimit(r)
		f.checkGlobalClear(r)
		f.checkUnreservedUnits(r)
		f.checkCutRequests(r)
	}
}

// checkShadowEffects warns about settings with which a shadow rule changes responses.
func (f *File) checkShadowEffects(r *spec.Rule) {
	if !r.Shadow {
		return
	}
	name := yamlfile.Quote(r.Name)
	if r.Shared {
		f.At(yamlfile.Warning, r.At.Name, "remove shared until the rule is enforced",
			"shadow rule %s spends from a shared counter, so it can cause denials of the checks that share it", name)
	}
	for _, other := range f.Policy.Rules {
		if !other.Shadow && !other.Unlimited && displaces(r, other) {
			f.At(yamlfile.Warning, r.At.Name, "have Envoy send a separate descriptor for the shadow rule",
				"shadow rule %s takes the place of rule %s, as in envoyproxy/ratelimit: its requests are not limited by that rule",
				name, yamlfile.Quote(other.Name))
			return
		}
	}
}

// displaces reports whether rule r takes requests that another descriptor rule would match.
func displaces(r, other *spec.Rule) bool {
	if slices.Contains(r.Replaces, other.Name) {
		return true
	}
	within := func(part, wider callers.DescriptorPart) bool {
		return part.Name == wider.Name && (wider.Value == "" || caller.NewPattern(wider.Value).Matches([]byte(part.Value)))
	}
	return len(r.Descriptor) > 0 && slices.EqualFunc(r.Descriptor, other.Descriptor, within)
}

func (f *File) checkGlobalClear(r *spec.Rule) {
	if i := r.EveryoneKey(); i >= 0 && len(r.Outcomes.Clear) > 0 {
		f.At(yamlfile.Warning, r.KeyAt(i), "use clear only if the key is the account",
			"rule %s has outcomes.clear and counts by everyone: one caller's response resets the count of all", yamlfile.Quote(r.Name))
	}
}

// checkUnreservedUnits refuses limits that a check of no hits still spends from.
func (f *File) checkUnreservedUnits(r *spec.Rule) {
	for _, l := range r.AllLimits() {
		if r.Outcomes.NoReserve && (l.Unit == bucket.Requests || l.Unit == bucket.Values) {
			f.Errorf(r.At.Name, "remove reserve: false, or move this limit to another rule",
				"rule %s has outcomes with reserve: false, but %s always reserves", yamlfile.Quote(r.Name), l.Text)
			return
		}
	}
}

// checkCutRequests warns about a rule that refunds some of the requests that Stint itself ends, but not all.
func (f *File) checkCutRequests(r *spec.Rule) {
	if o := &r.Outcomes; o.Not && !o.Count(http.StatusServiceUnavailable) && o.Count(http.StatusBadGateway) {
		f.At(yamlfile.Warning, r.At.Name, "add 502 to outcomes.not",
			"rule %s exempts 503 but counts 502, which a forwarded request can get when Stint cuts it", yamlfile.Quote(r.Name))
	}
}
