package lint

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds lockouts that last longer, return more or hit more callers than they say.

func locksOut(r *spec.Rule) bool {
	return slices.ContainsFunc(r.AllLimits(), func(l transport.Limit) bool { return l.LocksOut() })
}

func (f *File) checkGlobalLockout(r *spec.Rule) {
	if i := r.EveryoneKey(); i >= 0 && locksOut(r) {
		f.At(yamlfile.Warning, r.KeyAt(i), "move the lockout to a rule with key: [ip]",
			"rule %s has a lockout and counts by everyone: one caller can lock out all others", yamlfile.Quote(r.Name))
	}
}

func (f *File) checkLockoutWithDelay(r *spec.Rule) {
	if r.Delay > 0 && locksOut(r) {
		f.At(yamlfile.Warning, r.At.Name, "remove lockout= or delay",
			"delay has no effect on a limit with a lockout: rule %s locks out a caller that exceeds it, and queues nothing", yamlfile.Quote(r.Name))
	}
}

// checkShortLockout warns about a lockout after which the caller is still denied. An explicit
// `reset: false` silences it.
func (f *File) checkShortLockout(r *spec.Rule) {
	limits := r.AllLimits()
	i := slices.IndexFunc(limits, func(l transport.Limit) bool { return spec.OutlastsLockout(l.Limit) })
	if i < 0 || r.At.LockoutReset != nil {
		return
	}
	l := limits[i].Limit
	lockout := l.Lockout
	durations := lockout.String()
	if len(lockout.Durations()) > 1 {
		durations = "[" + strings.ReplaceAll(durations, "/", ", ") + "]"
	}
	l.Lockout = bucket.Lockout{}
	f.At(yamlfile.Warning, r.At.Name, "to return the attempts when the lockout ends, write lockout: { for: "+durations+", reset: true }; "+
		"to keep the longer wait, write reset: false",
		"rule %s denies a caller for longer than its lockout of %s, because %s is still used up by then", yamlfile.Quote(r.Name), lockout.After(1), l)
}

// checkResetOfLongerLimit warns about a lockout that also resets a limit which is meant to cap a shorter one.
// Under [5/15m, 20/1d], a lockout of 15m returns the 20 daily attempts whenever they are used up.
func (f *File) checkResetOfLongerLimit(r *spec.Rule) {
	lists := [][]transport.Limit{r.Limits}
	for i := range r.Overrides {
		lists = append(lists, r.Overrides[i].Limits)
	}
	for _, limits := range lists {
		i := slices.IndexFunc(limits, func(l transport.Limit) bool { return isResetEarly(l.Limit) && capsAnother(l, limits) })
		if i < 0 {
			continue
		}
		l := limits[i].Limit
		lockout := l.Lockout.After(1)
		l.Lockout = bucket.Lockout{}
		f.At(yamlfile.Warning, r.At.Name, "to keep "+l.String()+" as a maximum, move it to a rule of its own, without a lockout that resets",
			"rule %s allows more than %s, because its lockout of %s resets that limit too", yamlfile.Quote(r.Name), l, lockout)
		return
	}
}

// isResetEarly reports whether a lockout returns a limit's hits before they would have expired.
func isResetEarly(l bucket.Limit) bool {
	return l.Lockout.Resets() && l.Lockout.After(1).Micros() < l.Window.Micros()
}

// capsAnother reports whether one of the limits counts the same as l in a shorter window.
func capsAnother(l transport.Limit, limits []transport.Limit) bool {
	return slices.ContainsFunc(limits, func(o transport.Limit) bool { return o.Unit == l.Unit && o.Window.Micros() < l.Window.Micros() })
}
