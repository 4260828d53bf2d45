package policy

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/callers"
	"github.com/stint-limiter/stint/transport/internal/engine/pattern"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// reasons records why a plan did what it did. The plan calls a method at each of its decisions, and
// the method only puts that decision into words. A nil *reasons records nothing, so planning an
// ordinary request formats no text.
type reasons struct {
	// exemption says why no rule counts the request. If it is set, ofRule is empty.
	exemption string
	// ofRule has, by rule.index, whether the rule matches and how it counts the request.
	ofRule []string
}

func newReasons(p *Policy) *reasons { return &reasons{ofRule: make([]string, len(p.rules))} }

func (r *reasons) requestExempt(l *callers.Lookup, by *callers.Exemption) {
	if r != nil {
		r.exemption = by.Text(l.Config)
	}
}

// requestUnlimited records that the rule of the request's descriptor has `limits: unlimited`.
func (r *reasons) requestUnlimited(l *callers.Lookup, rule *rule) {
	if r != nil {
		r.requestExempt(l, &callers.Exemption{Rule: rule.name})
	}
}

func (r *reasons) otherwiseDisplaced(p *Policy) {
	if r != nil {
		r.setOtherwise(p, "no: another rule matches")
	}
}

func (r *reasons) otherwiseExempt(p *Policy, by *callers.Exemption) {
	if r != nil {
		r.setOtherwise(p, "no: no other rule matches, and unmatched requests are "+by.Text(&p.identity))
	}
}

func (r *reasons) setOtherwise(p *Policy, text string) {
	for _, rule := range p.rules {
		if rule.otherwise {
			r.ofRule[rule.index] = text
		}
	}
}

// unmatched records that a rule's patterns or conditions do not select the request.
func (r *reasons) unmatched(l *callers.Lookup, rule *rule) {
	if r != nil {
		r.ofRule[rule.index] = "no: " + describeMismatch(l, rule)
	}
}

// describeMismatch names the condition that is false, or else the patterns that do not match. It
// returns "" if the rule may match.
func describeMismatch(l *callers.Lookup, rule *rule) string {
	before := l.Matched
	defer func() { l.Matched = before }()
	text := pattern.Texts(rule.patterns) + " does not match"
	for i := range l.Targets {
		l.Matched = &l.Targets[i]
		if _, ok := l.Applies(rule.patterns, rule.when, callers.Possibly); ok {
			return ""
		}
		m, ok := l.Applies(rule.patterns, nil, callers.Possibly)
		if !ok {
			continue
		}
		isFalse := func(c callers.Condition) bool { return !l.Holds(&c, m, callers.Possibly) }
		text = "its when condition is false: " + l.Describe(rule.when[slices.IndexFunc(rule.when, isFalse)].Attribute, m)
	}
	return text
}

// matched records that a rule selects the request. One of ruleExempt, withoutKey and counted follows.
func (r *reasons) matched(plan *Plan, rule *rule, m *pattern.Pattern) {
	if r != nil {
		r.ofRule[rule.index] = "yes: " + r.describeMatch(plan, rule, m)
	}
}

func (r *reasons) describeMatch(plan *Plan, rule *rule, m *pattern.Pattern) string {
	var text string
	switch {
	case m != nil:
		text = m.Text
	case len(rule.descriptor) > 0:
		text = yamlfile.Printable(rule.descriptorText())
	case rule.otherwise && r.hasDoubtfulMatch(plan):
		text = "no other rule matches for certain, because the path or a value is ambiguous"
	case rule.otherwise:
		text = "no other rule matches"
	default:
		text = "every request"
	}
	for i := range rule.when {
		text += ", " + plan.lookup.Describe(rule.when[i].Attribute, m)
	}
	return text
}

// hasDoubtfulMatch reports, for a request that is left to `otherwise`, whether another rule has
// matched it too.
func (r *reasons) hasDoubtfulMatch(plan *Plan) bool {
	return slices.ContainsFunc(plan.rules().enforced, func(other *rule) bool {
		return other.displacesOtherwise() && strings.HasPrefix(r.ofRule[other.index], "yes: ")
	})
}

func (r *reasons) ruleExempt(l *callers.Lookup, rule *rule, by *callers.Exemption) {
	if r != nil {
		r.ofRule[rule.index] += "; but " + by.Text(l.Config)
	}
}

// withoutKey records that the request has none of a rule's keys.
func (r *reasons) withoutKey(l *callers.Lookup, rule *rule, m *pattern.Pattern) {
	if r != nil {
		r.ofRule[rule.index] += "; but not counted (" + strings.Join(describeSkippedKeys(l, rule, nil, m), ", ") + ")"
	}
}

// describeSkippedKeys says what each key of a rule lacks, up to the one in use, which may be nil.
func describeSkippedKeys(l *callers.Lookup, rule *rule, used *callers.Alternative, m *pattern.Pattern) (texts []string) {
	isAbsent := func(attribute int) bool {
		_, _, ok := l.Value(attribute, m)
		return !ok
	}
	for i := range rule.alternatives {
		a := &rule.alternatives[i]
		if a == used {
			break
		}
		if absent := slices.IndexFunc(a.Parts, isAbsent); absent >= 0 {
			texts = append(texts, l.Describe(a.Parts[absent], m))
		}
	}
	return texts
}

// counted records the key, the limits and the cost with which a rule counts the request.
func (r *reasons) counted(plan *Plan, c *contribution, m *pattern.Pattern) {
	if r != nil {
		r.ofRule[c.rule.index] += "; counted by " + plan.describeKey(c, m) + "; " + plan.describeLimits(c, m)
	}
}

func (plan *Plan) describeKey(c *contribution, m *pattern.Pattern) string {
	l, used := &plan.lookup, c.by
	if c.unreadable {
		used = nil // every key lacks a part
	}
	about := describeSkippedKeys(l, c.rule, used, m)
	for _, attribute := range c.by.Parts {
		if from := l.Origin(attribute); from != "" {
			about = append(about, l.Attributes[attribute].Name+" from "+from)
		}
	}
	text := string(plan.keys[c.key].text)
	if len(about) > 0 {
		text += " (" + strings.Join(about, ", ") + ")"
	}
	return text
}

func (plan *Plan) describeLimits(c *contribution, m *pattern.Pattern) string {
	l, rule := &plan.lookup, c.rule
	text := "limits " + limitTexts(rule.limits)
	if rule.quota != nil {
		text = "limits " + limitTexts(c.limits) + ", because " + l.Describe(rule.quota.from, m)
	}
	if c.override >= 0 {
		by := rule.sortedOverrides[c.override]
		text = "override " + by.words() + ", because " + l.ConditionsText(by.match)
	}
	if rule.renewal != nil && len(c.limits) > 0 {
		text += "; " + plan.explainRenewal(rule, m)
	}
	if rule.fair != nil && len(c.limits) > 0 {
		text += "; " + plan.explainTenant(rule.fair, m)
	}
	if rule.delay > 0 {
		text += "; queues for up to " + rule.delay.String()
	}
	if !rule.blocked {
		text += rule.cost.Explained(l, rule.limits, m)
	}
	return text + rule.outcomes.Explained()
}

// complete records the rules whose checks did not fit, and those that the plan has not visited: the
// rules of other descriptors, and the unlimited rules, which have not exempted the request.
func (r *reasons) complete(plan *Plan) {
	if r == nil {
		return
	}
	for i := range plan.applied {
		if c := &plan.applied[i]; c.dropped || plan.keys[c.key].rules == 0 {
			r.ofRule[c.rule.index] += "; but left out, because the request has too many keys or limits"
		}
	}
	for _, rule := range plan.policy.rules {
		switch {
		case r.ofRule[rule.index] != "":
		case len(rule.descriptor) > 0:
			r.ofRule[rule.index] = "no: it only matches " + yamlfile.Printable(rule.descriptorText())
		default:
			r.ofRule[rule.index] = "no: " + r.describeDeclinedExemption(plan, rule)
		}
	}
}

func (r *reasons) describeDeclinedExemption(plan *Plan, rule *rule) string {
	if mismatch := describeMismatch(&plan.lookup, rule); mismatch != "" {
		return mismatch
	}
	m, _ := plan.matchesAny(rule)
	return r.describeMatch(plan, rule, m) + " would be exempt, but the path or a value is ambiguous"
}

func limitTexts(limits []transport.Limit) string {
	return yamlfile.Join(limits, ", ", func(l *transport.Limit) string { return l.Text })
}

func (o *override) words() string {
	s := cmp.Or(limitTexts(o.limits), Unlimited)
	if !o.until.IsZero() {
		s += " until " + o.until.Add(-1).Format(time.DateOnly) // the last day on which it applies
	}
	return s
}
