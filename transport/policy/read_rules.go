package policy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/internal/callers"
	"github.com/stint-limiter/stint/transport/policy/internal/cost"
	"github.com/stint-limiter/stint/transport/policy/internal/pattern"
	"github.com/stint-limiter/stint/transport/policy/internal/request"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
	"go.yaml.in/yaml/v4"
)

var ruleFields = []yamlfile.Field[*parser, *rule]{
	yamlfile.MapKey("match", readMatch),
	yamlfile.MapKey("descriptor", readDescriptor),
	yamlfile.MapKey("replaces", readReplaces),
	yamlfile.MapKey("envoy_name", readEnvoyName),
	yamlfile.MapKey("when", func(d *parser, r *rule, key, val *yaml.Node) { r.when = d.When(val) }),
	yamlfile.MapKey("exempt", func(d *parser, r *rule, key, val *yaml.Node) { r.exempt = d.Exemptions(val) }),
	yamlfile.MapKey("key", func(d *parser, r *rule, key, val *yaml.Node) { r.keys, r.at.keys = d.Keys(val) }),
	yamlfile.FlagKey[*parser]("shadow", func(r *rule) *bool { return &r.shadow }),
	yamlfile.FlagKey[*parser]("shared", func(r *rule) *bool { return &r.shared }),
	yamlfile.WordKey[*parser]("failure_mode", func(r *rule) *transport.Mode { return &r.mode }, transport.Allow, transport.Deny),
	yamlfile.WordKey[*parser]("on_split", func(r *rule) *transport.OnSplit { return &r.onSplit },
		transport.SplitFull, transport.SplitShare, transport.SplitDeny),
	yamlfile.MapKey("limits", func(d *parser, r *rule, key, val *yaml.Node) {
		if list := d.Items(val, "limits"); len(list) == 1 && list[0].Value == Blocked {
			limit := transport.NewLimit(d.p.Name, r.name, blockedLimit)
			limit.Text = Blocked
			r.limits = []transport.Limit{limit}
			r.at.limits = list
			r.blocked = true
			r.cost = blockedCost
			return
		} else if yamlfile.ValueOf(val, "from") != nil {
			readQuota(d, r, val)
			return
		}
		r.limits, r.at.limits, r.unlimited = d.readLimitsOrUnlimited(val)
	}),
	yamlfile.MapKey("renews_on", readRenewsOn),
	yamlfile.MapKey("lockout", readLockout),
	yamlfile.MapKey("cost", func(d *parser, r *rule, key, val *yaml.Node) { r.cost.Read(d.Reader, r.limits, key, val) }),
	yamlfile.MapKey("outcomes", func(d *parser, r *rule, key, val *yaml.Node) { r.outcomes.Read(d.Reader, val) }),
	yamlfile.MapKey("delay", readDelay),
	yamlfile.MapKey("overrides", readOverrides),
	yamlfile.MapKey("denied", func(d *parser, r *rule, key, val *yaml.Node) {
		own := d.p.denied // omitted fields are inherited from the policy
		d.responses.ReadDenied(&own, val)
		r.denied = &own
	}),
}

func readRules(d *parser, p *Policy, key, val *yaml.Node) {
	switch n := len(val.Content) / 2; {
	case val.Kind != yaml.MappingNode:
		d.Errorf(val, "rules: { NAME: { limits: 100/1m } }", "rules must be a map of rule names to rules")
		return
	case n == 0:
		d.Errorf(key, "", "the policy has no rules")
	case n > MaxRules:
		d.Errorf(key, "", "the policy has %d rules; the maximum is %d", n, MaxRules)
		return
	}
	d.rulesAt = key
	d.Entries(val, "rules", "rule ", func(name, val *yaml.Node) {
		d.checkName(name, "rule")
		r := &rule{name: name.Value, at: &rulePositions{name: name}, mode: p.mode, onSplit: p.onSplit}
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
		case r.blocked && seen["cost"] != nil:
			d.Errorf(seen["cost"], "", "cost has no effect: a rule with limits: blocked denies every request")
		case r.unlimited:
			d.checkUnlimited(r, seen)
		case r.at.keys != nil:
		case seen["descriptor"] != nil: // it counts by the whole descriptor
		case d.defaultKeyAt != nil:
			r.keys = d.defaultKey
		default:
			d.Errorf(name, "key: [ip]", "%s has no key, and the policy has no default key", what)
		}
		if r.at.limits == nil {
			d.Errorf(name, "", "%s has no limits", what)
		}
		d.checkWildcards(r)
		d.checkRenewal(r, seen["renews_on"])
		r.applyOptions(r.limits, p.countDenied)
		p.rules = append(p.rules, r)
	})
	d.indexDescriptors()
	d.checkTotals(key)
}

func readMatch(d *parser, r *rule, key, val *yaml.Node) {
	for n, s := range d.Texts(val, "match", "omit match to apply the rule to every request") {
		if s == "otherwise" {
			if len(val.Content) > 1 {
				d.Errorf(n, "move it to a separate rule",
					"otherwise cannot be combined with patterns: it matches the requests that no other rule matches")
			}
			r.otherwise = true
			continue
		}
		if p, ok := pattern.Read(d.Decoder, n, "match"); ok {
			r.patterns, r.at.match = append(r.patterns, p), append(r.at.match, n)
		}
	}
}

func (r *rule) keyAt(i int) *yaml.Node {
	if r.at.keys == nil {
		return r.at.name
	}
	return r.at.keys[i]
}

// checkWildcards checks that a rule's patterns define the path wildcards that it uses. A wildcard in the policy's default key may be missing if another key follows. One in the rule's own key is required.
func (d *parser) checkWildcards(r *rule) {
	check := func(what string, a int, at *yaml.Node) {
		sources := d.p.identity.Attributes[a].Sources
		if len(sources) == 0 || !yamlfile.Every(sources, func(s *request.Source) bool { return s.Kind == request.FromPath }) {
			return // another source may have the value
		}
		names := yamlfile.TextsOf(sources, func(s *request.Source) string { return s.Name })
		if len(r.patterns) == 0 {
			d.Errorf(at, "", "rule %s: %s uses {%s}, but the rule has no pattern with {%s}", yamlfile.Quote(r.name), what, names[0], names[0])
		}
		for i := range r.patterns {
			p := &r.patterns[i]
			if !slices.ContainsFunc(names, p.HasWildcard) {
				d.Errorf(r.at.match[i], "", "rule %s: %s uses {%s}, but match %s has no {%s}",
					yamlfile.Quote(r.name), what, names[0], yamlfile.Quote(p.Text), names[0])
			}
		}
	}
	for i, k := range r.keys {
		if r.at.keys == nil && i+1 < len(r.keys) {
			continue
		}
		for _, a := range k {
			check("key", a, r.keyAt(i))
		}
	}
	for _, c := range r.when {
		check("when", c.Attribute, r.at.name)
	}
}

// checkTotals checks the maximums across rules: patterns in the policy, and the limits and keys of the rules that match every request.
func (d *parser) checkTotals(key *yaml.Node) {
	d.checkSharedRules()
	patterns, limits := len(d.p.exempt), 0
	var lists []string
	for _, r := range d.p.rules {
		patterns += len(r.patterns) + len(r.exempt) + len(r.cost.ByPattern)
		if len(r.patterns) > 0 || r.otherwise || r.unlimited || len(r.when) > 0 || len(r.descriptor) > 0 {
			continue
		}
		limits += len(r.limits)
		if len(r.keys) == 1 {
			lists = yamlfile.AppendUnique(lists, d.Callers.KeyText(r.keys[0]))
		}
	}
	if patterns > MaxPatterns {
		d.Errorf(key, "", "the rules have %d patterns in total; the maximum is %d", patterns, MaxPatterns)
	}
	if limits > bucket.MaxWants {
		d.Errorf(key, "", "the rules that match every request have %d limits in total; the maximum is %d", limits, bucket.MaxWants)
	}
	if len(lists) > MaxKeys {
		d.Errorf(key, "", "the rules that match every request count by %d keys: %s; the maximum is %d",
			len(lists), strings.Join(lists, ", "), MaxKeys)
	}
}

// A quota is a limit whose COUNT comes with the request, because the gateway knows it:
//
//	limits: { from: quota, at_most: 10000/1m, else: 100/1m }
//
// `else` is the rule's own limit. It has the same window and algorithm, so the counter carries over when a caller's COUNT changes.
type quota struct {
	from   int             // the attribute with the COUNT
	atMost transport.Limit // `at_most`
}

var quotaFields = []yamlfile.Field[*parser, *rule]{
	yamlfile.MapKey("at_most", func(d *parser, r *rule, key, val *yaml.Node) { r.quota.atMost = d.readOneLimit(r, val) }),
	yamlfile.MapKey("else", func(d *parser, r *rule, key, val *yaml.Node) {
		other, atMost := d.readOneLimit(r, val), r.quota.atMost
		r.limits = []transport.Limit{other}
		if atMost.Count > 0 && (other.Window != atMost.Window || other.Scope != atMost.Scope) {
			d.Errorf(val, "", "else: %s must have the same window and algorithm as at_most: %s", other.Text, atMost.Text)
		}
	}),
	yamlfile.MapKey("from", func(d *parser, r *rule, key, val *yaml.Node) {
		a, found := d.Attribute(val, "limits")
		d.p.identity.Attributes[a].Compared = true
		r.quota.from = a
		if found && d.p.spoofable(a) {
			d.At(Warning, val, "take it from a header that your gateway sets",
				"any caller can spoof %s and get up to %s", val.Value, r.quota.atMost.Text)
		}
	}),
}

func (d *parser) readOneLimit(r *rule, n *yaml.Node) transport.Limit {
	limits, at := d.readLimits(n)
	r.at.limits = at
	if len(limits) == 0 {
		return transport.Limit{}
	} else if len(limits) > 1 {
		d.Errorf(n, "", "a limit taken from the request must be the rule's only limit: move the others to a separate rule")
	}
	return limits[0]
}

func readQuota(d *parser, r *rule, val *yaml.Node) {
	r.quota, r.at.limits = new(quota), []*yaml.Node{}
	if seen := yamlfile.Fields(d, val, "limits", quotaFields, r); len(seen) < len(quotaFields) {
		d.Errorf(val, "limits: { from: quota, at_most: 10000/1m, else: 100/1m }", "a limit taken from the request requires from, at_most and else")
	} else if len(r.limits) == 1 && r.quota.atMost.Count > 0 {
		d.inheritOptions(&r.limits[0], &r.quota.atMost)
	}
}

// inheritOptions gives `else` the lockout, time zone and renewal day of `at_most`, unless it has its
// own. Both use one counter, so `at_most` also follows a time zone or a day that only `else` names.
func (d *parser) inheritOptions(other, atMost *transport.Limit) {
	other.Lockout = cmp.Or(other.Lockout, atMost.Lockout)
	other.RenewsOn = cmp.Or(other.RenewsOn, atMost.RenewsOn)
	atMost.RenewsOn = cmp.Or(atMost.RenewsOn, other.RenewsOn)
	namesZone := func(l *transport.Limit) bool { return l.TimeZone != 0 && l.TimeZone != d.p.timeZone }
	if !namesZone(other) {
		other.TimeZone = atMost.TimeZone
	} else if !namesZone(atMost) {
		atMost.TimeZone = other.TimeZone
	}
	other.Text = other.Limit.String()
}

// applyQuota gives a contribution the limit that comes with the request. An untrusted header can only lower it.
func (plan *Plan) applyQuota(c *contribution, m *pattern.Pattern) {
	l, q := &plan.lookup, c.rule.quota
	text, _, _ := l.Value(q.from, m)
	if len(text) == 0 { // a failure to parse would allocate
		return
	}
	count, ok := cost.ParseHits(text)
	// An integration that cannot limit concurrency can still enforce a quota of 0.
	if !ok || (len(c.limits) == 0 && count > 0) {
		return
	}
	count = min(count, q.atMost.Count)
	if l.IsClaim(&l.Attributes[q.from]) {
		count = min(count, c.rule.limits[0].Count)
	}
	if count == 0 && plan.overridesZeroQuota(c) {
		return // the override replaces `else`, so the request keeps its cost and its unit
	}
	c.override = -2 - int(count)
	plan.scratch = c.appendCacheKey(append(plan.scratch[:0], byte(plan.seesResponse)))
	c.combination = plan.policy.combinations.get(plan.scratch, func() *combination { return c.rule.newCombination(c.rule.quotaLimits(count)) })
}

// overridesZeroQuota reports whether an operator's override replaces the rate limit of a caller whose quota is 0.
func (plan *Plan) overridesZeroQuota(c *contribution) bool {
	if plan.policy.applyOverrides == nil || cost.IsConcurrencyLimit(c.rule.limits[0]) {
		return false
	}
	probe := transport.Check{Key: plan.keys[c.key].text, Limits: c.rule.quotaLimits(0)}
	plan.policy.applyOverrides(&probe)
	return !hasBlocked(probe.Limits)
}

// quotaLimits returns the rule's limit with a COUNT from a request. A COUNT of 0 denies everything.
func (r *rule) quotaLimits(count uint32) []transport.Limit {
	l, atMost := r.limits[0], r.quota.atMost.Limit
	l.Limit.Count = max(count, 1)
	l.Lockout, l.TimeZone = cmp.Or(atMost.Lockout, l.Lockout), atMost.TimeZone
	l.RenewsOn = atMost.RenewsOn
	if l.Algorithm == bucket.TokenBucket {
		l.Burst = uint32(max(uint64(atMost.Burst)*uint64(count)/uint64(atMost.Count), 1))
	}
	l.Text = l.Limit.String()
	if count == 0 {
		l.Text, l.Unit = Blocked, bucket.Hits // it denies because a request costs more hits than it allows
	}
	return []transport.Limit{l}
}

// distinctWord precedes the attribute whose distinct values a limit counts.
const distinctWord = "distinct"

// cutDistinct removes the attribute from a limit such as `5/1h distinct email`. attribute is "" if there is none.
func cutDistinct(limit string) (rest, attribute string) {
	words := strings.Fields(limit)
	at := slices.Index(words, distinctWord) + 1
	if at == 0 || at == len(words) || strings.Contains(words[at], "=") {
		return limit, ""
	}
	return strings.Join(slices.Delete(slices.Clone(words), at, at+1), " "), words[at]
}

// readDistinct resolves the attribute whose distinct values a limit counts. A rule can have only one, because its limits are decided in one check.
func (d *parser) readDistinct(item *yaml.Node, name string) bool {
	if name == "" {
		return d.Errorf(item, "5/1h distinct email", "distinct requires the attribute whose distinct values are counted")
	}
	a, found := d.Attribute(&yaml.Node{Kind: yaml.ScalarNode, Value: name, Line: item.Line, Column: item.Column}, distinctWord)
	if before := d.rule.distinct.Parts; found && len(before) > 0 && before[0] != a {
		return d.Errorf(item, "move one of the limits to a separate rule", "a rule can count the distinct values of only one attribute")
	} else if found {
		d.rule.distinct.Parts = callers.Key{a}
	}
	return found
}

// distinctValue returns a hash of the value that a `distinct` limit counts. Requests without a value share one hash.
func (plan *Plan) distinctValue(r *rule, m *pattern.Pattern) bucket.JobID {
	if len(r.distinct.Parts) == 0 {
		return 0
	}
	plan.scratch, _ = plan.lookup.AppendKey(plan.scratch[:0], &r.distinct, m, true)
	return bucket.NewJobID(plan.scratch)
}
