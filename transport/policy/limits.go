package policy

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/internal/callers"
	"github.com/stint-limiter/stint/transport/policy/internal/cost"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
	"go.yaml.in/yaml/v4"
)

func (d *parser) readLimitsOrUnlimited(n *yaml.Node) (limits []transport.Limit, at []*yaml.Node, unlimited bool) {
	list := d.Items(n, "limits")
	unlimited = len(list) == 1 && list[0].Kind == yaml.ScalarNode && list[0].Value == Unlimited
	if !unlimited {
		limits, list = d.readLimits(n)
	}
	return limits, list, unlimited
}

// Blocked is the text of a limit that denies every request (`limits: blocked`).
const Blocked = transport.Blocked

var (
	blockedLimit = bucket.Limit{Count: 1, Window: bucket.Window(time.Minute / time.Millisecond)}
	blockedCost  = cost.Cost{Hits: 2}
)

// limitHint returns a hint for an invalid limit that was meant to deny everything, allow everything or count bytes. Otherwise it returns "".
func limitHint(limit string) string {
	count, _, _ := strings.Cut(limit, "/")
	switch word := strings.ToLower(limit); {
	case count == "0" || slices.Contains([]string{"deny", "block", Blocked}, word):
		return "to deny every request, use limits: " + Blocked
	case slices.Contains([]string{"none", "off", "infinite", "infinity", "-1", "disabled"}, word):
		return "limits: " + Unlimited
	case len(count) > 9 && strings.Trim(count, "0123456789") == "":
		return "to limit bytes, count in MB: cost: { answer: { size: MB } }"
	}
	return ""
}

func (d *parser) readLimits(n *yaml.Node) (limits []transport.Limit, at []*yaml.Node) {
	at = []*yaml.Node{}
	list := d.JoinNumbers(d.Items(n, "limits"))
	switch {
	case n.Kind == yaml.MappingNode:
		d.Errorf(n, "limits: [100/1m, 1000/1h]", "limits must be written as COUNT/WINDOW, not as a map")
		return nil, at
	case len(list) == 0:
		d.Errorf(n, "limits: 100/1m", "rule %s has an empty list of limits", yamlfile.Quote(d.rule.name))
	case len(list) > MaxRuleLimits:
		d.Errorf(n, "", "rule %s has %d limits; the maximum is %d", yamlfile.Quote(d.rule.name), len(list), MaxRuleLimits)
		return nil, at
	}
	for _, item := range list {
		s, ok := d.Text(item, "limits")
		if !ok {
			continue
		}
		text, distinct := cutDistinct(s)
		b, err := bucket.Parse(text)
		if bad := new(bucket.ParseError); errors.As(err, &bad) {
			fault := yamlfile.Fault{At: bad.At, N: bad.Len, Msg: bad.Msg, Hint: cmp.Or(limitHint(s), bad.Hint)}
			d.Fault(item, "limit "+yamlfile.Quote(s)+": ", fault)
			continue
		}
		if b.Unit == bucket.Values && !d.readDistinct(item, distinct) {
			continue
		}
		limit := transport.NewLimit(d.p.Name, d.rule.name, b.In(d.p.timeZone))
		limit.PolicyZone = d.p.timeZone
		for i := range limits {
			if limits[i].Window == b.Window && limits[i].Algorithm == b.Algorithm && limits[i].Unit == b.Unit {
				ok = d.Errorf(item, "", "%s and %s would share one counter; the first is on line %d", limits[i].Text, limit.Text, at[i].Line)
			}
		}
		if ok {
			limits, at = append(limits, limit), append(at, item)
		}
	}
	return limits, at
}

// applyOptions copies the rule's shadow, shared and lockout settings, and countDenied, to limits.
func (r *rule) applyOptions(limits []transport.Limit, countDenied bool) {
	for i := range limits {
		l := &limits[i]
		l.Shadow, l.CountDenied = r.shadow, countDenied
		if r.shared {
			l.Share()
		}
		if r.lockout != (bucket.Lockout{}) && !l.LocksOut() && !cost.IsConcurrencyLimit(*l) {
			l.Lockout = r.lockout
			l.Text = l.Limit.String()
		}
	}
}

// checkSharedRules rejects two shared rules that use the same counter, because a request that matches both would be charged twice.
func (d *parser) checkSharedRules() {
	shared := slices.DeleteFunc(slices.Clone(d.p.rules), func(r *rule) bool { return !r.shared })
	for i, r := range shared {
		for _, o := range shared[:i] {
			sameKey := anyEqual(r.keys, o.keys, slices.Equal[callers.Key])
			if sameKey && anyEqual(r.allLimits(), o.allLimits(), func(a, b transport.Limit) bool { return a.Scope == b.Scope }) {
				d.Errorf(r.at.name, "", "shared rules %s and %s have the same key, window and algorithm, "+
					"so they would share one counter: merge them, or change one window",
					yamlfile.Quote(o.name), yamlfile.Quote(r.name))
			}
		}
	}
}

func anyEqual[T any](a, b []T, equal func(a, b T) bool) bool {
	return slices.ContainsFunc(a, func(x T) bool { return slices.ContainsFunc(b, func(y T) bool { return equal(x, y) }) })
}

func (r *rule) allLimits() []transport.Limit {
	all := slices.Clone(r.limits)
	for i := range r.overrides {
		all = append(all, r.overrides[i].limits...)
	}
	return all
}

// sortBySpecificity orders overrides so that the most specific comes first: corp-7 before corp-*, and 203.0.113.7 before 203.0.113.0/24. Among overrides that do not contain each other, those without a wildcard come first, and then file order decides.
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
	return slices.ContainsFunc(o.match, func(c callers.Condition) bool {
		return slices.ContainsFunc(c.Matchers, func(m callers.Matcher) bool { return len(m.Pattern) > 1 })
	})
}

func (o *override) within(other *override) bool {
	return len(other.match) <= len(o.match) && yamlfile.Every(other.match, func(wider *callers.Condition) bool {
		return slices.ContainsFunc(o.match, func(c callers.Condition) bool { return c.Within(wider) })
	})
}

var overrideFields = []yamlfile.Field[*parser, *override]{
	yamlfile.MapKey(callers.OverridesKey, readOverrideKey),
	yamlfile.MapKey("limits", readOverrideLimits),
	yamlfile.TextKey("until", readUntil),
}

func readOverrides(d *parser, r *rule, key, val *yaml.Node) {
	if val.Kind != yaml.SequenceNode {
		d.Errorf(val, "- key: { user: 42 }", "overrides must be a list of maps with the fields: key, limits, until")
		return
	}
	for _, n := range d.Items(val, "overrides") {
		var o override
		seen := yamlfile.Fields(d, n, "an override", overrideFields, &o)
		if n.Kind != yaml.MappingNode {
			continue
		}
		if at := seen["key"]; at != nil {
			d.lintOverrideKey(at, &o)
		} else {
			d.Errorf(yamlfile.FirstOf(n), "key: { user: 42 }", "the override is missing key, which selects its callers")
		}
		if seen["limits"] == nil {
			d.Errorf(yamlfile.FirstOf(n), "limits: 1000/1m, or limits: unlimited", "the override is missing limits")
		}
		r.applyOptions(o.limits, d.p.countDenied)
		r.overrides = append(r.overrides, o)
	}
}

func readOverrideKey(d *parser, o *override, key, val *yaml.Node) {
	if val.Kind != yaml.MappingNode || len(val.Content) == 0 {
		d.Errorf(val, "key: "+callers.SuggestCondition(val, "{ user: 42 }"), "an override's key must be a map of attributes to values")
		return
	}
	o.match = d.Conditions(val, callers.OverridesKey)
	for _, c := range o.match {
		if c.Absent && !c.Not {
			d.Errorf(val, "", "this override never applies: a key that includes %s is only used when that attribute is present",
				d.p.identity.Attributes[c.Attribute].Name)
		}
	}
}

// lintOverrideKey warns about an override that no caller can get, or that any caller can claim. It is skipped if the file has errors, because a misspelled key would look missing.
func (d *parser) lintOverrideKey(at *yaml.Node, o *override) {
	if d.Problems.Err() {
		return
	}
	keys := d.rule.keys
	if d.rule.at.keys == nil {
		keys = d.defaultKey
	}
	held := func(k callers.Key) bool {
		return yamlfile.Every(o.match, func(c *callers.Condition) bool { return slices.Contains(k, c.Attribute) })
	}
	byIP := func(c callers.Condition) bool { return c.Attribute == callers.IPAttribute }
	if len(keys) > 0 && !slices.ContainsFunc(keys, held) {
		d.At(Warning, at, "", "this override never applies: no key of rule %s includes all of its attributes", yamlfile.Quote(d.rule.name))
	} else if len(keys) > 0 && len(o.limits) == 0 && !held(keys[0]) && slices.ContainsFunc(o.match, byIP) {
		d.At(Note, at, "to exempt every request from an address, use exempt: [{ ip: … }]",
			"this override only applies to callers without %s; all others are counted by that key", d.Callers.KeyText(keys[0]))
	}
	// A secret cannot be spoofed without knowing it. A value from the path identifies the resource, not the caller.
	claimed := func(c *callers.Condition) bool {
		a := &d.p.identity.Attributes[c.Attribute]
		return a.Spoofable && !a.Secret && !a.DependsOnPath
	}
	if len(o.match) > 0 && yamlfile.Every(o.match, claimed) {
		first, be := o.match[0], "be"
		if first.Not {
			be = "be anything but"
		}
		d.At(Warning, at, "also require ip, or an attribute that your gateway sets", "any caller can claim to %s %s %s and get this override",
			be, d.p.identity.Attributes[first.Attribute].Name, yamlfile.Quote(strings.Join(first.Values, " or ")))
	}
}

func readOverrideLimits(d *parser, o *override, key, val *yaml.Node) {
	var at []*yaml.Node
	o.limits, at, _ = d.readLimitsOrUnlimited(val)
	// The rule's limits are already parsed, because `limits` precedes `overrides` in ruleFields.
	for i := range o.limits {
		l := &o.limits[i]
		if kept := Override(d.rule.limits, l.Limit); kept != l.Limit {
			l.Limit = kept
			l.Text = kept.String()
			l.Scope = kept.Scope(d.p.Name, d.rule.name)
		}
		known, other := len(d.rule.limits) == 0, "window"
		windows := yamlfile.Join(d.rule.limits, ", ", func(of *transport.Limit) string {
			known = known || (of.Window == l.Window && of.Algorithm == l.Algorithm && of.Unit == l.Unit)
			if of.Window == l.Window {
				other = "algorithm"
			}
			return strings.TrimLeft(of.Text[strings.IndexAny(of.Text+" ", "/ "):], "/ ")
		})
		if !known {
			d.At(Warning, at[i], "", "override %s: the rule has %s; a different %s starts a new counter", l.Text, windows, other)
		}
	}
	o.limits = withRuleConcurrency(o.limits, d.rule.limits)
}

func readUntil(d *parser, o *override, val *yaml.Node, s string) {
	// A date is inclusive: "until 30 June" lasts to the end of the 30th.
	t, err := time.ParseInLocation(time.DateOnly, s, d.p.timeZone.Location())
	if err == nil {
		t = t.AddDate(0, 0, 1)
	} else if t, err = time.Parse(time.RFC3339, s); err != nil {
		d.Errorf(val, "until: 2027-06-30", "until: %s is not a date", yamlfile.Quote(s))
		return
	}
	o.until = t
	if !t.After(d.now) {
		d.At(Warning, val, "", "this override expired on %s", s)
	}
}
