package policy

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// matchDescriptor returns the rule that applies to the request's descriptor, or nil.
func (plan *Plan) matchDescriptor() *Rule {
	l := &plan.lookup
	i := l.ByDescriptor()
	if i == 0 {
		return nil
	}
	rule := plan.policy.rules[i-1]
	if !l.AllHold(rule.When, nil, callers.Possibly) {
		plan.reasons.unmatched(l, rule)
		return nil
	}
	l.Parts, plan.descriptorRule = rule.Descriptor, rule
	if plan.replaced {
		return nil
	}
	return rule
}

// planInlineLimit plans a descriptor that carries its own limit. The limit uses the key and the
// algorithm of the rule that it replaces. Without such a rule it is a fixed window over the whole
// descriptor, as in envoyproxy/ratelimit.
func (plan *Plan) planInlineLimit(r *request.Request, now bucket.Instant) error {
	l, own := &plan.lookup, r.Limit
	own.Algorithm = bucket.FixedWindow
	rule := plan.matchDescriptor()
	plan.descriptorRule = nil
	if rule == nil || rule.Shadow { // the limit is enforced, so a shadow rule must not shape it
		rule = plan.policy.byName[transport.Inline]
		l.Parts = nil
		l.Entries = l.Entries[:0]
		for i := range r.Descriptor {
			l.Entries = append(l.Entries, l.ReadEntry(r.Descriptor[i].Name, r.Descriptor[i].Value))
		}
	} else if len(rule.Limits) > 0 && rule.Limits[0].Algorithm == bucket.SlidingWindow && !rule.Blocked {
		own.Algorithm = bucket.SlidingWindow
	}
	c, ok := plan.contribution(rule, nil, now)
	if !ok {
		return nil
	}
	limit := transport.NewLimit(plan.policy.Name, rule.Name, own)
	limit.CountDenied = plan.policy.countDenied
	c.cost, c.settling = 1, nil
	if own.Count == 0 {
		limit.Count = 1
		MakeBlock(&limit)
		c.cost = blockedCost.Hits
	}
	plan.addCheck(&plan.keys[c.key], rule.newCombination([]transport.Limit{limit}), &c)
	plan.applyDirectShadow()
	return nil
}

// ParseDescriptor parses an Envoy descriptor in key syntax, such as
// `message_type=marketing,to_number=2061234567`.
func ParseDescriptor(text string) (entries []request.Entry, err error) {
	for rest, more := text, true; more; {
		name, value, ok := cutUnquoted(rest, '=')
		if !ok || name == "" {
			return nil, fmt.Errorf("descriptor %s: expected NAME=VALUE,NAME=VALUE; quote any value that contains a comma", yamlfile.Quote(text))
		}
		value, rest, more = cutUnquoted(value, ',')
		entries = append(entries, request.Entry{Name: name, Value: value})
	}
	return entries, nil
}

// cutUnquoted is like strings.Cut, but the text before the separator may be quoted as in a key.
func cutUnquoted(s string, separator byte) (text, rest string, found bool) {
	n := len(quoted.FindString(s))
	if text, _, ok := caller.Unquote(s[:n]); ok && (n == len(s) || s[n] == separator) {
		return text, s[min(n+1, len(s)):], n < len(s)
	}
	return strings.Cut(s, string(separator))
}

var quoted = regexp.MustCompile(`(?s)^"(?:[^"\\]|\\.)*"`)

// PlanAll calls [Policy.Plan] for each descriptor of one Envoy request, filling plans[i] from
// requests[i]. A rule that another matching rule replaces is left out of all plans. PlanAll returns
// the most severe error.
func (p *Policy) PlanAll(requests []request.Request, now bucket.Instant, plans []*Plan) error {
	var worst error
	var gone []string
	for i, plan := range plans {
		worst = moreSevere(worst, p.Plan(&requests[i], now, plan))
		if plan.descriptorRule != nil {
			gone = append(gone, plan.descriptorRule.Replaces...)
		}
	}
	for i, plan := range plans {
		if plan.descriptorRule != nil && slices.Contains(gone, plan.descriptorRule.Name) {
			plan.replaced = true
			worst = moreSevere(worst, p.Plan(&requests[i], now, plan))
			plan.replaced = false
		}
	}
	return worst
}

// The functions below parse the fields for Envoy: the policy's `domain`, and a rule's `descriptor`,
// `replaces` and `envoy_name`. A descriptor entry has one of these forms:
//
//	to_number                      any value; each value has its own counter
//	message_type=marketing         exactly this value
//	path=/api/*                    * matches any text
//	{ together: path=/api/* }      all matching values share one counter

func readDomain(d *parser, p *Policy, val *yaml.Node, domain string) {
	if domain == "" || len(domain) > callers.MaxDomain {
		d.Errorf(val, "omit domain to use the policy name", "domain is %d bytes long; it must be 1 to %d", len(domain), callers.MaxDomain)
	}
	p.domain, d.domainAt = domain, val
}

// Domain returns the Envoy rate limit domain of the policy. It defaults to the policy's name.
func (p *Policy) Domain() string { return cmp.Or(p.domain, p.Name) }

func readDescriptor(d *parser, r *Rule, key, val *yaml.Node) {
	list := d.Items(val, "descriptor")
	if len(list) == 0 || len(list) > callers.MaxDescriptor {
		d.Errorf(val, "descriptor: [remote_address]", "descriptor has %d entries; it must have 1 to %d", len(list), callers.MaxDescriptor)
		return
	}
	for _, n := range list {
		var p callers.DescriptorPart
		switch {
		case n.Kind != yaml.MappingNode:
			d.Entry(n, &p)
		case len(n.Content) == 2 && n.Content[0].Value != "together" && n.Content[1].Kind == yaml.ScalarNode:
			d.Errorf(n.Content[0], n.Content[0].Value+"="+n.Content[1].Value, "descriptor: an entry must be NAME or NAME=VALUE")
		default:
			yamlfile.Fields(d.Reader, n, "an entry", callers.TogetherFields, &p)
		}
		r.Descriptor = append(r.Descriptor, p)
	}
	r.At.Descriptor = val
	if len(r.At.Match) > 0 || r.Otherwise {
		d.Errorf(key, "move the descriptor to a separate rule", "match and descriptor are mutually exclusive")
	}
}

func readReplaces(d *parser, r *Rule, key, val *yaml.Node) {
	for n, s := range d.Texts(val, "replaces") {
		r.Replaces, r.At.Replaces = append(r.Replaces, s), append(r.At.Replaces, n)
	}
	if len(r.Descriptor) == 0 {
		d.Errorf(key, "", "replaces requires a rule with a descriptor")
	}
}

const maxEnvoyName = 256

func readEnvoyName(d *parser, r *Rule, key, val *yaml.Node) {
	name, ok := d.Text(val, "envoy_name")
	switch {
	case !ok:
	case name == "" || len(name) > maxEnvoyName || strings.ContainsFunc(name, func(c rune) bool { return c < ' ' || c == '"' || c == 0x7f }):
		d.Errorf(val, "",
			"envoy_name %s: must be 1 to %d bytes without double quotes or control characters, because Envoy sends it in headers",
			yamlfile.Quote(name), maxEnvoyName)
	case len(r.Descriptor) == 0:
		d.Errorf(key, "", "envoy_name requires a rule with a descriptor")
	}
	r.EnvoyName = name
}

// indexDescriptors indexes the rules by descriptor, and validates `replaces`.
func (d *parser) indexDescriptors() {
	named := map[string]*Rule{}
	for i, r := range d.p.rules {
		named[r.Name] = r
		if len(r.Descriptor) == 0 {
			continue
		}
		if at := d.p.identity.AddDescriptor(r.Descriptor, i); at > 0 {
			before := d.p.rules[at-1]
			d.Errorf(r.At.Descriptor, "", "rule %s has the same descriptor as rule %s on line %d",
				yamlfile.Quote(r.Name), yamlfile.Quote(before.Name), before.At.Name.Line)
		}
	}
	for _, r := range d.p.rules {
		for i, name := range r.Replaces {
			switch of := named[name]; {
			case of == nil:
				hint := yamlfile.DidYouMean(name, slices.Sorted(maps.Keys(named)))
				d.Errorf(r.At.Replaces[i], hint, "replaces: unknown rule %s", yamlfile.Quote(name))
			case of == r:
				d.Errorf(r.At.Replaces[i], "", "replaces: a rule cannot replace itself")
			case len(of.Descriptor) == 0:
				d.Errorf(r.At.Replaces[i], "", "replaces: rule %s has no descriptor", yamlfile.Quote(name))
			}
		}
	}
}

// Unlimited reports whether the plan's descriptor matches a rule with `limits: unlimited`.
func (plan *Plan) Unlimited() bool {
	return plan.descriptorRule != nil && plan.descriptorRule.Unlimited
}
