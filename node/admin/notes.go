package admin

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/private/caller"
)

// This file writes the notes in the response to a ChangeRequest.

// codePolicy is the policy under which middleware sends the limits in its code.
const codePolicy = "code"

// note describes what an operator may not expect: where a record has no effect, or what still
// applies after a removal.
func (a *api) note(r *overrides.Record, s *subject) string {
	if r.Removed {
		if rest := a.overridesOf(r.Key); r.Kind == overrides.Override && rest != "" {
			return "still active: " + rest
		}
		if r.Kind == overrides.Block {
			return a.blockNote(r.Key)
		}
		return ""
	}
	if lifted := s.unlimited(r.Policy, r.Rule); lifted != "" && r.Kind == overrides.Override {
		return fmt.Sprintf("no effect on rule %s: its policy makes this key unlimited", lifted)
	}
	if text := s.patternHint(); text != "" {
		return text
	}
	var rules []string
	for _, rule := range s.overriddenRules(r) {
		name := strconv.Quote(rule.own[0].Rule)
		if rule.isAffected {
			rules = append(rules, name)
		}
	}
	rules = firstDistinct(rules, func(name string) string { return name })
	if r.Kind == overrides.Override && r.Rule == "" && !r.KeepOthers && len(rules) > 1 {
		return "this override replaces the limits of the rules " + strings.Join(rules, ", ") +
			". Specify one rule to leave the others unchanged"
	}
	isForAllRules := r.Kind == overrides.Override && r.Policy == "" && r.Rule == ""
	if names := a.programRuleNames(s); isForAllRules && len(names) > 1 {
		return "this override applies to each of the rules " + strings.Join(names, ", ") +
			" that counts by this key. Specify one rule to leave the others unchanged"
	}
	_, isAddress := caller.Address([]byte(r.Key))
	hasLimitsInCode := slices.ContainsFunc(a.foreignPrograms(s), func(p Program) bool { return p.Policy == codePolicy })
	if r.Kind == overrides.Block && isAddress && hasLimitsInCode {
		return "limits in code that count by `key` send no address, so this block misses their requests: " +
			"block the key too, or add a limit without `key` to the whole application"
	}
	isUnknown := len(s.Own) == 0 && len(s.reached) == 0
	if r.Kind == overrides.Block && isUnknown && len(a.Rules()) > 0 {
		if strings.HasPrefix(r.Key, "ip=") && !strings.Contains(r.Key, ",") {
			return "no rule counts by IP address, so the affected callers are unknown. Every request from there is denied"
		}
		if s.isUncounted() {
			return "no rule counts by this key, so the affected callers are unknown. Every request that has it is denied"
		}
		return fmt.Sprintf("no rule counts by the key %q%s: only checks that specify this key are denied", r.Key, s.otherKeys())
	}
	return ""
}

func (t *ChangeResult) addNote(note string) { t.Note = joinNotes(t.Note, note) }

// joinNotes joins the notes that are not empty.
func joinNotes(notes ...string) string {
	return strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")
}

// An overriddenRule is a rule that counts the subject, before and under an override.
type overriddenRule struct {
	own    []transport.Limit // without any operator's override
	limits []transport.Limit // under the override
	lifted []transport.Limit // those of own that stop counting
	// isAffected is false if the rule has no limit of the kinds that the override has.
	isAffected bool
}

// overriddenRules returns the rules to which a record applies, if it sets an override.
func (s *subject) overriddenRules(r *overrides.Record) (list []overriddenRule) {
	if r.Kind != overrides.Override || r.Removed {
		return nil
	}
	override, _ := r.ParseLimits() // the record was accepted
	rules := make([][]transport.Limit, 0, len(s.Own))
	for i := range s.Own {
		rules = append(rules, s.Terms.Of(&s.Own[i]).Limits)
	}
	for _, p := range s.programs {
		if slices.ContainsFunc(s.reached, func(e usage.Entry) bool { return e.Policy == p.Policy && e.Rule.Rule == p.Rule }) {
			rules = append(rules, p.limits())
		}
	}
	if r.Policy == DirectPolicy {
		rules = append(rules, s.direct)
	}
	scope := ChangeRequest{Policy: r.Policy, Rule: r.Rule}
	for _, own := range rules {
		if len(own) > 0 && scope.matchesRule(own[0].Policy, own[0].Rule) {
			override := (&overrides.Limits{Record: r, Limits: override}).Replacing(own)
			if len(override) == 0 && !r.IsUnlimited() {
				list = append(list, overriddenRule{own: own, limits: own})
				continue
			}
			limits, lifted := policy.Overridden(own, override, r.KeepOthers)
			isAffected := r.IsUnlimited() || slices.ContainsFunc(override, func(l bucket.Limit) bool { return hasKindOf(own, l) })
			list = append(list, overriddenRule{own, limits, lifted, isAffected})
		}
	}
	return list
}

// hasKindOf reports whether one of the limits is of the same kind as l: a rate or a concurrency limit.
func hasKindOf(limits []transport.Limit, l bucket.Limit) bool {
	return slices.ContainsFunc(limits, func(of transport.Limit) bool { return (of.Unit == bucket.Places) == (l.Unit == bucket.Places) })
}

// lifted names the limits that stop counting under an override, or returns "".
func (s *subject) lifted(r *overrides.Record) string {
	var texts []string
	for _, rule := range s.overriddenRules(r) {
		for _, l := range rule.lifted {
			if text := fmt.Sprintf("%s of rule %q", l.Text, l.Rule); !slices.Contains(texts, text) {
				texts = append(texts, text)
			}
		}
	}
	if len(texts) == 0 {
		return ""
	}
	return "this override lifts " + strings.Join(texts, ", ") + ". To keep other limits, set it again with --keep-others"
}

// newCounts names the limits of an override that do not continue a counter of the subject, or
// returns "". s.Own has the limits that applied until now, which may be those of an earlier override.
func (s *subject) newCounts(r *overrides.Record) string {
	if r.IsUnlimited() {
		return ""
	}
	var texts []string
	for _, rule := range s.overriddenRules(r) {
		if rule.own[0].Text == policy.Blocked {
			continue // nothing was spent
		}
		before := slices.Clone(rule.own)
		for _, c := range s.Own {
			if l := c.Limits[0]; l.Policy == rule.own[0].Policy && l.Rule == rule.own[0].Rule {
				before = append(before, l)
			}
		}
		for _, l := range rule.limits {
			texts = append(texts, describeNewCount(l, before))
		}
	}
	return strings.Join(firstDistinct(texts, func(text string) string { return text }), "; ")
}

// keptMax names the max that stays although an override states another, or returns "".
func (s *subject) keptMax(r *overrides.Record) string {
	for _, text := range r.Limits {
		stated, err := bucket.Parse(text)
		if err != nil || stated.Unit != bucket.Places {
			continue
		}
		for _, rule := range s.overriddenRules(r) {
			for _, l := range rule.own {
				if l.Unit == bucket.Places && l.Window != stated.Window {
					return fmt.Sprintf("rule %q keeps max=%s: an override changes only the number of slots", l.Rule, l.Window)
				}
			}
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
	text := fmt.Sprintf("%s starts a new count in rule %q", l.Text, l.Rule)
	hasWindow := func(old transport.Limit) bool { return old.Window == l.Window && old.Unit != bucket.Places }
	i := slices.IndexFunc(before, func(old transport.Limit) bool { return hasWindow(old) && old.Unit == l.Unit })
	switch {
	case i >= 0:
		continued := before[i].Limit
		continued.Count, continued.Lockout = l.Count, l.Lockout
		if continued.Algorithm == bucket.TokenBucket {
			continued.Burst = l.Count
		}
		return fmt.Sprintf("%s, because %s has another algorithm. To keep what is spent, set %q", text, before[i].Text, continued)
	case slices.ContainsFunc(before, hasWindow):
		return text + ", which has no limit with this unit and window"
	}
	return text + ", which has no limit with this window"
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
		return fmt.Sprintf("no rule%s counts by the key %q; these rules do: %s", ofRule(policy, rule),
			s.Keys[0], strings.Join(rules, ", "))
	}
	return fmt.Sprintf("no rule%s counts by the key %q%s", ofRule(policy, rule), s.Keys[0], s.otherKeys())
}

func ofRule(policy, rule string) string {
	switch {
	case rule != "" && policy != "":
		return fmt.Sprintf(" %q of policy %q", rule, policy)
	case rule != "":
		return fmt.Sprintf(" %q", rule)
	case policy != "":
		return fmt.Sprintf(" of policy %q", policy)
	}
	return ""
}

// otherKeys names the keys by which the policies count the caller, as part of an error message.
func (s *subject) otherKeys() string {
	others := slices.Concat(s.Derived, s.Others)
	if len(others) == 0 {
		return ""
	}
	return ", but by " + strings.Join(firstDistinct(others, func(c transport.Check) string { return string(c.Key) }), " and ")
}

// describe says what a record does, and who has set it.
func describe(r *overrides.Record) string {
	what := "the block"
	switch {
	case r.Kind == overrides.Policies && r.Removed:
		what = "the removal of pushed policies"
	case r.Kind == overrides.Policies:
		what = fmt.Sprintf("push %d", r.Push)
	case r.Removed:
		what = "the removal"
	case r.Kind == overrides.Shadow:
		what = "shadow mode"
	case r.Kind == overrides.Override:
		what = strings.Join(r.Limits, ", ")
	}
	if r.Author != "" {
		what += " by " + r.Author
	}
	return what
}

// overridesOf describes the active overrides of a key.
func (a *api) overridesOf(key string) string {
	list := a.Store.OfKey(key)
	slices.Reverse(list) // those for one rule first
	return strings.Join(firstDistinct(list, func(r Record) string {
		rules := "rule"
		switch {
		case r.Kind != overrides.Override:
			return ""
		case r.Policy == DirectPolicy:
			return strings.Join(r.Limits, ", ") + " for direct checks (--direct)"
		case r.Rule == "":
			rules = "all rules"
		}
		return fmt.Sprintf("%s for %s%s", strings.Join(r.Limits, ", "), rules, ofRule(r.Policy, r.Rule))
	}), " and ")
}

// firstDistinct returns the distinct non-empty texts of a list. It replaces all after the fifth
// with "others", because more do not help in a sentence.
func firstDistinct[T any](list []T, text func(T) string) (texts []string) {
	for _, x := range list {
		t := text(x)
		if t == "" || slices.Contains(texts, t) {
			continue
		}
		if len(texts) == 5 {
			return append(texts, "others")
		}
		texts = append(texts, t)
	}
	return texts
}
