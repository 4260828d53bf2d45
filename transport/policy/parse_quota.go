package policy

import (
	"cmp"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file reads a [spec.Quota] from a policy file.

// quotaFields are read in this order, so `else` and `from` can refer to `at_most`.
var quotaFields = []yamlfile.Field[*parser, *Rule]{
	yamlfile.MapKey("at_most", readQuotaMax).Takes(limitSchema).Required().
		Doc("The highest limit that the attribute can set. It also supplies the window and the algorithm."),
	yamlfile.MapKey("else", readQuotaElse).Takes(limitSchema).Required().
		Doc("The limit for requests that do not supply a COUNT."),
	yamlfile.MapKey("from", readQuotaAttribute).Takes(schema.Text).Required().
		Doc("The attribute that supplies COUNT. A value of 0 denies every request."),
}

func readQuota(d *parser, r *Rule, val *yaml.Node) {
	r.Quota = new(spec.Quota)
	r.At.Limits = []*yaml.Node{}
	if seen := yamlfile.Fields(d, val, "limits", quotaFields, r); len(seen) < len(quotaFields) {
		d.Errorf(val, "limits: { from: quota, at_most: 10000/1m, else: 100/1m }", "a limit taken from the request requires from, at_most and else")
		return
	}
	if len(r.Limits) == 1 && hasValidMax(r.Quota) {
		d.inheritOptions(&r.Limits[0], &r.Quota.AtMost)
	}
}

// hasValidMax is false if `at_most` is missing or has an error, which is reported already.
func hasValidMax(q *spec.Quota) bool { return q.AtMost.Count > 0 }

func readQuotaMax(d *parser, r *Rule, _, val *yaml.Node) {
	r.Quota.AtMost = d.readOneLimit(r, val)
}

func readQuotaElse(d *parser, r *Rule, _, val *yaml.Node) {
	fallback, atMost := d.readOneLimit(r, val), r.Quota.AtMost
	r.Limits = []transport.Limit{fallback}
	isSameCounter := fallback.Window == atMost.Window && fallback.Scope == atMost.Scope
	if hasValidMax(r.Quota) && !isSameCounter {
		d.Errorf(val, "", "else: %s must have the same window and algorithm as at_most: %s", fallback.Text, atMost.Text)
	}
}

func readQuotaAttribute(d *parser, r *Rule, _, val *yaml.Node) {
	a, found := d.Attribute(val, "limits")
	d.p.identity.Attributes[a].Compared = true
	r.Quota.From = a
	if found && d.p.identity.IsSpoofable(a) {
		d.At(yamlfile.Warning, val, "take it from a header that your gateway sets",
			"any caller can spoof %s and get up to %s", val.Value, r.Quota.AtMost.Text)
	}
}

func (d *parser) readOneLimit(r *Rule, n *yaml.Node) transport.Limit {
	limits, at := d.readLimits(n)
	r.At.Limits = at
	if len(limits) == 0 {
		return transport.Limit{}
	} else if len(limits) > 1 {
		d.Errorf(n, "", "a limit taken from the request must be the rule's only limit: move the others to a separate rule")
	}
	return limits[0]
}

// inheritOptions gives `else` the lockout, time zone and renewal day of `at_most`, unless it has its
// own. Both use one counter, so `at_most` also follows a time zone or a day that only `else` names.
//
// For example, if `at_most` has a lockout and `else` renews on the 15th, both get both. If only `else`
// has a lockout, `at_most` gets none here; see quotaLimits.
func (d *parser) inheritOptions(fallback, atMost *transport.Limit) {
	fallback.Lockout = cmp.Or(fallback.Lockout, atMost.Lockout)
	fallback.RenewsOn = cmp.Or(fallback.RenewsOn, atMost.RenewsOn)
	atMost.RenewsOn = cmp.Or(atMost.RenewsOn, fallback.RenewsOn)
	namesZone := func(l *transport.Limit) bool { return l.TimeZone != 0 && l.TimeZone != d.p.timeZone }
	if !namesZone(fallback) {
		fallback.TimeZone = atMost.TimeZone
	} else if !namesZone(atMost) {
		atMost.TimeZone = fallback.TimeZone
	}
	fallback.Text = fallback.Limit.String()
}
