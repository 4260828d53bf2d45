package command

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
)

// This file has the part of an Effect that compares the limits before and under a new override.

// overrideNotes describes the rules under which a new override wins.
func (st *State) overrideNotes(c *change, won []outcome) []string {
	r := &c.requested[0]
	won = slices.DeleteFunc(won, func(o outcome) bool { return !o.isCertain || !o.isChangedBy(r) })
	notes := []string{st.severalRulesNote(c, won), c.unchangedNote(r)}
	if r.IsUnlimited() {
		return notes
	}
	var others []string
	for _, o := range won {
		for _, l := range o.check.Limits {
			others = append(others, keptMax(r, &l))
		}
		for _, l := range o.after.Limits {
			if !o.check.Limits[0].IsBlock() { // under that, nothing was spent
				others = append(others, describeNewCount(l, slices.Concat(o.check.Limits, o.before.Limits)))
			}
		}
		for _, shadow := range st.shadows() {
			if shadow.Shadows(&o.after.Limits[0]) {
				others = append(others, "it denies nothing while "+adminapi.ShadowScope(shadow.Policy, shadow.Rule)+" is in shadow mode")
			}
		}
	}
	return append(notes, firstNotes(others)...)
}

// isAffectedBy reports whether the rule has a limit of a kind that an override has.
func (p *probe) isAffectedBy(r *overrides.Record) bool {
	limits, _ := r.ParseLimits() // planSet has validated it
	return len(limits) == 0 || slices.ContainsFunc(limits, func(l bucket.Limit) bool { return hasKindOf(p.check.Limits, l) })
}

// isChangedBy is like isAffectedBy, but considers that a rate may need a limit with its window.
func (o *outcome) isChangedBy(r *overrides.Record) bool {
	if r.InPlaceOf != overrides.SameWindow && r.ReplacedWindow == 0 {
		return o.isAffectedBy(r)
	}
	limits, _ := r.ParseLimits() // planSet has validated it
	own := slices.Concat(o.check.Limits, o.before.Limits)
	replacing := (&overrides.Limits{Record: r, Limits: limits}).Replacing(own)
	return slices.ContainsFunc(replacing, func(l bucket.Limit) bool { return hasKindOf(own, l) })
}

// skippedRulesNote names the rules that count by the key of a new override and keep their limits, or returns "".
func (c *change) skippedRulesNote(outcomes []outcome) string {
	r := &c.requested[0]
	skipped := firstDistinct(outcomes, func(o outcome) string {
		isCandidate := o.isCertain && c.request.selects(c.subject, &o.check.Limits[0]) && o.isAffectedBy(r)
		isSkipped := (o.isNarrow && r.SkipsNarrowRules) || !o.isChangedBy(r)
		if !isCandidate || !isSkipped || !slices.Equal(o.before.Limits, o.after.Limits) {
			return ""
		}
		return describeRule(&o.check.Limits[0])
	})
	if len(skipped) == 0 {
		return ""
	}
	advice := ". To change a rule, name it with --rule"
	if slices.Contains(skipped, theDirectCheck) {
		advice = ". To change one, select it with --rule or --direct"
	}
	return "this does not change " + strings.Join(skipped, ", ") + advice
}

// severalRulesNote says that an override without a rule changes more than one, or returns "".
func (st *State) severalRulesNote(c *change, won []outcome) string {
	const advice = ". Specify one rule to leave the others unchanged"
	rules := firstDistinct(won, func(o outcome) string {
		if o.isDirect() {
			return ""
		}
		return strconv.Quote(o.check.Limits[0].Rule)
	})
	if c.request.Rule == "" && len(rules) > 1 {
		return "this override changes the rules " + strings.Join(rules, ", ") + advice
	}
	names := firstDistinct(st.foreignPrograms(c.subject), func(p adminapi.Program) string {
		o := outcome{probe: probe{check: transport.Check{Limits: limitsOfProgram(p)}}}
		if !o.isChangedBy(&c.requested[0]) {
			return ""
		}
		return strconv.Quote(p.Rule)
	})
	if c.request.isForAllRules() && len(names) > 1 {
		return "this override applies to each of the rules " + strings.Join(names, ", ") + " that counts by this key" + advice
	}
	return ""
}

// keptMax names the max of a limit that stays although an override states another, or returns "".
func keptMax(r *overrides.Record, l *transport.Limit) string {
	for _, text := range r.Limits {
		stated, err := bucket.Parse(text)
		if err == nil && stated.Unit == bucket.Slots && l.Unit == bucket.Slots && l.Window != stated.Window {
			return fmt.Sprintf("%s keeps max=%s: an override changes only the number of slots", describeRule(l), l.Window)
		}
	}
	return ""
}

// unchangedNote names a limit of an override that replaces nothing at present, or returns "".
func (c *change) unchangedNote(r *overrides.Record) string {
	s, own := c.subject, c.ownLimits()
	limits, _ := r.ParseLimits() // the record was accepted
	replacing := (&overrides.Limits{Record: r, Limits: limits}).Replacing(own)
	for i, l := range limits {
		switch {
		case len(own) > 0 && r.InPlaceOf == "" && !slices.Contains(replacing, l):
			return fmt.Sprintf("%s changes no limit now, because it applies only to checks with the same window, and these send %s", r.Limits[i], own[0].Text)
		case len(own) == 0 || hasKindOf(own, l):
		case s.Group && hasKindOf(s.possibleLimits(r), l):
			return fmt.Sprintf("%s applies only to some of these callers. For the others, %s", r.Limits[i], nothingToReplace(own, l))
		case exemptsFromBlocks(r):
			return fmt.Sprintf("%s changes no limit now, because %s. It only exempts the key from a block of its network or group",
				r.Limits[i], nothingToReplace(own, l))
		default:
			return fmt.Sprintf("%s changes no limit now, because %s", r.Limits[i], nothingToReplace(own, l))
		}
	}
	return ""
}

// describeNewCount says why a limit shares no counter with the limits before it. It returns "" if
// it does.
func describeNewCount(l transport.Limit, before []transport.Limit) string {
	if slices.ContainsFunc(before, func(old transport.Limit) bool { return old.Scope == l.Scope }) {
		return ""
	}
	text := fmt.Sprintf("%s starts a new count in %s", l.Text, describeRule(&l))
	hasWindow := func(old transport.Limit) bool { return old.Window == l.Window && old.Unit != bucket.Slots }
	i := slices.IndexFunc(before, func(old transport.Limit) bool { return hasWindow(old) && old.Unit == l.Unit })
	switch {
	case i >= 0:
		return fmt.Sprintf("%s, because %s has another algorithm. To keep what is spent, name no algorithm", text, before[i].Text)
	case slices.ContainsFunc(before, hasWindow):
		return text + ", which has no limit with this unit and window"
	}
	return text + ", which has no limit with this window"
}
