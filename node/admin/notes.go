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
)

// This file writes the notes in the response to a ChangeRequest.

// note describes what an operator may not expect: where a record has no effect, or what still
// applies after a removal.
func (a *api) note(r *overrides.Record, s *subject) string {
	if r.Removed {
		if rest := a.overridesOf(r.Key); r.Kind == overrides.Override && rest != "" {
			return "still active: " + rest
		}
		if _, by := a.Store.Find(r.Key); r.Kind == overrides.Block && by != nil {
			return "still blocked by " + by.Key
		}
		return ""
	}
	if lifted := s.unlimited(r.Policy, r.Rule); lifted != "" && r.Kind == overrides.Override {
		return fmt.Sprintf("no effect on rule %s: its policy makes this key unlimited", lifted)
	}
	if text := s.patternHint(); text != "" {
		return text
	}
	rules := firstDistinct(s.Own, func(c transport.Check) string { return strconv.Quote(c.Limits[0].Rule) })
	if r.Kind == overrides.Override && r.Rule == "" && !r.KeepOthers && len(rules) > 1 {
		return "this override replaces the limits of the rules " + strings.Join(rules, ", ") +
			". Specify one rule to leave the others unchanged"
	}
	if len(s.Own) == 0 && len(s.reached) == 0 && len(a.Rules()) > 0 {
		if r.Kind == overrides.Block && strings.HasPrefix(r.Key, "ip=") && !strings.Contains(r.Key, ",") {
			return "no rule counts by IP address, so the affected callers are unknown. Every request from there is denied"
		}
		if r.Kind == overrides.Block && s.isUncounted() {
			return "no rule counts by this key, so the affected callers are unknown. Every request that has it is denied"
		}
		return fmt.Sprintf("no rule counts by the key %q%s: only checks that specify this key are denied", r.Key, s.otherKeys())
	}
	return ""
}

func (t *ChangeResult) addNote(note string) {
	if t.Note != "" && note != "" {
		t.Note += "; "
	}
	t.Note += note
}

// lifted names the limits that stop counting under an override, or returns "".
func (s *subject) lifted(r *overrides.Record) string {
	if r.Kind != overrides.Override || r.Removed {
		return ""
	}
	var override []bucket.Limit
	for _, text := range r.Limits {
		l, _ := bucket.Parse(text) // the record was accepted
		override = append(override, l)
	}
	rules := make([][]transport.Limit, 0, len(s.Own))
	for i := range s.Own {
		rules = append(rules, s.Terms.Of(&s.Own[i]).Limits)
	}
	for _, p := range s.programs {
		if slices.ContainsFunc(s.reached, func(e usage.Entry) bool { return e.Policy == p.Policy && e.Rule.Rule == p.Rule }) {
			rules = append(rules, p.limits())
		}
	}
	var texts []string
	for _, rule := range rules {
		_, lifted := policy.Overridden(rule, override, r.KeepOthers)
		for _, l := range lifted {
			text := fmt.Sprintf("%s of rule %q", l.Text, l.Rule)
			if (&ChangeRequest{Policy: r.Policy, Rule: r.Rule}).matchesRule(l.Policy, l.Rule) && !slices.Contains(texts, text) {
				texts = append(texts, text)
			}
		}
	}
	if len(texts) == 0 {
		return ""
	}
	return "this override lifts " + strings.Join(texts, ", ") + ". To keep other limits, set it again with --keep-others"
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
