package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds constructs that are valid but probably mistakes (warnings), or worth knowing
// (notes). It runs only on files without errors, because most warnings about a partial policy would
// be wrong. lint_callers.go finds ways to evade a limit.

func (d *parser) lint() {
	d.lintAttributes()
	d.lintMissingProxies()
	d.lintKeysAfterAddress()
	d.lintSpoofableKeys()
	d.lintSpoofableExemptions()
	d.lintPlanHeaders()
	d.lintPlanQueries()
	d.lintJWT()
	d.lintExemptsAll()
	d.lintUnlimitedRules()
	d.lintKeyCount()
	d.lintIntegrations()
	d.lintTokens()
	d.lintCertificates()
	d.lintApplication()
	d.lintRedundantLimits()
	d.lintConflicts()
	d.lintListedSpellings()
	d.lintBrowserDenials()
	d.lintTimeZone()
	d.lintRegions()
	isCurrent := func(use response.ValueUse) bool { return use.Value == response.ValueCurrent }
	// Without count_denied, ${current} in a denial always equals ${limit}.
	if i := slices.IndexFunc(d.responses.Uses, isCurrent); i >= 0 && !d.p.countDenied {
		use := d.responses.Uses[i]
		d.Fault(use.In, "", yamlfile.Fault{
			Severity: yamlfile.Note,
			At:       use.At,
			N:        use.N,
			Msg:      "${current} never exceeds ${limit}, because denied requests are not counted",
			Hint:     "count_denied: true",
		})
	}
	d.lintUncoveredValues()
	d.lintUncoveredRequests()
}

// lintAttributes warns about unused attributes.
func (d *parser) lintAttributes() {
	for i, n := range d.Reader.NameAt {
		switch {
		case d.Used[i]:
		case d.p.identity.Attributes[i].ComesFromApplication(): // the declaration also lets a gateway's headers count
		case d.p.identity.ReadsClaim(i):
			d.At(yamlfile.Note, n, "", "no rule uses the claim %s, so it serves only for blocks", yamlfile.Quote(n.Value))
		case d.p.IsBooked(n.Value) || slices.ContainsFunc(d.p.identity.Attributes[i].Sources, isTable):
			d.At(yamlfile.Note, n, "", "attribute %s is for reports only: stint usage --column %s shows it", yamlfile.Quote(n.Value), n.Value)
		default:
			d.At(yamlfile.Warning, n, "", "attribute %s is not used by any key", yamlfile.Quote(n.Value))
		}
	}
}

// lintUncoveredRequests notes that some requests may have no limit.
func (d *parser) lintUncoveredRequests() {
	// Descriptor rules are ignored: Envoy users expect that an unmatched descriptor has no limit.
	ofRequests := func(r *Rule) bool { return len(r.Descriptor) == 0 }
	limitsAll := func(r *Rule) bool {
		return r.Per == PerRequest && len(r.When) == 0 && !r.Shadow && (r.Otherwise || coversAll(r))
	}
	if slices.ContainsFunc(d.p.rules, ofRequests) && !slices.ContainsFunc(d.p.rules, limitsAll) {
		d.At(yamlfile.Note, d.rulesAt, "", "requests that match no rule are not limited (add a rule with `match: otherwise`)")
	}
}

// lintUncoveredValues notes an attribute, such as the customer's plan, for which rules list several
// values but none covers the rest. A new or misspelled plan would have no limit.
func (d *parser) lintUncoveredValues() {
	for a := range d.p.identity.Attributes {
		if d.p.IsNetwork(a) || d.p.identity.Attributes[a].Secret {
			continue
		}
		var open *Rule // the first rule whose limits other values escape
		var all []string
		none, others := false, false
		for _, r := range d.p.rules {
			c := r.condition(a)
			if c == nil || r.Shadow {
				continue
			}
			none, others = none || c.Absent, others || c.Not || slices.Contains(c.Values, "*")
			all = yamlfile.AppendUnique(all, c.Values...)
			if open == nil && len(c.Values) > 0 && !r.Unlimited && !d.hasFallback(r, a) {
				open = r
			}
		}
		const maxValues = 10 // a longer list would make the note unreadable
		if open == nil || others || len(all) < 2 || len(all) > maxValues {
			continue
		}
		rest := slices.DeleteFunc(slices.Clone(all), func(v string) bool { return slices.Contains(open.condition(a).Values, v) })
		if len(rest) == 0 {
			continue
		}
		name, without := d.p.identity.Attributes[a].Name, ", or requests without it"
		if none {
			without = ""
		}
		d.At(yamlfile.Note, open.at.name, fmt.Sprintf("when: { %s: { not: [%s] } }", name, strings.Join(rest, ", ")),
			"no rule like %s covers values of %s other than %s%s", yamlfile.Quote(open.Name), name, strings.Join(all, ", "), without)
	}
}

// hasFallback reports whether a rule with a rate limit and no condition on attribute a covers r's
// requests at the same cost, or is an unconditional `otherwise`.
func (d *parser) hasFallback(r *Rule, a int) bool {
	return slices.ContainsFunc(d.p.rules, func(o *Rule) bool {
		if o.Shadow || o.Per != r.Per || o.condition(a) != nil {
			return false
		}
		sameRequests := Covers(o, r) && o.Cost.Text() == r.Cost.Text()
		catchAll := o.Otherwise && len(o.When) == 0
		isRateLimit := func(l transport.Limit) bool { return !cost.IsConcurrencyLimit(l) }
		return (sameRequests || catchAll) && slices.ContainsFunc(o.Limits, isRateLimit)
	})
}

// condition returns the rule's condition on an attribute, or nil.
func (r *Rule) condition(a int) *callers.Condition {
	for i := range r.When {
		if r.When[i].Attribute == a {
			return &r.When[i]
		}
	}
	return nil
}

func coversAll(r *Rule) bool {
	ofAll := func(p pattern.Pattern) bool { return p.Covers(&everyPath) }
	return len(r.Descriptor) == 0 && !r.Otherwise && (len(r.Patterns) == 0 || slices.ContainsFunc(r.Patterns, ofAll))
}

var everyPath, _ = pattern.Parse("/")

// Covers reports whether rule a applies to every request that rule b applies to. It returns false
// when in doubt.
func Covers(a, b *Rule) bool {
	if a == b {
		return true
	}
	if len(a.Descriptor) > 0 || len(b.Descriptor) > 0 || a.Per != b.Per {
		return false
	}
	if a.Otherwise || (b.Otherwise && len(a.Patterns) > 0) {
		return a.Otherwise && b.Otherwise && len(a.When) == 0
	}
	for _, c := range a.When { // b must have every condition of a
		if of := b.condition(c.Attribute); of == nil || of.Not != c.Not || of.Absent != c.Absent || !slices.Equal(of.Values, c.Values) {
			return false
		}
	}
	return coversRoutes(a, b)
}

// coversRoutes is Covers for the patterns alone.
func coversRoutes(a, b *Rule) bool {
	return coversAll(a) || (len(b.Patterns) > 0 && yamlfile.Every(b.Patterns, func(q *pattern.Pattern) bool {
		return slices.ContainsFunc(a.Patterns, func(p pattern.Pattern) bool { return p.Covers(q) })
	}))
}

func sameKeys(a, b *Rule) bool { return slices.EqualFunc(a.Keys, b.Keys, slices.Equal[callers.Key]) }

// lintRedundantLimits notes limits that can never deny first, because another limit counts at least
// the same hits and always denies earlier.
func (d *parser) lintRedundantLimits() {
	costs := yamlfile.TextsOf(d.p.rules, func(r **Rule) string { return (*r).Cost.Text() + (*r).Outcomes.Explained() })
	for i, r := range d.p.rules {
		if r.Shadow || r.Unlimited || r.Blocked || len(r.Overrides) > 0 || r.Quota != nil {
			continue
		}
		reported := make([]bool, len(r.Limits))
		d.noteRedundant(r, r, false, reported)
		// 1,000 rules make a million pairs, so the cheap comparisons come first.
		for o, other := range d.p.rules {
			alwaysCounts := !other.Shadow && !other.Blocked && other.Quota == nil &&
				len(other.Overrides) == 0 && len(other.Exempt) == 0 && (other.Regions != LocalRegion || r.Regions == LocalRegion)
			if o != i && alwaysCounts && costs[o] == costs[i] && sameKeys(other, r) && Covers(other, r) {
				d.noteRedundant(r, other, o > i && Covers(r, other), reported)
			}
		}
	}
}

// noteRedundant notes the limits of r that are made redundant by other, which counts all hits of r
// under the same key. other may be r itself. Of two equivalent limits, only the second is noted.
func (d *parser) noteRedundant(r, other *Rule, alikeAndFirst bool, reported []bool) {
	for j, l := range r.Limits {
		for k, by := range other.Limits {
			never, also := neverDeniesBefore(l.Limit, by.Limit)
			alike, _ := neverDeniesBefore(by.Limit, l.Limit)
			if reported[j] || !never || (alike && (alikeAndFirst || (r == other && j <= k))) {
				continue
			}
			reported[j] = true
			if r == other {
				d.At(yamlfile.Note, r.at.limits[j], "", "%s never denies before %s%s", l.Text, by.Text, also)
				continue
			}
			d.At(yamlfile.Note, r.at.limits[j], "", "%s %s never denies: %s %s has the same key and counts all the same hits%s",
				r.Name, l.Text, other.Name, by.Text, also)
		}
	}
}

// neverDeniesBefore reports whether limit l can never deny before limit `by`, which counts all hits
// of l. also is a suffix for the note, usually empty.
func neverDeniesBefore(l, by bucket.Limit) (never bool, also string) {
	same := l.Algorithm == by.Algorithm && l.Window == by.Window
	switch {
	case l.Unit != by.Unit: // they count different things
		return false, ""
	case l.Unit == bucket.Slots || same:
		return l.Count >= by.Count && (l.Algorithm != bucket.TokenBucket || l.Burst >= by.Burst), ""
	case l.Algorithm == bucket.TokenBucket || by.Algorithm != bucket.SlidingWindow || l.Window == bucket.Month || by.Window == bucket.Month:
		return false, ""
	case by.Window >= l.Window: // each window of l lies within one window of by
		return l.Count >= by.Count, ""
	}
	// by allows its count once for each of its windows that fits into l's. The slots make a sliding
	// window at most a ninth longer.
	window := l.Window
	if l.Algorithm == bucket.SlidingWindow {
		window += l.Window / 9
	}
	times := func(w bucket.Window) uint64 { return uint64((w + by.Window - 1) / by.Window) }
	if times(window)*uint64(by.Count) > uint64(l.Count) {
		return false, ""
	}
	return true, fmt.Sprintf(", which allows at most %d in %s", times(l.Window)*uint64(by.Count), l.Window)
}

// checkTemplateLimits checks that every window or rule that a template refers to exists.
func (d *parser) checkTemplateLimits() {
	var windows []bucket.Window
	var rules, texts []string
	for _, r := range d.p.rules {
		limits := r.AllLimits()
		if len(limits) > 0 && !r.Shadow {
			rules = append(rules, r.Name)
		}
		for i := range limits {
			if w := limits[i].Window; !cost.IsConcurrencyLimit(limits[i]) && !slices.Contains(windows, w) {
				windows, texts = append(windows, w), append(texts, w.String())
			}
		}
	}
	for _, use := range d.responses.Uses {
		of, text := use.Of, use.In.Value[use.At:use.At+use.N]
		switch {
		// Either the limits are invalid and already reported, or the template selects none.
		case len(windows) == 0 || of == response.Deciding:
		case of.Rule != "" && !slices.ContainsFunc(rules, of.MatchesRule):
			hint := cmp.Or(yamlfile.DidYouMean(of.Rule, rules), "rules with limits: "+strings.Join(rules[:min(len(rules), 20)], ", "))
			msg := text + ": " + yamlfile.Quote(of.Rule) + " is neither a window nor a rule that can deny"
			d.Fault(use.In, "", yamlfile.Fault{At: use.At, N: use.N, Msg: msg, Hint: hint})
		case of.Rule == "" && !slices.Contains(windows, of.Window):
			hint := "windows in this policy: " + strings.Join(texts, ", ")
			d.Fault(use.In, "", yamlfile.Fault{At: use.At, N: use.N, Msg: text + ": no limit has this window", Hint: hint})
		case of.Rule == "":
			d.lintWindowNamedLikeRule(use, text, rules)
		}
	}
}

// lintWindowNamedLikeRule reports a `${limit/day}` that seems to select the rule `day`, but can report on another rule.
// It is only a note, because the author may mean the window.
func (d *parser) lintWindowNamedLikeRule(use response.ValueUse, text string, rules []string) {
	_, name, _ := strings.Cut(strings.TrimSuffix(text, "}"), "/")
	if !slices.Contains(rules, name) {
		return
	}
	isSelected := func(l transport.Limit) bool { return use.Of.Matches(&l) }
	for _, r := range d.p.rules {
		if r.Name != name && !r.Shadow && slices.ContainsFunc(r.AllLimits(), isSelected) {
			msg := text + " selects a window and not the rule " + yamlfile.Quote(name) + ", so it can report on " + yamlfile.Quote(r.Name)
			hint := strings.TrimSuffix(text, "}") + "*} selects the rules whose names start with " + name
			d.Fault(use.In, "", yamlfile.Fault{Severity: yamlfile.Note, At: use.At, N: use.N, Msg: msg, Hint: hint})
			return
		}
	}
}

const followsTimeZone = "it only applies to fixed_window limits with a day, week or month window"

// lintTimeZone reports limits that an author might expect to follow the policy's time zone, but
// that do not.
func (d *parser) lintTimeZone() {
	follows := func(l transport.Limit) bool { return l.TimeZone != 0 }
	if d.p.timeZone != 0 && !slices.ContainsFunc(d.p.rules, func(r *Rule) bool { return slices.ContainsFunc(r.AllLimits(), follows) }) {
		d.At(yamlfile.Warning, d.timeZoneAt, "limits: 1000/day fixed_window", "time_zone has no effect: %s", followsTimeZone)
		return
	}
	for _, r := range d.p.rules {
		for i, l := range r.Limits {
			if d.p.timeZone != 0 && l.Algorithm == bucket.FixedWindow && l.Window.Longest() > time.Hour && !follows(l) {
				d.At(yamlfile.Note, r.at.limits[i], "", "the windows of %s start in UTC despite time_zone: %s", yamlfile.Quote(l.Text), followsTimeZone)
			}
		}
	}
}
