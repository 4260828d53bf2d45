package admin

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/private/policy/inspect"
)

// This file finds overrides that do less than they say. One is refused only if it certainly has no
// effect. Otherwise it gets a note.

// checkHasEffect returns an error if an override or a block would affect nobody. unresolved is the
// error of resolveSubject.
func (a *api) checkHasEffect(kind string, o *ChangeRequest, s *subject, unresolved error) error {
	_, isUncounted := errors.AsType[uncounted](unresolved)
	switch {
	case o.Policy == DirectPolicy: // any text can be the key of a direct check
		return nil
	case unresolved != nil && !isUncounted:
		return unresolved
	case kind == overrides.Block && isUncounted && !s.isUncounted():
		return unresolved
	case kind == overrides.Block: // it also denies callers that are exempt, or counted by another key
		return nil
	case s.hasRule(o), a.mayBeOfProgram(o, s), a.overridesDirect(o, s):
		return nil
	}
	text := joinNotes(s.noRule(o.Policy, o.Rule), a.narrowerNote(s, o))
	if rules := a.programRuleNames(s); len(rules) > 0 {
		text += "; middleware has sent the rules " + strings.Join(rules, ", ") + ", and stint top shows their keys"
	}
	if s.hasDirectChecks {
		text += "; for checks that carry their own limits, use --direct"
	}
	return errors.New(text)
}

// hasRule reports whether a rule that the request selects is known to count by the subject.
func (s *subject) hasRule(o *ChangeRequest) bool {
	ofPolicy := func(c transport.Check) bool { return o.matchesLimit(&c.Limits[0]) }
	ofProgram := func(e usage.Entry) bool {
		// The denials of a blocked attribute are listed under a rule, although none counts by it.
		isCounted := e.Allowed > 0 || slices.ContainsFunc(s.programs, func(p Program) bool { return p.Policy == e.Policy })
		return e.Policy != "" && isCounted && o.matchesRule(e.Policy, e.Rule.Rule)
	}
	return slices.ContainsFunc(s.Own, ofPolicy) || slices.ContainsFunc(s.reached, ofProgram)
}

// mayBeOfProgram reports whether the request selects a rule whose keys the node cannot know: one of a
// program, or the limits of Envoy's descriptors. A caller that obeys Retry-After has no recent usage there.
func (a *api) mayBeOfProgram(o *ChangeRequest, s *subject) bool {
	isCountedElsewhere := len(s.reached) > 0 || s.onlySharesCounters() || s.isKeyOfRule()
	hasFormOfRule := policy.HasAttribute(s.Keys[0]) || s.Keys[0] == "everyone"
	if !hasFormOfRule || (o.isForAllRules() && isCountedElsewhere) {
		return false
	}
	ofDescriptor := func(l transport.Limit) bool {
		return l.Policy != "" && l.Rule == transport.Inline && o.matchesLimit(&l)
	}
	return slices.ContainsFunc(s.sent, ofDescriptor) ||
		slices.ContainsFunc(a.foreignPrograms(s), func(p Program) bool { return o.matchesRule(p.Policy, p.Rule) })
}

// foreignPrograms returns the rules of programs whose policies this node does not load.
func (a *api) foreignPrograms(s *subject) []Program {
	return slices.DeleteFunc(slices.Clone(s.programs), func(program Program) bool {
		return slices.ContainsFunc(a.activePolicies(), func(p *policy.Policy) bool { return p.Name == program.Policy })
	})
}

func (a *api) programRuleNames(s *subject) []string {
	return firstDistinct(a.foreignPrograms(s), func(p Program) string { return strconv.Quote(p.Rule) })
}

// narrowerRules returns the rules that count a subject by more attributes than it has.
func (a *api) narrowerRules(s *subject) (list []inspect.NarrowerRule) {
	for _, p := range a.activePolicies() {
		list = append(list, inspect.NarrowerRules(p, s.Keys[0], time.Now())...)
	}
	return list
}

// narrowerNote names the rules that a change leaves out because they need more of the key, or returns "".
func (a *api) narrowerNote(s *subject, o *ChangeRequest) string {
	return joinNotes(firstDistinct(a.narrowerRules(s), func(r inspect.NarrowerRule) string {
		if !o.matchesRule(r.Policy, r.Rule) {
			return ""
		}
		return fmt.Sprintf("rule %q still applies as before, because it counts by %s: for that rule, specify %s,%s=VALUE, with * for any value",
			r.Rule, r.Key, s.Keys[0], strings.Join(r.Needs, "=VALUE,"))
	})...)
}

// blockNote names the block that denies a key whatever its limits and counters are, or returns "".
func (a *api) blockNote(key string) string {
	if _, by := a.Store.Find(key); by != nil {
		return "still blocked by " + by.Key
	}
	return ""
}

// widerNote names the rules that count an unlimited caller together with others, or returns "".
func (s *subject) widerNote(r *overrides.Record) string {
	scope := ChangeRequest{Policy: r.Policy, Rule: r.Rule}
	return joinNotes(firstDistinct(slices.Concat(s.Derived, s.Others), func(c transport.Check) string {
		l := &c.Limits[0]
		canDeny := scope.matchesLimit(l) && !l.Shadow
		if !canDeny || !r.IsUnlimited() || s.Group {
			return ""
		}
		return fmt.Sprintf("rule %q still applies, because it counts by %s", l.Rule, c.Key)
	})...)
}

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
	replacing := (&overrides.Limits{Record: r, Limits: limits}).Replacing(own)
	for i, l := range limits {
		switch {
		case len(own) > 0 && !slices.Contains(replacing, l):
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
func (a *api) droppedNote(r *overrides.Record) string {
	limits, _ := r.ParseLimits() // checkSet has parsed them
	var dropped []string
	for _, earlier := range a.Store.OfKey(r.Key) {
		if earlier.Kind != overrides.Override || earlier.Policy != r.Policy || earlier.Rule != r.Rule || r.IsUnlimited() {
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
