package admin

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/transport"
)

// This file finds overrides that do less than they say. One is refused only if it certainly has no
// effect. Otherwise it gets a note.

// checkChangesALimit returns an error if an override has a kind of limit that can never apply.
func (s *subject) checkChangesALimit(r *overrides.Record) error {
	limits, err := r.ParseLimits()
	if err != nil {
		return err
	}
	own, possible := s.ownLimits(r), s.possibleLimits(r)
	for i, l := range limits {
		// A block may follow the override, so it does not matter whether there is one now.
		isExemption := l.Unit != bucket.Places && exemptsFromBlocks(r)
		if len(own) > 0 && !hasKindOf(own, l) && !hasKindOf(possible, l) && !isExemption {
			return fmt.Errorf("%s would have no effect, because %s. Override that, or change the policy", r.Limits[i], nothingToReplace(own, l))
		}
	}
	return nil
}

// ownLimits returns the limits that the rules of an override have for the subject now. For a group,
// they are those of one member.
func (s *subject) ownLimits(r *overrides.Record) (own []transport.Limit) {
	for _, rule := range s.overriddenRules(r) {
		own = append(own, rule.own...)
	}
	return own
}

// possibleLimits returns the limits that an override may meet: for another member of a group, after
// a table has changed or an override in the file has ended, or in a program, whose keys are unknown.
func (s *subject) possibleLimits(r *overrides.Record) []transport.Limit {
	limits := slices.Clone(s.Possible)
	for _, p := range s.programs {
		limits = append(limits, p.limits()...)
	}
	scope := ChangeRequest{Policy: r.Policy, Rule: r.Rule}
	return slices.DeleteFunc(limits, func(l transport.Limit) bool { return !scope.matchesRule(l.Policy, l.Rule) })
}

// exemptsFromBlocks reports whether an override exempts its key from the block of a wider group.
func exemptsFromBlocks(r *overrides.Record) bool {
	return r.Policy == "" && r.Rule == "" && r.Key != "everyone"
}

func nothingToReplace(own []transport.Limit, l bucket.Limit) string {
	kind := "rate limit"
	if l.Unit == bucket.Places {
		kind = "concurrency limit"
	}
	has := firstDistinct(own, func(of transport.Limit) string { return fmt.Sprintf("rule %q has %s", of.Rule, of.Text) })
	return fmt.Sprintf("there is no %s to replace: %s", kind, strings.Join(has, ", "))
}

// unchangedNote names a limit of an override that replaces nothing at present, or returns "".
func (s *subject) unchangedNote(r *overrides.Record) string {
	own := s.ownLimits(r)
	limits, _ := r.ParseLimits() // the record was accepted
	for i, l := range limits {
		switch {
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

// afterAddressNote names the rules that count by an override's key only without an address, or returns "".
func (s *subject) afterAddressNote(r *overrides.Record) string {
	scope := ChangeRequest{Policy: r.Policy, Rule: r.Rule}
	rules := firstDistinct(s.Own, func(c transport.Check) string {
		if !scope.matchesLimit(&c.Limits[0]) || !s.Terms.Of(&c).AfterAddress {
			return ""
		}
		return strconv.Quote(c.Limits[0].Rule)
	})
	if r.Kind != overrides.Override || r.Removed || len(rules) == 0 {
		return ""
	}
	return fmt.Sprintf("no effect on HTTP requests under rule %s: its key lists the address first, and every such request has one. "+
		"Only a check without ip gets this override. Override the address, or reorder the key", strings.Join(rules, " and "))
}

// droppedNote names the limits of an earlier override that an operator may expect r to keep, or
// returns "". Call it before r is stored.
func (a *api) droppedNote(r *overrides.Record, o *ChangeRequest) string {
	limits, _ := r.ParseLimits() // checkSet has parsed them
	var dropped []string
	for _, earlier := range a.Store.OfKey(r.Key) {
		if earlier.Kind != overrides.Override || earlier.Policy != o.Policy || earlier.Rule != o.Rule || r.IsUnlimited() {
			continue
		}
		had, _ := earlier.ParseLimits()
		for i, old := range had {
			replaces := func(l bucket.Limit) bool {
				if l.Unit == bucket.Places || old.Unit == bucket.Places {
					return l.Unit == old.Unit
				}
				return !r.KeepOthers || (l.Window == old.Window && l.Unit == old.Unit)
			}
			if !slices.ContainsFunc(limits, replaces) {
				dropped = append(dropped, earlier.Limits[i])
			}
		}
	}
	if len(dropped) == 0 {
		return ""
	}
	return "this drops " + strings.Join(dropped, ", ") + " of the key's earlier override: only limits of the policy are kept. " +
		"To have both, set them in one override"
}
