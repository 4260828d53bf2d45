package watch

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/diagnosis/findings"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file selects the parts of a policy that traffic can contradict, and describes them for package findings.

// New returns a watch that has counted nothing.
func New(p *spec.Policy, now time.Time) *Watch {
	w := &Watch{since: now, outline: findings.Outline{Name: p.Name}, rules: make([]watchedRule, len(p.Rules))}
	for i, rule := range p.Rules {
		w.rules[i].byKey = make([]atomic.Uint64, len(rule.Alternatives))
		w.outline.Rules = append(w.outline.Rules, outlineOf(p, rule))
	}
	for i := range p.Identity.Attributes {
		w.names = append(w.names, p.Identity.Attributes[i].Name)
	}
	for i := range p.Identity.Tables {
		w.names = append(w.names, p.Identity.Tables[i].Name)
	}
	w.publicWords, w.isWholePathSecret = publicWords(p), p.Identity.HasSecretOfWholePath()
	w.watchPatterns(p)
	w.watchAttributes(p)
	w.watchTables(p)
	w.watchExemptions(p)
	return w
}

// publicWords allows for a mistaken pattern that has missed a secret, as /share/{token} misses /s/abc. So with a secret in
// any path, every route shows only its first word, or none if a secret can stand there.
func publicWords(p *spec.Policy) pattern.Words {
	switch {
	case !p.Identity.HasPathSecrets():
		return pattern.AllWords
	case p.Identity.HasSecretOfWholePath():
		return pattern.NoWord
	}
	isSecret := func(wildcard string) bool { _, is := p.Identity.HashWildcard(wildcard, ""); return is }
	for _, rule := range p.Rules {
		if slices.ContainsFunc(rule.Patterns, func(one pattern.Pattern) bool { return isSecret(one.LeadingWildcard()) }) {
			return pattern.NoWord
		}
	}
	return pattern.FirstWord
}

func outlineOf(p *spec.Policy, r *spec.Rule) findings.RuleOutline {
	o := findings.RuleOutline{Name: r.Name, AppliesTo: appliesTo(p, r), Limits: []string{}, IsShadow: r.Shadow}
	for i := range r.Limits {
		o.Limits = append(o.Limits, r.Limits[i].Text)
	}
	switch {
	case r.Unlimited:
		o.Limits = []string{spec.Unlimited}
	case r.Quota != nil:
		o.Limits = []string{"from " + p.Identity.Attributes[r.Quota.From].Name + ", else " + spec.LimitTexts(r.Limits)}
	}
	for _, by := range r.Alternatives {
		o.Keys = append(o.Keys, p.Identity.KeyText(by.Parts))
	}
	if !r.Outcomes.Not {
		o.Outcomes = r.Outcomes.Statuses
	}
	o.IsForRoutes = len(r.Patterns) > 0 && yamlfile.Every(r.Patterns, (*pattern.Pattern).NamesRoute)
	o.IsForWholeAPI = len(r.Patterns) == 0 || slices.ContainsFunc(r.Patterns, func(one pattern.Pattern) bool { return one.CoversAPI() })
	return o
}

// appliesTo returns a text such as "GET /items when plan is pro".
func appliesTo(p *spec.Policy, r *spec.Rule) string {
	where := pattern.Texts(r.Patterns)
	switch {
	case len(r.Descriptor) > 0:
		where = r.DescriptorText()
	case r.Otherwise:
		where = "all other " + r.Per.String() + "s"
	case where == "" && (len(r.When) == 0 || r.Per != spec.PerRequest):
		where = "every " + r.Per.String()
	}
	when := yamlfile.Join(r.When, " and ", func(c *callers.Condition) string { return publicCondition(p, c) })
	if where == "" || when == "" {
		return where + when
	}
	return where + " when " + when
}

// publicCondition hides what a credential is compared with. An attribute that is marked as secret has only hashes there.
func publicCondition(p *spec.Policy, c *callers.Condition) string {
	switch a := &p.Identity.Attributes[c.Attribute]; {
	case a.IsMarkedSecret() || !p.Identity.RevealsSecret(c.Attribute):
		return p.Identity.ConditionText(c)
	case a.Computed:
		return "an expression on a credential holds"
	default:
		return "a condition on " + a.Name + " holds"
	}
}

func (w *Watch) watchPatterns(p *spec.Policy) {
	var distinct []*pattern.Pattern
	isKnown := map[string]bool{}
	add := func(patterns []pattern.Pattern, rule string) {
		for i := range patterns {
			if one := &patterns[i]; !isKnown[one.Text] {
				isKnown[one.Text] = true
				distinct = append(distinct, one)
				w.outline.Patterns = append(w.outline.Patterns, findings.Pattern{Text: one.Text, Root: one.Root(), Leaf: one.Leaf(), Rule: rule})
			}
		}
	}
	exempt := slices.Clone(p.Exempt)
	for _, rule := range p.Rules {
		add(rule.Patterns, rule.Name)
		exempt = append(exempt, rule.Exempt...)
	}
	for _, e := range exempt {
		add(e.Patterns, "")
	}
	w.patterns = make([]watchedPattern, len(distinct))
	for i, one := range distinct {
		w.patterns[i].hasMatched.IsOfRoute = true
		w.patterns[i].Neighborhood = one.Neighborhood(p.Identity.IgnoreCase)
		w.vocabulary.Add(one)
		w.byRoute.Add(i, *one)
		if one.Host != "" && !slices.ContainsFunc(w.withHost, func(known *pattern.Pattern) bool { return known.Host == one.Host }) {
			w.withHost = append(w.withHost, one)
		}
	}
}

func (w *Watch) watchAttributes(p *spec.Policy) {
	for i := range p.Identity.Attributes {
		a := &p.Identity.Attributes[i]
		identifies := p.CountsBy(i) || isKeyOfTable(p, i)
		if a.Computed || a.IsNetwork() || (!identifies && !a.Compared) {
			continue
		}
		o := findings.Attribute{Name: a.Name, Sources: a.SourcesText(), IsVerified: yamlfile.Every(a.Sources, isVerified)}
		if !p.Identity.RevealsSecret(i) {
			o.Conditions = conditionsOn(p, i)
		}
		w.outline.Attributes = append(w.outline.Attributes, o)
		var keyHeader string
		if identifies && a.SetByGateway && len(a.Sources) == 1 && a.Sources[0].Kind == request.FromHeader {
			keyHeader = a.Sources[0].Name
		}
		w.attributes = append(w.attributes, watchedAttribute{
			index: i, search: p.Identity.NewSearch(i, identifies), showsValues: len(o.Conditions) > 0, isVerified: o.IsVerified, keyHeader: keyHeader,
		})
	}
}

// isVerified reports whether the values of a source are out of a stranger's reach.
func isVerified(s *request.Source) bool {
	return s.Kind == request.FromClaim || s.Kind == request.FromCertificate || s.Kind == request.FromTable || s.Kind == request.FromApplication
}

func isKeyOfTable(p *spec.Policy, attribute int) bool {
	isPart := func(part request.Source) bool { return part.Attribute == attribute }
	return slices.ContainsFunc(p.Identity.Attributes, func(a callers.Attribute) bool {
		return slices.ContainsFunc(a.Sources, func(s request.Source) bool { return request.IsTable(s) && slices.ContainsFunc(s.Of, isPart) })
	})
}

func conditionsOn(p *spec.Policy, attribute int) (all []findings.Condition) {
	add := func(when []callers.Condition, rule string) {
		for _, c := range when {
			for i := 0; i < len(c.Values) && c.Attribute == attribute; i++ {
				all = append(all, findings.Condition{Value: c.Values[i], Rule: rule, IsNegated: c.Not})
			}
		}
	}
	exempt := slices.Clone(p.Exempt)
	for _, rule := range p.Rules {
		add(rule.When, rule.Name)
		exempt = append(exempt, rule.Exempt...)
	}
	for _, e := range exempt {
		add(e.When, "")
	}
	return all
}

// watchTables leaves out the tables that may list only exceptions: networks, prices, and callers that are blocked or exempt.
func (w *Watch) watchTables(p *spec.Policy) {
	for i := range p.Identity.Attributes {
		for _, s := range p.Identity.Attributes[i].Sources {
			if !request.IsTable(s) || !selectsLimitsBy(p, i) || slices.ContainsFunc(w.outline.Tables, func(t findings.Table) bool { return t.Name == s.Name }) {
				continue
			}
			var by callers.Key
			for _, part := range s.Of {
				by = append(by, part.Attribute)
			}
			if !slices.ContainsFunc(by, p.Identity.IsNetwork) {
				w.outline.Tables = append(w.outline.Tables, findings.Table{Name: s.Name, By: p.Identity.KeyText(by)})
				w.tables = append(w.tables, watchedTable{index: s.Table})
			}
		}
	}
}

// selectsLimitsBy reports whether a rule with limits counts by an attribute, or is for some of its values.
func selectsLimitsBy(p *spec.Policy, attribute int) bool {
	return slices.ContainsFunc(p.Rules, func(r *spec.Rule) bool {
		c := r.Condition(attribute)
		isForValues := c != nil && !c.Not && len(c.Values) > 0
		return !r.Blocked && !r.Unlimited && (isForValues || r.KeyWith(attribute) >= 0 || (r.Quota != nil && r.Quota.From == attribute))
	})
}

func (w *Watch) watchExemptions(p *spec.Policy) {
	w.exemptions = map[int]*findings.Exemption{}
	for i := range p.AllExempt {
		e := &p.AllExempt[i]
		var o findings.Exemption
		switch wide := slices.IndexFunc(e.Patterns, callers.IsWideExemption); {
		case wide >= 0 && len(e.When) == 0:
			o = findings.Exemption{Text: e.Patterns[wide].Text, Reach: findings.UsualPrefix}
			if len(e.Patterns[wide].Segments) == 0 {
				o.Reach = findings.AllPaths
			}
		case len(e.Patterns) == 0 && len(e.When) == 1 && p.Identity.IsNetwork(e.When[0].Attribute):
			o = findings.Exemption{Text: strings.Replace(p.Identity.ConditionText(&e.When[0]), " is ", ": ", 1), Reach: findings.Network}
		default:
			continue
		}
		w.exemptions[i] = &o
		w.outline.Exemptions = append(w.outline.Exemptions, o)
	}
}
