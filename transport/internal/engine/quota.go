package engine

import (
	"cmp"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/cost"
	"github.com/stint-limiter/stint/transport/internal/engine/pattern"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// A Quota is a limit whose COUNT comes with the request, because the gateway knows it:
//
//	limits: { from: quota, at_most: 10000/1m, else: 100/1m }
//
// `else` is the rule's own limit. It has the same window and algorithm, so the counter carries over
// when a caller's COUNT changes.
type Quota struct {
	From   int             // the attribute with the COUNT
	AtMost transport.Limit // `at_most`
}

var quotaFields = []yamlfile.Field[*parser, *Rule]{
	yamlfile.MapKey("at_most", func(d *parser, r *Rule, key, val *yaml.Node) { r.Quota.AtMost = d.readOneLimit(r, val) }),
	yamlfile.MapKey("else", func(d *parser, r *Rule, key, val *yaml.Node) {
		other, atMost := d.readOneLimit(r, val), r.Quota.AtMost
		r.Limits = []transport.Limit{other}
		if atMost.Count > 0 && (other.Window != atMost.Window || other.Scope != atMost.Scope) {
			d.Errorf(val, "", "else: %s must have the same window and algorithm as at_most: %s", other.Text, atMost.Text)
		}
	}),
	yamlfile.MapKey("from", func(d *parser, r *Rule, key, val *yaml.Node) {
		a, found := d.Attribute(val, "limits")
		d.p.identity.Attributes[a].Compared = true
		r.Quota.From = a
		if found && d.p.spoofable(a) {
			d.At(yamlfile.Warning, val, "take it from a header that your gateway sets",
				"any caller can spoof %s and get up to %s", val.Value, r.Quota.AtMost.Text)
		}
	}),
}

func (d *parser) readOneLimit(r *Rule, n *yaml.Node) transport.Limit {
	limits, at := d.readLimits(n)
	r.at.limits = at
	if len(limits) == 0 {
		return transport.Limit{}
	} else if len(limits) > 1 {
		d.Errorf(n, "", "a limit taken from the request must be the rule's only limit: move the others to a separate rule")
	}
	return limits[0]
}

func readQuota(d *parser, r *Rule, val *yaml.Node) {
	r.Quota, r.at.limits = new(Quota), []*yaml.Node{}
	if seen := yamlfile.Fields(d, val, "limits", quotaFields, r); len(seen) < len(quotaFields) {
		d.Errorf(val, "limits: { from: quota, at_most: 10000/1m, else: 100/1m }", "a limit taken from the request requires from, at_most and else")
	} else if len(r.Limits) == 1 && r.Quota.AtMost.Count > 0 {
		d.inheritOptions(&r.Limits[0], &r.Quota.AtMost)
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

// applyQuota gives a contribution the limit that comes with the request. An untrusted header can
// only lower it.
func (plan *Plan) applyQuota(c *contribution, m *pattern.Pattern) {
	l, q := &plan.lookup, c.rule.Quota
	text, _, _ := l.Value(q.From, m)
	if len(text) == 0 { // a failure to parse would allocate
		return
	}
	count, ok := cost.ParseHits(text)
	// An integration that cannot limit concurrency can still enforce a quota of 0.
	if !ok || (len(c.limits) == 0 && count > 0) {
		return
	}
	count = min(count, q.AtMost.Count)
	if l.IsUntrusted(&l.Attributes[q.From]) {
		count = min(count, c.rule.Limits[0].Count)
	}
	if count == 0 && plan.overridesZeroQuota(c) {
		return // the override replaces `else`, so the request keeps its cost and its unit
	}
	c.override = -2 - int(count)
	plan.scratch = c.appendCacheKey(append(plan.scratch[:0], byte(plan.seesResponse)))
	c.combination = plan.policy.combinations.get(plan.scratch, func() *combination { return c.rule.newCombination(c.rule.quotaLimits(count)) })
}

// overridesZeroQuota reports whether an operator's override replaces the rate limit of a caller
// whose quota is 0.
func (plan *Plan) overridesZeroQuota(c *contribution) bool {
	if plan.policy.applyOverrides == nil || cost.IsConcurrencyLimit(c.rule.Limits[0]) {
		return false
	}
	probe := transport.Check{Key: plan.keys[c.key].text, Limits: c.rule.quotaLimits(0)}
	plan.policy.applyOverrides(&probe)
	return !hasBlocked(probe.Limits)
}

// quotaLimits returns the rule's limit with a COUNT from a request. A COUNT of 0 denies everything.
func (r *Rule) quotaLimits(count uint32) []transport.Limit {
	l, atMost := r.Limits[0], r.Quota.AtMost.Limit
	l.Limit.Count = max(count, 1)
	l.Lockout, l.TimeZone = cmp.Or(atMost.Lockout, l.Lockout), atMost.TimeZone
	l.RenewsOn = atMost.RenewsOn
	if l.Algorithm == bucket.TokenBucket {
		l.Burst = uint32(max(uint64(atMost.Burst)*uint64(count)/uint64(atMost.Count), 1))
	}
	l.Text = l.Limit.String()
	if count == 0 {
		l.Text, l.Unit = transport.Blocked, bucket.Hits // it denies because a request costs more hits than it allows
	}
	return []transport.Limit{l}
}
