package policy

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// Reasons records why a plan did what it did. The plan calls a method at each of its decisions, and
// the method only puts that decision into words. A nil *reasons records nothing, so planning an
// ordinary request formats no text.
type Reasons struct {
	// Exemption says why no rule counts the request. If it is set, OfRule is empty.
	Exemption string
	// OfRule has, by Rule.Index, whether the rule matches and how it counts the request.
	OfRule []string
}

// RecordReasons makes the plan record its reasons under p, and returns where they are kept.
func (plan *Plan) RecordReasons(p *Policy) *Reasons {
	plan.reasons = &Reasons{OfRule: make([]string, len(p.rules))}
	return plan.reasons
}

func (r *Reasons) requestExempt(l *callers.Lookup, by *callers.Exemption) {
	if r != nil {
		r.Exemption = by.Text(l.Config)
	}
}

// requestUnlimited records that the rule of the request's descriptor has `limits: unlimited`.
func (r *Reasons) requestUnlimited(l *callers.Lookup, rule *Rule) {
	if r != nil {
		r.requestExempt(l, &callers.Exemption{Rule: rule.Name})
	}
}

func (r *Reasons) otherwiseDisplaced(p *Policy) {
	if r != nil {
		r.setOtherwise(p, "no: another rule matches")
	}
}

func (r *Reasons) otherwiseExempt(p *Policy, by *callers.Exemption) {
	if r != nil {
		r.setOtherwise(p, "no: no other rule matches, and unmatched requests are "+by.Text(&p.identity))
	}
}

func (r *Reasons) setOtherwise(p *Policy, text string) {
	for _, rule := range p.rules {
		if rule.Otherwise {
			r.OfRule[rule.Index] = text
		}
	}
}

// unmatched records that a rule's patterns or conditions do not select the request.
func (r *Reasons) unmatched(l *callers.Lookup, rule *Rule) {
	if r != nil {
		r.OfRule[rule.Index] = "no: " + cmp.Or(describeMismatch(l, rule), "another rule names this route")
	}
}

// describeMismatch names the condition that is false, or else the patterns that do not match. It
// returns "" if the rule may match.
func describeMismatch(l *callers.Lookup, rule *Rule) string {
	before := l.Matched
	defer func() { l.Matched = before }()
	text := pattern.Texts(rule.Patterns) + " does not match"
	for i := range l.Targets {
		l.Matched = &l.Targets[i]
		if _, ok := l.Applies(rule.Patterns, rule.When, callers.Possibly); ok {
			return ""
		}
		m, ok := l.Applies(rule.Patterns, nil, callers.Possibly)
		if !ok {
			continue
		}
		isFalse := func(c callers.Condition) bool { return !l.Holds(&c, m, callers.Possibly) }
		text = "its when condition is false: " + l.Describe(rule.When[slices.IndexFunc(rule.When, isFalse)].Attribute, m)
	}
	return text
}

// matched records that a rule selects the request. One of ruleExempt, withoutKey and counted follows.
func (r *Reasons) matched(plan *Plan, rule *Rule, m *pattern.Pattern) {
	if r != nil {
		answer := "yes: "
		if plan.ground == byAssetSuffix {
			answer = "maybe: "
		}
		r.OfRule[rule.Index] = answer + r.describeMatch(plan, rule, m)
	}
}

func (r *Reasons) describeMatch(plan *Plan, rule *Rule, m *pattern.Pattern) string {
	var text string
	switch {
	case m != nil && m.Match(plan.lookup.Matched, plan.lookup.IgnoreCase) == pattern.Respelled:
		text = m.Text + " in another spelling"
	case m != nil:
		text = m.Text
	case len(rule.Descriptor) > 0:
		text = yamlfile.Printable(rule.DescriptorText())
	case rule.Otherwise && r.hasDoubtfulMatch(plan):
		text = "no other rule matches for certain, because the path or a value is ambiguous"
	case rule.Otherwise && slices.ContainsFunc(plan.rules().enforced, func(other *Rule) bool { return !other.SelectsRequests }):
		text = "no other rule counts the request, except those for all requests"
	case rule.Otherwise && slices.ContainsFunc(plan.withoutKey, (*Rule).DisplacesOtherwise):
		text = "no other rule counts the request"
	case rule.Otherwise:
		text = "no other rule matches"
	default:
		text = "every request"
	}
	for i := range rule.When {
		text += ", " + plan.lookup.Describe(rule.When[i].Attribute, m)
	}
	return text
}

// hasDoubtfulMatch reports, for a request that is left to `otherwise`, whether another rule has
// matched it too, and has not skipped it.
func (r *Reasons) hasDoubtfulMatch(plan *Plan) bool {
	return slices.ContainsFunc(plan.rules().enforced, func(other *Rule) bool {
		return other.DisplacesOtherwise() && strings.HasPrefix(r.OfRule[other.Index], "yes: ") && !slices.Contains(plan.withoutKey, other)
	})
}

func (r *Reasons) ruleExempt(l *callers.Lookup, rule *Rule, by *callers.Exemption) {
	if r != nil {
		r.OfRule[rule.Index] += "; but " + by.Text(l.Config)
	}
}

// withoutKey records that the request has none of a rule's keys.
func (r *Reasons) withoutKey(l *callers.Lookup, rule *Rule, m *pattern.Pattern) {
	if r != nil {
		r.OfRule[rule.Index] += "; but not counted (" + strings.Join(describeSkippedKeys(l, rule, nil, m), ", ") + ")"
	}
}

// describeSkippedKeys says what each key of a rule lacks, up to the one in use, which may be nil.
func describeSkippedKeys(l *callers.Lookup, rule *Rule, used *callers.Alternative, m *pattern.Pattern) (texts []string) {
	isAbsent := func(attribute int) bool {
		_, _, ok := l.Value(attribute, m)
		return !ok
	}
	isUntrusted := func(attribute int) bool { return l.KeyIsUntrusted(attribute) }
	for i := range rule.Alternatives {
		a := &rule.Alternatives[i]
		if a == used {
			break
		}
		if absent := slices.IndexFunc(a.Parts, isAbsent); absent >= 0 {
			texts = append(texts, l.Describe(a.Parts[absent], m))
		} else if untrusted := slices.IndexFunc(a.Parts, isUntrusted); untrusted >= 0 {
			texts = append(texts, l.Attributes[a.Parts[untrusted]].Name+" is not from a trusted proxy")
		}
	}
	return texts
}

// counted records the key, the limits and the cost with which a rule counts the request.
func (r *Reasons) counted(plan *Plan, c *contribution, m *pattern.Pattern) {
	if r != nil {
		counted := "; counted by "
		if plan.ground == byAssetSuffix {
			counted = "; only if the response is no static file, it counts by "
		}
		r.OfRule[c.rule.Index] += counted + plan.describeKey(c, m) + "; " + plan.describeLimits(c, m)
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
	text := "limits " + spec.LimitTexts(rule.Limits)
	if rule.Quota != nil {
		text = "limits " + spec.LimitTexts(c.limits) + ", because " + l.Describe(rule.Quota.From, m)
	}
	if by := c.override(); by != nil {
		text = "override " + by.words() + ", because " + l.ConditionsText(by.Match)
	}
	if rule.Renewal != nil && len(c.limits) > 0 {
		text += "; " + plan.explainRenewal(rule, m)
	}
	if rule.Fair != nil && len(c.limits) > 0 {
		text += "; " + plan.explainTenant(rule.Fair, m)
	}
	if rule.Delay > 0 {
		text += "; queues for up to " + rule.Delay.String()
	}
	if rule.OnDisconnect == spec.WaitOnDisconnect {
		text += "; " + spec.DisconnectText
	}
	if !rule.Blocked {
		text += rule.Cost.Explained(l, m)
	}
	return text + rule.Outcomes.Explained()
}

// Complete records the rules whose checks did not fit, and those that the plan has not visited: the
// rules of other descriptors, and the unlimited rules, which have not exempted the request.
func (r *Reasons) Complete(plan *Plan) {
	if r == nil {
		return
	}
	for i := range plan.applied {
		if c := &plan.applied[i]; c.dropped || plan.keys[c.key].rules == 0 {
			r.OfRule[c.rule.Index] += "; but left out, because the request has too many keys or limits"
		}
	}
	for _, rule := range plan.policy.rules {
		switch {
		case r.OfRule[rule.Index] != "":
		case len(rule.Descriptor) > 0:
			r.OfRule[rule.Index] = "no: it only matches " + yamlfile.Printable(rule.DescriptorText())
		default:
			r.OfRule[rule.Index] = "no: " + r.describeDeclinedExemption(plan, rule)
		}
	}
}

func (r *Reasons) describeDeclinedExemption(plan *Plan, rule *Rule) string {
	if mismatch := describeMismatch(&plan.lookup, rule); mismatch != "" {
		return mismatch
	}
	m, _, _ := plan.matchesAny(rule)
	return r.describeMatch(plan, rule, m) + " would be exempt, but the path or a value is ambiguous"
}

func (o *override) words() string {
	s := cmp.Or(spec.LimitTexts(o.Limits), spec.Unlimited)
	if !o.Until.IsZero() {
		s += " until " + o.Until.Add(-1).Format(time.DateOnly) // the last day on which it applies
	}
	return s
}
