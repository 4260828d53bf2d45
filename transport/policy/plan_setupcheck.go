package policy

import (
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// This file describes a request for package setupcheck.

// Describe returns what the policy makes of a request. checks are those that were made for it.
func (p *Policy) Describe(r *request.Request, checks []transport.Check, seesResponse bool, now bucket.Instant) setupcheck.View {
	plan := new(Plan) // the request's own has forgotten its attributes
	if seesResponse {
		plan.Job = 1
	}
	reasons := plan.RecordReasons(p)
	plan.Begin(p, r, int(plan.Job))
	l := &plan.lookup
	defer l.End()
	l.Now = now
	_ = plan.match(r, now) // the checks say what was applied
	found := plan.findingsOf()

	var keyParts []int
	for _, c := range plan.applied {
		keyParts = append(keyParts, c.by.Parts...)
	}
	v := setupcheck.View{
		Policy: p.Name, Exemption: reasons.Exemption, Counts: p.countsOf(checks), Headers: l.DescribeHeaders(keyParts), LacksSize: l.LackedSize,
		Findings: found,
	}
	v.Unsupplied, v.ExemptingHeaders = l.Unsupplied(), l.ExemptingHeaders(p.allExempt)
	isSupplied := func(attribute int) bool { return r.Attributes[l.Attributes[attribute].Name] != "" }
	for _, c := range plan.applied {
		v.SelectingHeaders = append(v.SelectingHeaders, l.SelectingHeaders(c.rule.When)...)
		if slices.ContainsFunc(c.by.Parts, isSupplied) {
			v.SuppliedKeys = append(v.SuppliedKeys, string(plan.keys[c.key].text))
		}
	}
	_, hasGivenAddress := r.Given("ip")
	usesAddress := l.HasReadAddress() || (len(r.Descriptor) > 0 && hasGivenAddress)
	for _, rule := range p.rules {
		if plan.isForURL(rule) {
			v.Rules = append(v.Rules, plan.describeRule(rule))
			v.ExemptingHeaders = append(v.ExemptingHeaders, l.ExemptingHeaders(rule.Exempt)...)
			usesAddress = usesAddress || slices.ContainsFunc(slices.Concat(rule.Keys...), p.identity.IsNetwork)
		}
	}
	if usesAddress {
		v.Address = p.identity.DescribeAddress(r)
	}
	return v
}

// isForURL reports whether a rule with limits matches the method, the host and the path, or the descriptor.
func (plan *Plan) isForURL(rule *Rule) bool {
	switch {
	case len(rule.Descriptor) > 0:
		return rule == plan.descriptorRule
	case !slices.Contains(plan.rules().enforced, rule) && !slices.Contains(plan.rules().shadow, rule):
		return false
	case rule.Otherwise:
		return plan.isLeftToOtherwise()
	}
	l := &plan.lookup
	for i := range l.Targets {
		l.Matched = &l.Targets[i]
		if _, ok := l.Applies(rule.Patterns, nil, callers.Possibly); ok {
			return true
		}
	}
	return false
}

func (plan *Plan) describeRule(rule *Rule) setupcheck.Rule {
	l := &plan.lookup
	described := setupcheck.Rule{Name: rule.Name, HasPattern: len(rule.Patterns) > 0}
	described.HasHost = slices.ContainsFunc(rule.Patterns, func(p pattern.Pattern) bool { return p.Host != "" })
	if plan.reasons.Exemption != "" {
		return described
	}
	described.ReadsBody = l.BodyDecides(rule.Patterns, rule.When)
	m, _, matches := plan.matchesAny(rule)
	if !matches || l.ExemptBy(rule.Exempt) != nil {
		return described
	}
	c, hasKey := plan.contribution(rule, m, l.Now)
	if !hasKey {
		c.rule = rule
		described.Lacks = strings.Join(describeSkippedKeys(l, rule, nil, m), ", ")
	}
	described.ReadsBody = plan.dependsOnBody(&c) || l.HasReadBodyField(rule.Cost.Value.Sources)
	described.NeedsResponse = rule.settingsForResponse()
	if !rule.Outcomes.Not {
		described.Outcomes = rule.Outcomes.Statuses
	}
	return described
}

// settingsForResponse names the settings of a rule that work only where an integration sees the response.
func (r *Rule) settingsForResponse() (settings []string) {
	if len(r.Outcomes.Statuses) > 0 {
		settings = append(settings, "outcomes")
	}
	if r.Cost.Response.Known() {
		settings = append(settings, "cost.answer")
	}
	if cost.HasConcurrencyLimit(r.AllLimits()) {
		settings = append(settings, "a concurrency limit")
	}
	if r.Delay > 0 {
		settings = append(settings, "delay")
	}
	return settings
}

func (p *Policy) countsOf(checks []transport.Check) (counts []setupcheck.Count) {
	for i := range checks {
		for _, l := range checks[i].Limits {
			rule := p.byName[l.Rule]
			c := setupcheck.Count{Rule: l.Rule, Key: string(checks[i].Key), IsShadow: l.Shadow, IsOtherwise: rule != nil && rule.Otherwise}
			if !slices.Contains(counts, c) {
				counts = append(counts, c)
			}
		}
	}
	return counts
}

var versionSeed = maphash.MakeSeed()

// Version tells this policy from one with another text, within this process.
func (p *Policy) Version() uint64 { return p.version }

// Outline tells this policy from another of the same name, across processes: it adds the names of the rules.
func (p *Policy) Outline() string {
	names := append(make([]string, 0, 1+len(p.rules)), p.Name)
	for _, rule := range p.rules {
		names = append(names, rule.Name)
	}
	slices.Sort(names[1:])
	return strings.Join(names, " ")
}

// Entrance returns what identifies the policy's requests at an integration.
func (p *Policy) Entrance(at setupcheck.Integration) setupcheck.Entrance {
	return setupcheck.Entrance{Integration: at, Policy: p.Name, Version: p.version}
}

// Sample adds the request of a finished plan to a sample of traffic.
func (plan *Plan) Sample(r *request.Request, at setupcheck.Integration, to *setupcheck.Traffic, now time.Time) {
	p := plan.policy
	if r.Header != nil && plan.countsByAddress() {
		to.NoteAddress(p.Entrance(at), p.identity.DescribeAddress(r), now)
	}
	for _, rule := range plan.needResponse {
		to.NoteNoResponse(p.Entrance(at), rule.Name, rule.settingsForResponse(), now)
	}
}
