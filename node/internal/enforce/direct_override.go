package enforce

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
)

// This file applies operators' overrides to direct checks.

// hasOwnLimits reports whether a check carries limits that an operator may change.
func hasOwnLimits(c *transport.Check) bool {
	return overrides.IsDirect(&c.Limits[0]) && c.Limits[0].Role != transport.RoleBlockProbe
}

// overrideDirect replaces the limits of a direct check if its key has an override. All its limits
// are then marked as overrides, also those that the override keeps.
func (s *Checker) overrideDirect(c *transport.Check) {
	if !s.Table.HasDirect() {
		return
	}
	match := s.ForClientKey(c.Key)
	if match == nil {
		return
	}
	now := s.Table.Now()
	o := match.DirectLimitsAt(now)
	if o == nil || s.blockOf(c, s.match(c), now) != nil {
		return
	}
	own := withOwnTimeZone(c.Limits)
	limits := match.Apply(o, own, now)
	if isUnchanged := &limits[0] == &own[0]; isUnchanged || len(limits) > bucket.MaxCheckLimits {
		return
	}
	for i := range limits {
		limits[i].IsOverride = true
		limits[i].Shadow = c.Limits[0].Shadow // see direct_shadow.go for an unlimited one
	}
	c.Limits = transport.FoldLimits(limits)
}

// withOwnTimeZone returns a copy of a check's limits whose override keeps their time zone.
func withOwnTimeZone(limits []transport.Limit) []transport.Limit {
	var zone bucket.TimeZone
	for i := range limits {
		zone = cmp.Or(zone, limits[i].TimeZone)
	}
	limits = slices.Clone(limits)
	for i := range limits {
		limits[i].PolicyZone = zone
	}
	return limits
}

// SaveLimits returns the limits of a request's checks for RestoreLimits, or nil if no override can
// replace them. Stint's integrations report the limits of an override. But a program that embeds the
// node may send the same Request again, and looks up Decision.By in its own list.
func (s *Checker) SaveLimits(r *transport.Request) (saved [][]transport.Limit) {
	if !s.Table.HasDirect() || r.Source != nil {
		return nil
	}
	saved = make([][]transport.Limit, len(r.Checks))
	for i := range r.Checks {
		saved[i] = r.Checks[i].Limits
	}
	return saved
}

// RestoreLimits gives direct checks their saved limits again. If isDecided, it makes the decisions
// refer to those. They keep the figures of the override.
func RestoreLimits(r *transport.Request, saved [][]transport.Limit, isDecided bool) {
	for i, own := range saved {
		c := &r.Checks[i]
		if !hasOwnLimits(c) || &c.Limits[0] == &own[0] {
			continue
		}
		if isDecided {
			renumber(&r.Decisions[i], c.Limits, own)
		}
		c.Limits = own
	}
}

// renumber turns a decision under the applied limits into one under own. A limit stands for the one
// with the same counter, or else for the first.
func renumber(d *transport.Decision, applied, own []transport.Limit) {
	counterpart := func(l *transport.Limit, among []transport.Limit) int {
		return max(slices.IndexFunc(among, func(o transport.Limit) bool { return o.Scope == l.Scope }), 0)
	}
	if d.By >= 0 {
		d.By = counterpart(&applied[d.By], own)
	}
	var states []bucket.State
	var shadowed uint64
	for i := range own {
		from := counterpart(&own[i], applied)
		shadowed |= (d.Shadowed >> from & 1) << i
		if from < len(d.Each) {
			states = append(states, d.Each[from])
		}
	}
	d.Each = states
	d.Shadowed = shadowed
}
