package policy

import (
	"slices"
	"strconv"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

func readRenewsOn(d *parser, r *Rule, _, val *yaml.Node) {
	name, ok := d.Text(val, "renews_on")
	if !ok {
		return
	}
	if day := table.BillingDay([]byte(name)); day != 0 {
		hint := "for one day for all callers, write limits: 1000/month fixed_window renews_on=" + strconv.Itoa(int(day))
		d.Errorf(val, hint, "renews_on must name the attribute that has the caller's billing day")
		return
	}
	attribute, found := d.Attribute(val, "renews_on")
	if !found {
		return
	}
	if d.p.identity.Attributes[attribute].IsMarkedSecret() {
		d.Errorf(val, "", "renews_on: %s is secret, so its value cannot be read as a day", name)
	}
	d.p.identity.Attributes[attribute].Compared = true
	r.Renewal = &spec.Renewal{From: attribute}
}

// checkRenewal checks renews_on against the rule's limits and keys.
func (d *parser) checkRenewal(r *Rule, at *yaml.Node) {
	if r.Renewal == nil || r.Unlimited || d.Problems.Err() {
		return
	}
	if !slices.ContainsFunc(r.AllLimits(), followsBillingDay) {
		d.Errorf(at, "limits: 10000/month fixed_window",
			"renews_on has no effect: it applies to fixed_window limits of a month that have no renews_on= of their own")
		return
	}
	attribute := &d.p.identity.Attributes[r.Renewal.From]
	// A caller that selects another row by its key also selects another counter.
	followsKey := yamlfile.Every(attribute.Sources, func(s *request.Source) bool {
		isInKey := func(part *request.Source) bool { return slices.Contains(r.Keys[0], part.Attribute) }
		return s.Kind == request.FromTable && len(r.Keys) > 0 && yamlfile.Every(s.Of, isInKey)
	})
	if attribute.Spoofable && !followsKey {
		d.At(yamlfile.Warning, at, "take it from a table, or from a header that your gateway sets",
			"any caller can spoof %s and choose when its next window ends", attribute.Name)
	}
}

func followsBillingDay(l transport.Limit) bool { return l.IsMonthly() && l.RenewsOn == 0 }

// billingDay returns the caller's billing day under a rule with renews_on. It is 0 if the attribute
// is absent or invalid, or comes from a header that no trusted gateway has sent.
func (plan *Plan) billingDay(r *Rule, m *pattern.Pattern) uint8 {
	l := &plan.lookup
	text, ok := l.PlainValue(r.Renewal.From, m)
	if !ok || l.IsUntrusted(&l.Attributes[r.Renewal.From]) {
		return 0
	}
	return l.BillingDayOf(r.Renewal.From, text)
}

// renew makes the monthly limits of a contribution start on a day. Day 0 leaves them as they are.
func (plan *Plan) renew(c *contribution, day uint8) {
	if day == 0 {
		return
	}
	c.billingDay = day
	plan.scratch = c.appendCacheKey(append(plan.scratch[:0], byte(plan.seesResponse)))
	c.combination = plan.policy.combinations.get(plan.scratch, func() *combination { return c.renewing(day) })
}

// renewing returns a copy of the combination whose monthly limits start on a day.
func (c *combination) renewing(day uint8) *combination {
	renewed := *c
	renewed.limits = slices.Clone(c.limits)
	for i := range renewed.limits {
		l := &renewed.limits[i]
		l.BillingDay = day
		if day != 0 && followsBillingDay(*l) && !l.IsBlock() {
			l.Limit = l.Renewing(day)
			l.Text = l.Limit.String()
		}
	}
	return &renewed
}

// explainRenewal says on which day the months of a rule with renews_on start, and why.
func (plan *Plan) explainRenewal(r *Rule, m *pattern.Pattern) string {
	l := &plan.lookup
	shown := l.Describe(r.Renewal.From, m)
	if day := plan.billingDay(r, m); day != 0 {
		return "renews on day " + strconv.Itoa(int(day)) + ", because " + shown
	}
	if text, ok := l.PlainValue(r.Renewal.From, m); ok && l.BillingDayOf(r.Renewal.From, text) == 0 {
		shown += " is not a day or a date"
	} else if ok {
		shown += " is not from a trusted proxy"
	}
	return "renews on day 1, because " + shown
}

// HasMonthlyLimits reports whether a rule for requests has a monthly quota.
func (p *Policy) HasMonthlyLimits() bool { return p.hasMonthlyLimits }

// compileBilling notes a request rule that can give the usage of other rules its billing periods. Any rule without
// patterns can, because an operator's override may give it a quota. The others are left out unless they have one: the
// search runs for each row of usage, and a policy may have a thousand routes.
func (p *Policy) compileBilling(r *Rule) {
	isMonthly := slices.ContainsFunc(r.AllLimits(), func(l transport.Limit) bool { return l.IsMonthly() })
	p.hasMonthlyLimits = p.hasMonthlyLimits || isMonthly
	if !r.Shadow && (isMonthly || len(r.Patterns) == 0) {
		p.billingRules = append(p.billingRules, r)
	}
}

// BillingMonth returns the caller's monthly quota under a rule, which may be nil, and the rule that
// has this quota, or nil.
func (plan *Plan) BillingMonth(own *Rule, now bucket.Instant) (month bucket.Limit, by *Rule) {
	if own != nil && own.Name != transport.Inline { // which reports blocks, and has no limits
		if month, ok := plan.monthOf(own, now); ok {
			return month, own
		}
	}
	// An unlimited customer has a billing day too, although the rule that reads it is for other plans.
	for _, mustApply := range []bool{true, false} {
		for _, r := range plan.policy.billingRules {
			if (mustApply && !plan.lookup.AllHold(r.When, nil, callers.Possibly)) || (!mustApply && r.Renewal == nil) {
				continue
			}
			if month, ok := plan.monthOf(r, now); ok {
				return month, r
			}
		}
	}
	return month, nil
}

// monthOf returns the monthly limit that a rule has for the caller, under an operator's override if there is one.
func (plan *Plan) monthOf(r *Rule, now bucket.Instant) (month bucket.Limit, ok bool) {
	c, ok := plan.contribution(r, nil, now)
	if !ok {
		return month, false
	}
	check := transport.Check{Key: plan.keys[c.key].text, Limits: c.limits}
	if applyOverrides := plan.policy.applyOverrides; applyOverrides != nil && len(c.limits) > 0 {
		applyOverrides(&check)
	}
	for _, limits := range [][]transport.Limit{check.Limits, c.limits, r.Limits} { // an override may have removed it
		if i := slices.IndexFunc(limits, func(l transport.Limit) bool { return l.IsMonthly() }); i >= 0 {
			return limits[i].Renewing(c.billingDay), true
		}
	}
	return month, false
}
