package policy

import (
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

var ruleFields = []yamlfile.Field[*parser, *Rule]{
	yamlfile.MapKey("match", readMatch),
	yamlfile.WordKey[*parser]("per", func(r *Rule) *spec.Subject { return &r.Per }, spec.PerRequest, spec.PerMessage),
	yamlfile.MapKey("descriptor", readDescriptor),
	yamlfile.MapKey("replaces", readReplaces),
	yamlfile.MapKey("envoy_name", readEnvoyName),
	yamlfile.MapKey("when", func(d *parser, r *Rule, key, val *yaml.Node) { r.When = d.When(val) }),
	yamlfile.MapKey("exempt", func(d *parser, r *Rule, key, val *yaml.Node) { r.Exempt = d.Exemptions(val) }),
	yamlfile.MapKey("key", func(d *parser, r *Rule, key, val *yaml.Node) { r.Keys, r.At.Keys = d.Keys(val) }),
	yamlfile.FlagKey[*parser]("shadow", func(r *Rule) *bool { return &r.Shadow }),
	yamlfile.FlagKey[*parser]("shared", func(r *Rule) *bool { return &r.Shared }),
	yamlfile.WordKey[*parser]("regions", func(r *Rule) *spec.Reach { return &r.Regions }, spec.AllRegions, spec.LocalRegion),
	yamlfile.WordKey[*parser]("failure_mode", func(r *Rule) *transport.Mode { return &r.Mode }, transport.Allow, transport.Deny),
	yamlfile.WordKey[*parser]("on_split", func(r *Rule) *transport.OnSplit { return &r.OnSplit },
		transport.SplitFull, transport.SplitShare, transport.SplitDeny),
	yamlfile.MapKey("limits", func(d *parser, r *Rule, key, val *yaml.Node) {
		if list := d.Items(val, "limits"); len(list) == 1 && list[0].Value == transport.Blocked {
			limit := transport.NewLimit(d.p.Name, r.Name, blockedLimit)
			MakeBlock(&limit)
			limit.PolicyZone = d.p.timeZone // an override inherits the zone
			r.Limits = []transport.Limit{limit}
			r.At.Limits = list
			r.Blocked = true
			r.Cost = blockedCost
			return
		} else if yamlfile.ValueOf(val, "from") != nil {
			readQuota(d, r, val)
			return
		}
		r.Limits, r.At.Limits, r.Unlimited = d.readLimitsOrUnlimited(val)
	}),
	yamlfile.MapKey("renews_on", readRenewsOn),
	yamlfile.MapKey("lockout", readLockout),
	yamlfile.MapKey("cost", func(d *parser, r *Rule, key, val *yaml.Node) {
		r.Cost.Read(d.Reader, r.Per.CostKind(), r.Limits, key, val)
	}),
	yamlfile.MapKey("outcomes", func(d *parser, r *Rule, key, val *yaml.Node) { r.Outcomes.Read(d.Reader, val) }),
	yamlfile.MapKey("delay", readDelay),
	yamlfile.WordKey[*parser]("on_disconnect", func(r *Rule) *spec.OnDisconnect { return &r.OnDisconnect }, spec.CancelOnDisconnect, spec.WaitOnDisconnect),
	yamlfile.MapKey("fair", readFair),
	yamlfile.MapKey("overrides", readOverrides),
	yamlfile.MapKey("denied", func(d *parser, r *Rule, key, val *yaml.Node) {
		own := d.p.denied // omitted fields are inherited from the policy
		d.responses.ReadDenied(&own, val)
		r.Denied = &own
	}),
}

func readRules(d *parser, p *Policy, key, val *yaml.Node) {
	switch n := len(val.Content) / 2; {
	case val.Kind != yaml.MappingNode:
		d.Errorf(val, "rules: { NAME: { limits: 100/1m } }", "rules must be a map of rule names to rules")
		return
	case n == 0:
		d.Errorf(key, "", "the policy has no rules")
	case n > yamlfile.MaxRules:
		d.Errorf(key, "", "the policy has %d rules; the maximum is %d", n, yamlfile.MaxRules)
		return
	}
	d.rulesAt = key
	d.Entries(val, "rules", "rule ", func(name, val *yaml.Node) {
		d.checkName(name, "rule")
		r := &Rule{Name: name.Value, At: &spec.Positions{Name: name}, Mode: p.mode, OnSplit: p.onSplit}
		what := "rule " + yamlfile.Quote(name.Value)
		if yamlfile.IsNull(val) {
			val = &yaml.Node{Kind: yaml.MappingNode, Line: name.Line, Column: name.Column}
		}
		if limit, err := bucket.Parse(val.Value); val.Kind == yaml.ScalarNode && err == nil {
			d.Errorf(val, name.Value+": { limits: "+limit.String()+" }", "%s must be a map with a limits field", what)
			return
		}
		d.rule = r
		seen := yamlfile.Fields(d, val, what, ruleFields, r)
		switch {
		case val.Kind != yaml.MappingNode:
			return
		case r.Blocked && seen["cost"] != nil:
			d.Errorf(seen["cost"], "", "cost has no effect: a rule with limits: blocked denies every request")
		case r.Unlimited:
			d.checkUnlimited(r, seen)
			p.defaultKey = d.defaultKey
		case r.At.Keys != nil:
		case seen["descriptor"] != nil: // it counts by the whole descriptor
		case d.defaultKeyAt != nil:
			r.Keys = d.defaultKey
		default:
			d.Errorf(name, "key: [ip]", "%s has no key, and the policy has no default key", what)
		}
		if r.At.Limits == nil {
			d.Errorf(name, "", "%s has no limits", what)
		}
		d.checkWildcards(r)
		d.checkRenewal(r, seen["renews_on"])
		r.applyOptions(r.Limits, p.countDenied)
		d.checkFair(r, seen["fair"])
		d.checkPer(r, seen)
		d.checkOnDisconnect(r, seen["on_disconnect"])
		p.rules = append(p.rules, r)
	})
	d.indexDescriptors()
	d.checkTotals(key)
}

func readMatch(d *parser, r *Rule, key, val *yaml.Node) {
	for n, s := range d.Texts(val, "match", "omit match to apply the rule to every request") {
		if s == "otherwise" {
			if len(val.Content) > 1 {
				d.Errorf(n, "move it to a separate rule",
					"otherwise cannot be combined with patterns: it matches the requests that no other rule matches")
			}
			r.Otherwise = true
			continue
		}
		if p, ok := pattern.Read(d.Decoder, n, "match"); ok {
			if _, err := netip.ParsePrefix(s); err == nil {
				d.At(yamlfile.Warning, n, "when: { ip: "+yamlfile.PlainOrQuoted(s)+" }",
					"match: %s is parsed as a path; write an address as a condition", yamlfile.Quote(s))
			}
			r.Patterns, r.At.Match = append(r.Patterns, p), append(r.At.Match, n)
		}
	}
}

// checkWildcards checks that a rule's patterns define the path wildcards that it uses. A wildcard
// in the policy's default key may be missing if another key follows. One in the rule's own key is
// required.
func (d *parser) checkWildcards(r *Rule) {
	check := func(what string, a int, at *yaml.Node) {
		sources := d.p.identity.Attributes[a].Sources
		if len(sources) == 0 || !yamlfile.Every(sources, func(s *request.Source) bool { return s.Kind == request.FromPath }) {
			return // another source may have the value
		}
		names := yamlfile.TextsOf(sources, func(s *request.Source) string { return s.Name })
		if len(r.Patterns) == 0 {
			d.Errorf(at, "", "rule %s: %s uses {%s}, but the rule has no pattern with {%s}", yamlfile.Quote(r.Name), what, names[0], names[0])
		}
		for i := range r.Patterns {
			p := &r.Patterns[i]
			if !slices.ContainsFunc(names, p.HasWildcard) {
				d.Errorf(r.At.Match[i], "", "rule %s: %s uses {%s}, but match %s has no {%s}",
					yamlfile.Quote(r.Name), what, names[0], yamlfile.Quote(p.Text), names[0])
			}
		}
	}
	for i, k := range r.Keys {
		if r.At.Keys == nil && i+1 < len(r.Keys) {
			continue
		}
		for _, a := range k {
			check("key", a, r.KeyAt(i))
		}
	}
	for _, a := range r.Fair.Attributes() {
		check("fair", a, r.At.Name)
	}
	for _, c := range r.When {
		check("when", c.Attribute, r.At.Name)
	}
}

// checkTotals checks the maximums across rules: patterns in the policy, and the limits and keys of
// the rules that match every request.
func (d *parser) checkTotals(key *yaml.Node) {
	d.checkSharedRules()
	patterns, limits := len(d.p.exempt), 0
	var lists []string
	for _, r := range d.p.rules {
		patterns += len(r.Patterns) + len(r.Exempt) + len(r.Cost.ByPattern)
		if len(r.Patterns) > 0 || r.Otherwise || r.Unlimited || len(r.When) > 0 || len(r.Descriptor) > 0 {
			continue
		}
		limits += len(r.Limits)
		if len(r.Keys) == 1 {
			lists = yamlfile.AppendUnique(lists, d.Callers.KeyText(r.Keys[0]))
		}
	}
	if patterns > yamlfile.MaxPatterns {
		d.Errorf(key, "", "the rules have %d patterns in total; the maximum is %d", patterns, yamlfile.MaxPatterns)
	}
	if limits > bucket.MaxCheckLimits {
		d.Errorf(key, "", "the rules that match every request have %d limits in total; the maximum is %d", limits, bucket.MaxCheckLimits)
	}
	if len(lists) > MaxKeys {
		d.Errorf(key, "", "the rules that match every request count by %d keys: %s; the maximum is %d",
			len(lists), strings.Join(lists, ", "), MaxKeys)
	}
}

// unlimitedFields are the fields that have an effect in a rule with `limits: unlimited`.
var unlimitedFields = []string{"match", "descriptor", "replaces", "when", "limits"}

func (d *parser) checkUnlimited(r *Rule, seen map[string]*yaml.Node) {
	for i := range ruleFields {
		if name := ruleFields[i].Name; seen[name] != nil && !slices.Contains(unlimitedFields, name) {
			d.Errorf(seen[name], "", "%s has no effect: a request that matches a rule with limits: unlimited is exempt from all limits", name)
		}
	}
	if len(r.When) > 0 && len(r.Descriptor) == 0 {
		d.Exempt[r.At.Name] = r.When
	}
}

// checkOnDisconnect rejects `on_disconnect: wait` in a rule without slots. at is its key.
func (d *parser) checkOnDisconnect(r *Rule, at *yaml.Node) {
	if r.OnDisconnect == spec.WaitOnDisconnect && !r.Unlimited && r.At.Limits != nil && !cost.HasConcurrencyLimit(r.AllLimits()) {
		d.Errorf(at, "limits: 2 concurrent max=5m", "on_disconnect: wait keeps a concurrency slot, and rule %s has no concurrency limit", yamlfile.Quote(r.Name))
	}
}
