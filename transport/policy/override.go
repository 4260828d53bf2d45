package policy

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file parses overrides, and applies them to a rule's limits, whether they come from the
// policy file or from an operator.

// Override returns the limit that applies when l overrides a rule's limits. The result inherits the
// lockout, the renewal day and the unit (`requests` or `distinct`) of the limit that it stands for,
// unless l has its own. That is the rule's limit with the same window, or else its first rate limit.
func Override(rule []transport.Limit, l bucket.Limit) bucket.Limit {
	rates, _ := cost.WithoutConcurrencyLimits(rule)
	if len(rates) == 0 || l.Unit == bucket.Slots {
		return l
	}
	of := counterpart(rates, l)
	l.Lockout = cmp.Or(l.Lockout, of.Lockout)
	l = l.Renewing(of.RenewsOn)
	if l.Unit != bucket.Hits {
		return l
	}
	inherited := l
	inherited.Unit = of.Unit
	if of.Unit == bucket.Values {
		inherited.Count = min(l.Count, bucket.MaxValues)
	}
	if !inherited.Valid() {
		return l
	}
	return inherited
}

// Continuing returns l with the algorithm and the time zone of the limit that it replaces, so that it keeps that
// limit's count. text is how l was written: what it names stays.
func Continuing(rule []transport.Limit, l bucket.Limit, text string) bucket.Limit {
	i := slices.IndexFunc(rule, func(old transport.Limit) bool { return Replaces(rule, l, &old) })
	if i < 0 || l.Unit == bucket.Slots {
		return l
	}
	old := rule[i].Limit
	if l.Algorithm == bucket.SlidingWindow && !strings.Contains(text, bucket.SlidingWindow.String()) {
		l.Algorithm, l.Burst = old.Algorithm, scaledBurst(old, l.Count)
	}
	if strings.Contains(text, "time_zone=") { // UTC is the zero value
		return l
	}
	return l.In(old.TimeZone)
}

// Replaces reports whether l, as an override of a rule, stands for one of its limits: it has the same window, and
// has or inherits the same unit. `limits: blocked` has no window.
func Replaces(rule []transport.Limit, l bucket.Limit, old *transport.Limit) bool {
	isBlocked := old.IsBlock() && old.Limit == blockedLimit
	return !isBlocked && l.Window == old.Window && Override(rule, l).Unit == old.Unit
}

// counterpart returns the limit that is most similar to l.
func counterpart(rates []transport.Limit, l bucket.Limit) transport.Limit {
	likeness := func(r transport.Limit) int {
		if r.Window != l.Window {
			return 0
		}
		n := 1
		if r.Unit == l.Unit {
			n += 2
		}
		if r.Algorithm == l.Algorithm {
			n++
		}
		return n
	}
	return slices.MaxFunc(rates, func(a, b transport.Limit) int { return cmp.Compare(likeness(a), likeness(b)) })
}

// Overridden returns the limits of one rule under an operator's override. Concurrency limits stay, with the override's
// number of slots if it has one. Rate limits with other windows stay only with keepOthers. Without any limit in the
// override, the result never denies. It does not modify its arguments.
func Overridden(rule []transport.Limit, override []bucket.Limit, keepOthers bool) []transport.Limit {
	if len(override) == 0 {
		return unlimitedInPlaceOf(rule)
	}
	var rates []bucket.Limit
	for _, l := range override {
		if l.Unit == bucket.Slots {
			rule = withSlots(rule, l.Count)
		} else {
			rates = append(rates, l)
		}
	}
	if len(rates) == 0 {
		return rule
	}
	return withRates(rule, rates, keepOthers)
}

// withSlots changes the number of slots of a rule's concurrency limits. Their max stays, because it
// is part of the counter's identity: running requests must still count, and find their slots.
func withSlots(rule []transport.Limit, slots uint32) []transport.Limit {
	limits := slices.Clone(rule)
	for i := range limits {
		if l := &limits[i]; cost.IsConcurrencyLimit(*l) {
			l.Count = slots
			l.Text = l.Limit.String()
			l.Role = transport.RoleOrdinary
		}
	}
	return limits
}

// unlimitedInPlaceOf returns limits that never deny and are in no header. The check remains, so
// that its usage has the rule's costs, a block applies, and running requests keep their slots.
func unlimitedInPlaceOf(rule []transport.Limit) []transport.Limit {
	rate := bucket.Limit{Count: bucket.MaxHits, Window: bucket.Window(time.Second / time.Millisecond)}
	if i := slices.IndexFunc(rule, func(l transport.Limit) bool { return l.IsMonthly() }); i >= 0 {
		rate = rule[i].Limit // usage takes the billing month from it
		rate.Count, rate.Unit, rate.Lockout = bucket.MaxHits, bucket.Hits, bucket.Lockout{}
	}
	var limits []transport.Limit
	if !yamlfile.Every(rule, func(l *transport.Limit) bool { return cost.IsConcurrencyLimit(*l) }) {
		like := &rule[0]
		// The rule's own counters must not be spent, so the scope is one that no rule can have.
		limits = append(limits, transport.Limit{Limit: rate, Policy: like.Policy, Rule: like.Rule, Scope: rate.Scope(like.Policy, like.Rule+" "+spec.Unlimited)})
	}
	for _, l := range rule {
		if cost.IsConcurrencyLimit(l) {
			l.Count = bucket.MaxSlots
			limits = append(limits, l)
		}
	}
	for i := range limits {
		limits[i].Text, limits[i].Shadow = spec.Unlimited, true
		limits[i].Role = transport.RoleUnlimited
		limits[i].Origin = rule[0].Origin
	}
	return limits
}

// withRates replaces the rate limits of a rule, if it has any.
func withRates(rule []transport.Limit, override []bucket.Limit, keepOthers bool) []transport.Limit {
	first := slices.IndexFunc(rule, func(l transport.Limit) bool { return !cost.IsConcurrencyLimit(l) })
	if first < 0 {
		return rule
	}
	added := make([]transport.Limit, len(override))
	for i, l := range override {
		added[i] = overrideLimit(rule, &rule[first], l)
	}
	return replaceRates(rule, added, keepOthers)
}

// replaceRates puts limits in the place of a rule's first rate limit.
func replaceRates(rule, added []transport.Limit, keepOthers bool) (limits []transport.Limit) {
	first := max(slices.IndexFunc(rule, func(l transport.Limit) bool { return !cost.IsConcurrencyLimit(l) }), 0)
	for i, old := range rule {
		if i == first {
			limits = append(limits, added...)
		}
		replaces := func(l transport.Limit) bool { return l.Window == old.Window && l.Unit == old.Unit }
		if !old.IsBlock() && !slices.ContainsFunc(added, replaces) && (keepOthers || cost.IsConcurrencyLimit(old)) {
			limits = append(limits, old)
		}
	}
	return limits
}

// overrideLimit returns l as a limit of a rule, with the rule-level settings copied from like.
func overrideLimit(rule []transport.Limit, like *transport.Limit, l bucket.Limit) transport.Limit {
	l = Override(rule, l)
	countsValues := func(r transport.Limit) bool { return r.Unit == bucket.Values }
	if l.Unit == bucket.Values && !slices.ContainsFunc(rule, countsValues) {
		l.Unit = bucket.Hits // the rule names no attribute whose values could be counted
	}
	limit := transport.NewLimit(like.Policy, like.Rule, l.In(like.PolicyZone).Renewing(like.BillingDay))
	limit.Shadow = like.Shadow
	limit.CountDenied = like.CountDenied
	limit.PolicyZone = like.PolicyZone
	limit.Origin = like.Origin
	if like.Shared {
		limit.Share()
	}
	return limit
}

// overriddenInFile returns the limits of a rule under an override in the file, which has none if it is unlimited. If none of
// its rates has the window of one of the rule's, they replace all of those.
func overriddenInFile(rule, override []transport.Limit) []transport.Limit {
	if cost.HasConcurrencyLimit(override) { // it has its own max
		rule, _ = cost.WithoutConcurrencyLimits(rule)
	}
	if len(override) == 0 || len(rule) == 0 {
		return override
	}
	return replaceRates(rule, override, !replacesAllRates(rule, override))
}

func replacesAllRates(rule, override []transport.Limit) bool {
	rates, _ := cost.WithoutConcurrencyLimits(override)
	return len(rates) > 0 && !slices.ContainsFunc(rates, func(l transport.Limit) bool {
		return slices.ContainsFunc(rule, func(old transport.Limit) bool { return Replaces(rule, l.Limit, &old) })
	})
}

// sortBySpecificity orders overrides so that the most specific comes first: corp-7 before corp-*,
// and 203.0.113.7 before 203.0.113.0/24. Among overrides that do not contain each other, those
// without a wildcard come first, and then file order decides.
func sortBySpecificity(list []override) []*override {
	var out []*override
	for _, withWildcard := range []bool{false, true} {
		for i := range list {
			if o := &list[i]; o.hasWildcard() == withWildcard {
				at := slices.IndexFunc(out, func(before *override) bool { return o.within(before) && !before.within(o) })
				if at < 0 {
					at = len(out)
				}
				out = slices.Insert(out, at, o)
			}
		}
	}
	return out
}

func (o *override) hasWildcard() bool {
	return slices.ContainsFunc(o.Match, func(c callers.Condition) bool {
		return slices.ContainsFunc(c.Matchers, func(m callers.Matcher) bool { return len(m.Pattern) > 1 })
	})
}

func (o *override) within(other *override) bool {
	return len(other.Match) <= len(o.Match) && yamlfile.Every(other.Match, func(wider *callers.Condition) bool {
		return slices.ContainsFunc(o.Match, func(c callers.Condition) bool { return c.Within(wider) })
	})
}

var overrideFields = []yamlfile.Field[*parser, *spec.Override]{
	yamlfile.MapKey(callers.OverridesKey, readOverrideKey).
		Takes(callers.ConditionsSchema.WithEntries(1, schema.Unbounded)).Required().
		Doc("The attribute values that identify the callers. For a secret attribute, use the hash that `stint policy key` prints."),
	yamlfile.MapKey("limits", readOverrideLimits).Takes(schema.AnyOf(unlimitedSchema, limitsSchema)).Required().
		Doc("The limits for these callers, or `unlimited`. Each replaces the rule's limit with the same window, and the others stay."),
	yamlfile.TextKey("until", readUntil).
		Doc("When the override expires: a date (inclusive, in the policy's `time_zone`) or an RFC 3339 timestamp."),
}

func readOverrides(d *parser, r *Rule, key, val *yaml.Node) {
	if val.Kind != yaml.SequenceNode {
		d.Errorf(val, "- key: { user: 42 }", "overrides must be a list of maps with the fields: key, limits, until")
		return
	}
	for _, n := range d.Items(val, "overrides") {
		var o spec.Override
		seen := yamlfile.Fields(d, n, "an override", overrideFields, &o)
		if n.Kind != yaml.MappingNode {
			continue
		}
		if at := seen["key"]; at != nil {
			d.checkOverrideKey(at, &o)
		} else {
			d.Errorf(yamlfile.FirstOf(n), "key: { user: 42 }", "the override is missing key, which selects its callers")
		}
		if seen["limits"] == nil {
			d.Errorf(yamlfile.FirstOf(n), "limits: 1000/1m, or limits: unlimited", "the override is missing limits")
		}
		r.applyOptions(o.Limits, d.p.countDenied)
		r.Overrides = append(r.Overrides, o)
	}
}

func readOverrideKey(d *parser, o *spec.Override, key, val *yaml.Node) {
	if val.Kind != yaml.MappingNode || len(val.Content) == 0 {
		d.Errorf(val, "key: "+callers.SuggestCondition(val, "{ user: 42 }"), "an override's key must be a map of attributes to values")
		return
	}
	o.Match = d.Conditions(val, callers.OverridesKey)
	for _, c := range o.Match {
		if c.Absent && !c.Not {
			d.Errorf(val, "", "this override never applies: a key that includes %s is only used when that attribute is present",
				d.p.identity.Attributes[c.Attribute].Name)
		}
	}
}

// checkOverrideKey warns about an override that no caller can get, or that any caller can claim. It
// is skipped if the file has errors, because a misspelled key would look missing.
func (d *parser) checkOverrideKey(at *yaml.Node, o *spec.Override) {
	if d.Problems.Err() {
		return
	}
	keys := d.rule.Keys
	if d.rule.At.Keys == nil {
		keys = d.defaultKey
	}
	held := func(k callers.Key) bool {
		return yamlfile.Every(o.Match, func(c *callers.Condition) bool { return slices.Contains(k, c.Attribute) })
	}
	byIP := func(c callers.Condition) bool { return c.Attribute == callers.IPAttribute }
	if len(keys) > 0 && !slices.ContainsFunc(keys, held) {
		d.At(yamlfile.Warning, at, "", "this override never applies: no key of rule %s includes all of its attributes", yamlfile.Quote(d.rule.Name))
	} else if len(keys) > 0 && len(o.Limits) == 0 && !held(keys[0]) && slices.ContainsFunc(o.Match, byIP) {
		d.At(yamlfile.Warning, at, "to exempt every request from an address, use exempt: [{ ip: … }]",
			"this override only applies to callers without %s; all others are counted by that key", d.Callers.KeyText(keys[0]))
	}
	// A secret cannot be spoofed without knowing it. A value from the path identifies the resource,
	// not the caller.
	spoofable := func(c *callers.Condition) bool {
		a := &d.p.identity.Attributes[c.Attribute]
		return a.Spoofable && !a.Secret && !a.DependsOnPath
	}
	if len(o.Match) > 0 && yamlfile.Every(o.Match, spoofable) {
		first, be := o.Match[0], "be"
		if first.Not {
			be = "be anything but"
		}
		d.At(yamlfile.Warning, at, "also require ip, or an attribute that your gateway sets", "any caller can claim to %s %s %s and get this override",
			be, d.p.identity.Attributes[first.Attribute].Name, yamlfile.Quote(strings.Join(first.Values, " or ")))
	}
}

func readOverrideLimits(d *parser, o *spec.Override, key, val *yaml.Node) {
	var at []*yaml.Node
	o.Limits, at, _ = d.readLimitsOrUnlimited(val)
	// The rule's limits are already parsed, because `limits` precedes `overrides` in ruleFields.
	for i := range o.Limits {
		l := &o.Limits[i]
		continued := Continuing(d.rule.Limits, l.Limit, at[i].Value)
		if continued != l.Limit {
			l.Former = new(Override(d.rule.Limits, l.Limit))
		}
		if kept := Override(d.rule.Limits, continued); kept != l.Limit {
			l.Limit = kept
			l.Text = kept.String()
			l.Scope = kept.Scope(d.p.Name, d.rule.Name)
		}
		known, other := len(d.rule.Limits) == 0, "window"
		windows := yamlfile.Join(d.rule.Limits, ", ", func(of *transport.Limit) string {
			known = known || (of.Window == l.Window && of.Algorithm == l.Algorithm && of.Unit == l.Unit)
			if of.Window == l.Window {
				other = "algorithm"
			}
			return strings.TrimLeft(of.Text[strings.IndexAny(of.Text+" ", "/ "):], "/ ")
		})
		if rates, _ := cost.WithoutConcurrencyLimits(d.rule.Limits); len(rates) > 1 && replacesAllRates(d.rule.Limits, o.Limits) {
			d.At(yamlfile.Warning, at[i], "use one of those windows, so that the other limits stay",
				"override %s: the rule has %s; with another window, the override lifts all of those limits", l.Text, windows)
		} else if !known {
			d.At(yamlfile.Warning, at[i], "", "override %s: the rule has %s; a different %s starts a new counter", l.Text, windows, other)
		}
	}
	if rates, _ := cost.WithoutConcurrencyLimits(o.Limits); len(o.Limits) > 0 && len(rates) == 0 && d.rule.Quota != nil && !cost.HasConcurrencyLimit(d.rule.Limits) {
		d.At(yamlfile.Warning, val, "add a rate", "this override has no rate, so its callers get the rule's else limit, whatever their attribute says")
	}
	o.Limits = overriddenInFile(d.rule.Limits, o.Limits)
}

func readUntil(d *parser, o *spec.Override, val *yaml.Node, s string) {
	// A date is inclusive: "until 30 June" lasts to the end of the 30th.
	t, err := time.ParseInLocation(time.DateOnly, s, d.p.timeZone.Location())
	if err == nil {
		t = t.AddDate(0, 0, 1)
	} else if t, err = time.Parse(time.RFC3339, s); err != nil {
		d.Errorf(val, "until: 2027-06-30", "until: %s is not a date", yamlfile.Quote(s))
		return
	}
	o.Until = t
	if !t.After(d.now) {
		d.At(yamlfile.Warning, val, "", "this override expired on %s", s)
	}
}
