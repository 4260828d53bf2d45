package policy

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/internal/callers"
	"github.com/stint-limiter/stint/transport/policy/internal/describe"
	"github.com/stint-limiter/stint/transport/policy/internal/pattern"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
)

// This file explains a request: which rules match it, how and why each counts it, and the response.
// Secrets are shown as hashes.

// Explain writes whether and why each rule matches the sample request, followed by the resulting
// checks and the response to the first such request.
func Explain(p *Policy, o TryOptions, w io.Writer) error {
	t, r, err := o.trial(p)
	if err != nil {
		return err
	}
	t.explainToken(r, "", w)
	if p.ShowsQuota(r) {
		fmt.Fprint(w, "no rule counts this request: it is for the quota_page, which stint proxy and the Go middleware serve directly\n")
		return t.showQuota(r, w)
	}
	planErr, plan := t.evaluate(r, true), &t.Plan
	plan.lookup.Begin(&p.identity, r) // reuse the plan's lookup for each rule in turn
	by, described := plan.lookup.ExemptBy(p.allExempt), plan.matchDescriptor()
	if by == nil && plan.Unlimited() {
		by = &callers.Exemption{Rule: described.name}
	}
	if by != nil {
		fmt.Fprintf(w, "no rule counts this request: it is %s\n", by.Text(&p.identity))
		return t.explainResponse(r, w)
	}
	matched, wide := false, 0
	why := make([]string, len(p.rules))
	for _, rest := range []bool{false, true} { // otherwise is for requests that no other rule matches
		for i, rule := range p.rules {
			wide = max(wide, len(rule.name))
			switch {
			case rule.otherwise != rest:
			case len(rule.descriptor) > 0 && rule != described:
				why[i] = "no: it only matches " + yamlfile.Printable(rule.descriptorText())
			case rest && matched:
				why[i] = "no: another rule matches"
			case rest && plan.lookup.ExemptBy(p.otherwiseExempt) != nil:
				why[i] = "no: no other rule matches, and unmatched requests are " + plan.lookup.ExemptBy(p.otherwiseExempt).Text(&p.identity)
			default:
				line, ok := plan.explain(rule, t.node.Now)
				why[i], matched = line, matched || (ok && !rest && !rule.shadow)
			}
		}
	}
	for i, rule := range p.rules {
		fmt.Fprintf(w, "%-*s  %s\n", wide, rule.name, why[i])
	}
	if planErr != nil {
		return planErr
	}
	fmt.Fprint(w, "\n", plan.checksText())
	for i := range plan.applied {
		if rule := plan.applied[i].rule; plan.applied[i].settling != nil {
			fmt.Fprintf(w, "rule %s at /v1/auth and /v1/check, which do not see the response: %s\n", rule.name, rule.withoutResponses())
		}
	}
	return t.explainResponse(r, w)
}

func (plan *Plan) checksText() string {
	if len(plan.Checks) == 0 {
		return "no rule counts this request: it is not limited\n"
	}
	var s strings.Builder
	for _, c := range plan.Checks {
		fmt.Fprintf(&s, "key %s", c.Key)
		if c.Tenant != nil {
			fmt.Fprintf(&s, ", as %s with weight %d", c.Tenant.Name, c.Tenant.Weight)
		}
		if c.Hits != 1 {
			fmt.Fprintf(&s, ", %d hits", c.Hits)
		}
		if c.Op == bucket.Reserve {
			s.WriteString(", reserved until the response arrives")
		}
		for _, l := range c.Limits {
			fmt.Fprintf(&s, "\n  %s  %s", l.Text, l.Rule)
			if l.Shadow {
				s.WriteString(", shadow mode: never denies")
			}
		}
		s.WriteByte('\n')
	}
	return s.String()
}

// explainResponse writes the response. It also shows how stint proxy counts the request, if that
// differs because the peer is not a trusted proxy.
func (t *Trial) explainResponse(r *Request, w io.Writer) error {
	edge, atEdge := Plan{Job: t.Plan.Job}, *r
	atEdge.Edge = true
	differs := t.policy.Plan(&atEdge, t.node.Now, &edge) == nil && edge.checksText() != t.Plan.checksText()
	_, err := fmt.Fprintf(w, "\nresponse to the first such request:\n%s", describe.Response(&t.Answer))
	if differs {
		fmt.Fprintf(w, "\nstint proxy lets headers raise limits only if a trusted proxy sends them, and %s is not one. "+
			"Add your gateway to client_ip.trusted_proxies. Otherwise stint proxy counts the request as follows:\n%s",
			r.Peer, edge.checksText())
	}
	return err
}

func (plan *Plan) explain(rule *rule, now bucket.Instant) (why string, matched bool) {
	l := &plan.lookup
	var m *pattern.Pattern
	if len(rule.descriptor) == 0 {
		m, _ = plan.matchesAny(rule)
	}
	if m == nil { // retry without conditions, to report the one that is false
		m, _ = l.Applies(rule.patterns, nil, callers.Possibly)
	}
	switch {
	case len(rule.patterns) > 0 && m == nil:
		return "no: " + pattern.Texts(rule.patterns) + " does not match", false
	case m != nil:
		why = m.Text
	case len(rule.descriptor) > 0:
		why = yamlfile.Printable(rule.descriptorText())
	case rule.otherwise:
		why = "no other rule matches"
	default:
		why = "every request"
	}
	for i := range rule.when {
		is := l.Describe(rule.when[i].Attribute, m)
		if !l.Holds(&rule.when[i], m, callers.Possibly) {
			return "no: its when condition is false: " + is, false
		}
		why += ", " + is
	}
	if rule.unlimited { // ExemptBy has already declined to exempt the request
		return "no: " + why + " would be exempt, but the path or a value is ambiguous", false
	}
	if by := l.ExemptBy(rule.exempt); by != nil {
		return "yes: " + why + "; but " + by.Text(l.Config), true
	}
	c, counted := plan.contribution(rule, m, now, true)
	var about []string
	for i := range rule.alternatives {
		a := &rule.alternatives[i]
		if counted && !c.unreadable && a == c.by {
			break
		}
		absent := slices.IndexFunc(a.Parts, func(a int) bool { _, _, ok := l.Value(a, m); return !ok })
		about = append(about, l.Describe(a.Parts[absent], m))
	}
	if !counted {
		return "yes: " + why + "; but not counted (" + strings.Join(about, ", ") + ")", true
	}
	limits := "limits " + limitTexts(rule.limits)
	if rule.quota != nil {
		limits = "limits " + limitTexts(c.limits) + ", because " + l.Describe(rule.quota.from, m)
	}
	if c.override >= 0 {
		by := rule.sortedOverrides[c.override]
		limits = "override " + by.words() + ", because " + l.ConditionsText(by.match)
	}
	if rule.renewal != nil && len(c.limits) > 0 {
		limits += "; " + plan.explainRenewal(rule, m)
	}
	for _, attribute := range c.by.Parts {
		if from := l.Origin(attribute); from != "" {
			about = append(about, l.Attributes[attribute].Name+" from "+from)
		}
	}
	why += "; counted by " + string(plan.keys[c.key].text)
	if len(about) > 0 {
		why += " (" + strings.Join(about, ", ") + ")"
	}
	if rule.fair != nil && len(c.limits) > 0 {
		limits += "; " + plan.explainTenant(rule.fair, m)
	}
	if rule.delay > 0 {
		limits += "; queues for up to " + rule.delay.String()
	}
	why += "; " + limits
	if !rule.blocked {
		why += rule.cost.Explained(l, rule.limits, m)
	}
	return "yes: " + why + rule.outcomes.Explained(), true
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

// Keys writes the keys under which the sample request is counted, followed by each attribute in the
// syntax of an override. Secrets are shown as hashes.
func Keys(p *Policy, o TryOptions, w io.Writer) error {
	t, r, err := o.trial(p)
	if err != nil {
		return err
	}
	if err := t.evaluate(r, true); err != nil {
		return err
	}
	t.explainToken(r, "# ", w)
	plan := &t.Plan
	for _, c := range plan.Checks {
		fmt.Fprintf(w, "%s\n", c.Key)
	}
	if len(plan.Checks) == 0 {
		fmt.Fprintln(w, "# no rule counts this request")
	}
	plan.lookup.Begin(&p.identity, r)
	for i, a := range p.identity.Attributes {
		if text, _, ok := plan.lookup.Value(i, nil); ok && !a.DependsOnPath && !a.Computed {
			fmt.Fprintf(w, "# - key: { %s: %q }\n", a.Name, text)
		}
	}
	return nil
}
