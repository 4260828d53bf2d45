package policy

import (
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

var ruleFields = []yamlfile.Field[*parser, *Rule]{
	yamlfile.MapKey("match", readMatch).Takes(schema.OneOrMore(pattern.Schema, yamlfile.MaxItems)).
		Doc("A pattern or a list of patterns. `otherwise` matches the requests that no other rule selects by its `match`, " +
			"its `when` or its key. Default: every request."),
	yamlfile.WordKey[*parser]("per", func(r *Rule) *spec.Subject { return &r.Per }, spec.PerRequest, spec.PerMessage).
		Doc("What the rule counts: each `request`, or each `message` that a client sends through `stint proxy` on a WebSocket or a " +
			"gRPC stream. See docs/guides/messages.md. Default: request."),
	yamlfile.MapKey("descriptor", readDescriptor).Takes(callers.DescriptorSchema).
		Doc("The entries that a descriptor from Envoy's rate limit filter must have, in order. See docs/guides/envoy-ratelimit.md."),
	yamlfile.MapKey("replaces", readReplaces).Takes(schema.OneOrList(nameSchema, schema.Unbounded)).
		Doc("Other descriptor rules to skip in any request to which this rule applies."),
	yamlfile.MapKey("envoy_name", readEnvoyName).Takes(schema.TextOfLength(0, maxEnvoyName)).
		Doc("The name under which the limit of a descriptor rule is reported to Envoy."),
	yamlfile.MapKey("when", func(d *parser, r *Rule, key, val *yaml.Node) { r.When = d.When(val) }).
		Takes(schema.AnyOf(callers.ConditionsSchema, schema.Text)).
		Doc("Conditions on attributes, all of which must match, or a CEL expression."),
	yamlfile.MapKey("exempt", func(d *parser, r *Rule, key, val *yaml.Node) { r.Exempt = d.Exemptions(val) }).
		Takes(callers.ExemptSchema).
		Doc("Requests that bypass this rule."),
	yamlfile.MapKey("key", func(d *parser, r *Rule, key, val *yaml.Node) { r.Keys, r.At.Keys = d.Keys(val) }).
		Takes(callers.KeySchema),
	yamlfile.FlagKey[*parser]("shadow", func(r *Rule) *bool { return &r.Shadow }).Default(false).
		Doc("Dry run: the rule counts requests and reports what it would deny, but never denies."),
	yamlfile.FlagKey[*parser]("shared", func(r *Rule) *bool { return &r.Shared }).Default(false).
		Doc("Share counters with API clients that send the same key and limit directly."),
	yamlfile.WordKey[*parser]("regions", func(r *Rule) *spec.Reach { return &r.Regions }, spec.AllRegions, spec.LocalRegion).
		Default("all").
		Doc("Whether joined regions count the rule's rates and quotas together (`all`), or each by itself (`local`). See " +
			"docs/guides/regions.md."),
	yamlfile.WordKey[*parser]("failure_mode", func(r *Rule) *transport.Mode { return &r.Mode }, transport.Allow, transport.Deny).
		Doc("Overrides the policy's `failure_mode`."),
	yamlfile.WordKey[*parser]("on_split", func(r *Rule) *transport.OnSplit { return &r.OnSplit },
		transport.SplitFull, transport.SplitShare, transport.SplitDeny).
		Doc("Overrides the policy's `on_split`."),
	yamlfile.MapKey("limits", readRuleLimits).
		Takes(schema.AnyOf(unlimitedSchema, blockedSchema, limitsSchema, yamlfile.Object(quotaFields))).Required().
		Doc("A limit or a list of up to 16 limits. Also accepts `unlimited`, `blocked` (deny every request), or a limit whose COUNT " +
			"comes from an attribute: `{ from: ATTRIBUTE, at_most: 10000/1m, else: 100/1m }`. See docs/reference/limits.md."),
	yamlfile.MapKey("renews_on", readRenewsOn).Takes(schema.Text).
		Doc("The attribute with the caller's billing day, as a number from 1 to 31 or a date such as 2027-01-15. The rule's monthly " +
			"limits renew on that day. Default: the 1st. See docs/reference/limits.md#renews_on."),
	yamlfile.MapKey("lockout", readLockout).Takes(schema.AnyOf(lockoutsSchema, yamlfile.Object(lockoutFields))).
		Doc("How long to lock out a caller that exceeds one of the rule's limits: `1h`, or up to four increasing durations for " +
			"repeated violations, such as `[2m, 1h, 3d]`. With `{ for: 15m, reset: true }`, the exceeded limit starts at zero; the " +
			"others do not. See docs/reference/limits.md#lockout."),
	yamlfile.MapKey("cost", func(d *parser, r *Rule, key, val *yaml.Node) {
		r.Cost.Read(d.Reader, r.Per.CostKind(), r.Limits, key, val)
	}).Takes(cost.Schema).
		Doc("The number of hits that a request costs. Default: 1. See docs/reference/costs.md."),
	yamlfile.MapKey("outcomes", func(d *parser, r *Rule, key, val *yaml.Node) { r.Outcomes.Read(d.Reader, val) }).
		Takes(cost.OutcomesSchema).
		Doc("The response status codes that count against the limit: `[401, 403]`, `4xx` or `{ not: 5xx }`. Default: all. With " +
			"`{ count: 401, clear: 200 }`, a 200 clears the earlier 401s. See docs/reference/costs.md#costs-from-the-response."),
	yamlfile.MapKey("delay", readDelay).Takes(schema.Matching(`^([0-9.]+(ms|s))+$`)).
		Doc("How long a request over the limit may be queued, such as `2s`, up to 30s. `stint proxy`, Envoy's `ext_proc` and the " +
			"middleware queue requests in order of arrival, across all nodes. Other integrations deny them immediately. A rule " +
			"cannot have both `delay` and `lockout`. Default: 0."),
	yamlfile.WordKey[*parser]("on_disconnect", func(r *Rule) *spec.OnDisconnect { return &r.OnDisconnect },
		spec.CancelOnDisconnect, spec.WaitOnDisconnect).
		Doc("What `stint proxy` does if a client leaves before its response starts, in a rule with a concurrency limit: `cancel` the " +
			"request and free the slot, or `wait` for the backend's response and keep the slot until then. See " +
			"docs/guides/concurrency.md. Default: cancel."),
	yamlfile.MapKey("fair", readFair).Takes(yamlfile.Object(fairFields)).
		Doc("Shares the rule's limits fairly among the tenants of a key, so that a loud tenant cannot starve a quiet one: " +
			"`{ by: ATTRIBUTE, weight: ATTRIBUTE, headroom: 25% }`. See docs/guides/fair-share.md."),
	yamlfile.MapKey("overrides", readOverrides).Takes(schema.ListOf(yamlfile.Object(overrideFields), 0, schema.Unbounded)).
		Doc("Different limits for specific callers."),
	yamlfile.MapKey("denied", func(d *parser, r *Rule, key, val *yaml.Node) {
		own := d.p.denied // omitted fields are inherited from the policy
		d.responses.ReadDenied(&own, val)
		r.Denied = &own
	}).Takes(response.DeniedSchema).
		Doc("Overrides the policy's `denied`. Headers are merged by name."),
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

func readRuleLimits(d *parser, r *Rule, key, val *yaml.Node) {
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
			d.Errorf(seen[name], "", "%s has no effect: a rule with limits: unlimited counts nothing", name)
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
