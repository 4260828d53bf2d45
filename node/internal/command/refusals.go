package command

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file refuses an override or a block that would have no effect.

// checkHasEffect returns an error if an override or a block would affect nobody. unresolved is the
// error of resolve.
func (st *State) checkHasEffect(kind string, o *request, s *subject, unresolved error) error {
	_, isUncounted := errors.AsType[uncounted](unresolved)
	_, isUnlisted := errors.AsType[unlisted](unresolved)
	switch {
	case o.Policy == overrides.DirectPolicy: // any text can be the key of a direct check
		return nil
	case isUnlisted && o.Policy == codekey.Policy:
		return nil
	case unresolved != nil && !isUncounted:
		return unresolved
	case kind == overrides.Block && isUncounted && !s.isUncounted():
		return unresolved
	case kind == overrides.Block: // it also denies callers that are exempt, or counted by another key
		return nil
	case s.hasRule(o), st.mayBeOfProgram(o, s), st.mayBeInCode(o, s), st.mayBeDirect(o, s):
		return nil
	}
	text := joinNotes(s.noRule(o.Policy, o.Rule), joinNotes(st.narrowerNotes(s, o)...), s.codeKeyHint())
	if rules := st.programRuleNames(s); len(rules) > 0 {
		text += "; middleware has sent the rules " + strings.Join(rules, ", ") + ", and stint top shows their keys"
	}
	if o.Policy == "" && o.Rule != "" && slices.ContainsFunc(s.Keys, codekey.Is) {
		text += "; for a limit in code that has had no request yet, specify the rule code/" + o.Rule
	}
	if s.hasDirectChecks {
		text += "; for checks that carry their own limits, use --direct"
	}
	return errors.New(text)
}

// mayBeInCode reports whether the request is for limits in code, which need not have had a request yet.
// Beside policies, an unknown rule is more likely a typing error, unless the request says that it is in code.
func (st *State) mayBeInCode(o *request, s *subject) bool {
	if !slices.ContainsFunc(s.Keys, codekey.Is) {
		return false
	}
	if o.Policy != "" {
		return o.Policy == codekey.Policy
	}
	if st.ruleCount() == 0 {
		return true
	}
	isKnownRule := slices.ContainsFunc(s.programs, func(p adminapi.Program) bool { return p.Rule == o.Rule })
	return s.hasReading(inCode) && (o.Rule == "" || isKnownRule || strings.HasPrefix(s.text, codekey.Prefix))
}

// mayBeDirect reports whether a key by which no rule counts is plausible for direct checks.
func (st *State) mayBeDirect(o *request, s *subject) bool {
	switch {
	case !o.allowsDirect(s):
		return false
	case s.isSeenDirectly():
		return true
	case st.ruleCount() == 0:
		return s.hasDirectChecks || len(s.programs) == 0
	}
	return s.hasDirectChecks && !s.ofPolicy
}

// checkChangesALimit returns an error if an override has a kind of limit that can never apply.
func (c *change) checkChangesALimit() error {
	r := &c.requested[0]
	limits, err := r.ParseLimits()
	if err != nil {
		return err
	}
	own, possible := c.ownLimits(), c.subject.possibleLimits(r)
	for i, l := range limits {
		// A block may follow the override, so it does not matter whether there is one now.
		isExemption := l.Unit != bucket.Slots && exemptsFromBlocks(r)
		if len(own) > 0 && !hasKindOf(own, l) && !hasKindOf(possible, l) && !isExemption {
			return fmt.Errorf("%s would have no effect, because %s. Override that, or change the policy", r.Limits[i], nothingToReplace(own, l))
		}
	}
	return nil
}

// hasRule reports whether a rule that the request selects is known to count by the subject.
func (s *subject) hasRule(o *request) bool {
	ofPolicy := func(c transport.Check) bool { return o.matchesLimit(&c.Limits[0]) }
	ofProgram := func(e usage.Entry) bool {
		// The denials of a blocked attribute are listed under a rule, although none counts by it.
		isCounted := e.Allowed > 0 || slices.ContainsFunc(s.programs, func(p adminapi.Program) bool { return p.Policy == e.Policy })
		return e.Policy != "" && isCounted && o.matchesRule(e.Policy, e.Rule.Rule)
	}
	return slices.ContainsFunc(s.Own, ofPolicy) || slices.ContainsFunc(s.reached, ofProgram)
}

// mayBeOfProgram reports whether the request selects a rule whose keys the node cannot know: one of a
// program, or the limits of Envoy's descriptors. A caller that obeys Retry-After has no recent usage there.
func (st *State) mayBeOfProgram(o *request, s *subject) bool {
	isCountedElsewhere := len(s.reached) > 0 || s.onlySharesCounters() || s.isKeyOfRule()
	hasFormOfRule := policy.HasAttribute(s.Keys[0]) || s.Keys[0] == "everyone"
	if !hasFormOfRule || (o.isForAllRules() && isCountedElsewhere) {
		return false
	}
	ofDescriptor := func(l transport.Limit) bool {
		return l.Policy != "" && l.Rule == transport.Inline && o.matchesLimit(&l)
	}
	return slices.ContainsFunc(s.sent, ofDescriptor) ||
		slices.ContainsFunc(st.foreignPrograms(s), func(p adminapi.Program) bool {
			return o.matchesRule(p.Policy, p.Rule) && (p.Policy != codekey.Policy || codekey.Is(s.Keys[0]))
		})
}

// foreignPrograms returns the rules of programs whose policies this node does not load.
func (st *State) foreignPrograms(s *subject) []adminapi.Program {
	return slices.DeleteFunc(slices.Clone(s.programs), func(program adminapi.Program) bool { return st.hasPolicy(program.Policy) })
}

func (st *State) programRuleNames(s *subject) []string {
	return firstDistinct(st.foreignPrograms(s), func(p adminapi.Program) string { return strconv.Quote(p.Rule) })
}

// possibleLimits returns the limits that an override may meet: for another member of a group, after
// a table has changed or an override in the file has ended, or in a program, whose keys are unknown.
func (s *subject) possibleLimits(r *overrides.Record) []transport.Limit {
	limits := slices.Clone(s.Possible)
	for _, p := range s.programs {
		limits = append(limits, limitsOfProgram(p)...)
	}
	scope := request{Policy: r.Policy, Rule: r.Rule}
	return slices.DeleteFunc(limits, func(l transport.Limit) bool { return !scope.matchesRule(l.Policy, l.Rule) })
}

// exemptsFromBlocks reports whether an override exempts its key from the block of a wider group.
func exemptsFromBlocks(r *overrides.Record) bool {
	return r.ExemptsFromBlocks() && r.Key != "everyone"
}

func nothingToReplace(own []transport.Limit, l bucket.Limit) string {
	kind := "rate limit"
	if l.Unit == bucket.Slots {
		kind = "concurrency limit"
	}
	has := firstDistinct(own, func(of transport.Limit) string { return describeRule(&of) + " has " + of.Text })
	return fmt.Sprintf("there is no %s to replace: %s", kind, strings.Join(has, ", "))
}

// hasKindOf reports whether one of the limits is of the same kind as l: a rate or a concurrency limit.
func hasKindOf(limits []transport.Limit, l bucket.Limit) bool {
	return slices.ContainsFunc(limits, func(of transport.Limit) bool { return (of.Unit == bucket.Slots) == (l.Unit == bucket.Slots) })
}

// unlimited names the rules whose policy makes the subject unlimited. No check for such a key
// reaches the node.
func (s *subject) unlimited(policy, rule string) string {
	return strings.Join(firstDistinct(s.Own, func(c transport.Check) string {
		l := &c.Limits[0]
		if l.Count > 0 || (policy != "" && policy != l.Policy) || (rule != "" && rule != l.Rule) {
			return ""
		}
		return strconv.Quote(l.Rule)
	}), " and ")
}

// noRule explains that no limit applies to the subject.
func (s *subject) noRule(policy, rule string) string {
	if lifted := s.unlimited(policy, rule); lifted != "" {
		return fmt.Sprintf("the policy of rule %s makes the key %q unlimited: change it in the policy", lifted, s.Keys[0])
	}
	rules := firstDistinct(s.Own, func(c transport.Check) string {
		return fmt.Sprintf("%q of policy %q", c.Limits[0].Rule, c.Limits[0].Policy)
	})
	if len(rules) > 0 {
		return fmt.Sprintf("no rule%s counts by the key %q; these rules do: %s", adminapi.OfRule(policy, rule),
			s.Keys[0], strings.Join(rules, ", "))
	}
	return fmt.Sprintf("no rule%s counts by the key %q%s", adminapi.OfRule(policy, rule), s.Keys[0], s.otherKeys())
}

// otherKeys names the keys by which the policies count the caller, as part of an error message.
func (s *subject) otherKeys() string {
	others := slices.Concat(s.Derived, s.Others)
	if len(others) == 0 {
		return ""
	}
	return ", but by " + strings.Join(firstDistinct(others, func(c transport.Check) string { return string(c.Key) }), " and ")
}
