package policy

import (
	"slices"
	"strconv"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/callers"
	"github.com/stint-limiter/stint/transport/internal/engine/pattern"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
	"go.yaml.in/yaml/v4"
)

// A renewal makes the monthly limits of a rule start on each caller's billing day:
//
//	renews_on: billing_day
//
// The day is not part of a counter's identity, and a counter stores when its window ends. So a
// change of the day neither loses the count nor moves the end of the current window.
type renewal struct {
	from int // the attribute that has the day
}

func readRenewsOn(d *parser, r *rule, _, val *yaml.Node) {
	name, ok := d.Text(val, "renews_on")
	if !ok {
		return
	}
	if day := callers.BillingDay([]byte(name)); day != 0 {
		hint := "for one day for all callers, write limits: 1000/month fixed_window renews_on=" + strconv.Itoa(int(day))
		d.Errorf(val, hint, "renews_on must name the attribute that has the caller's billing day")
		return
	}
	attribute, found := d.Attribute(val, "renews_on")
	if !found {
		return
	}
	if d.p.identity.Attributes[attribute].Secret {
		d.Errorf(val, "", "renews_on: %s is secret, so its value cannot be read as a day", name)
	}
	d.p.identity.Attributes[attribute].Compared = true
	r.renewal = &renewal{from: attribute}
}

// checkRenewal checks renews_on against the rule's limits and keys.
func (d *parser) checkRenewal(r *rule, at *yaml.Node) {
	if r.renewal == nil || r.unlimited || d.Problems.Err() {
		return
	}
	if !slices.ContainsFunc(r.allLimits(), followsBillingDay) {
		d.Errorf(at, "limits: 10000/month fixed_window",
			"renews_on has no effect: it applies to fixed_window limits of a month that have no renews_on= of their own")
		return
	}
	attribute := &d.p.identity.Attributes[r.renewal.from]
	// A caller that selects another row by its key also selects another counter.
	followsKey := yamlfile.Every(attribute.Sources, func(s *request.Source) bool {
		return s.Kind == request.FromTable && len(r.keys) > 0 && slices.Contains(r.keys[0], s.Attribute)
	})
	if attribute.Spoofable && !followsKey {
		d.At(Warning, at, "take it from a table, or from a header that your gateway sets",
			"any caller can spoof %s and choose when its next window ends", attribute.Name)
	}
}

func followsBillingDay(l transport.Limit) bool { return l.IsMonthly() && l.RenewsOn == 0 }

// billingDay returns the caller's billing day under a rule with renews_on. It is 0 if the attribute
// is absent or invalid, or comes from a header that no trusted gateway has sent.
func (plan *Plan) billingDay(r *rule, m *pattern.Pattern) uint8 {
	l := &plan.lookup
	text, _, ok := l.Value(r.renewal.from, m)
	if !ok || l.IsUntrusted(&l.Attributes[r.renewal.from]) {
		return 0
	}
	return l.BillingDayOf(r.renewal.from, text)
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
		if day != 0 && followsBillingDay(*l) && l.Text != Blocked {
			l.Limit = l.Renewing(day)
			l.Text = l.Limit.String()
		}
	}
	return &renewed
}

// explainRenewal says on which day the months of a rule with renews_on start, and why.
func (plan *Plan) explainRenewal(r *rule, m *pattern.Pattern) string {
	l := &plan.lookup
	shown := l.Describe(r.renewal.from, m)
	if day := plan.billingDay(r, m); day != 0 {
		return "renews on day " + strconv.Itoa(int(day)) + ", because " + shown
	}
	if text, _, ok := l.Value(r.renewal.from, m); ok && l.BillingDayOf(r.renewal.from, text) == 0 {
		shown += " is not a day or a date"
	} else if ok {
		shown += " is not from a trusted proxy"
	}
	return "renews on day 1, because " + shown
}
