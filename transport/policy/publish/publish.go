// Package publish describes the limits of a policy to the users of the API, in Markdown or HTML.
package publish

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/describe"
	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file writes the rate limit documentation that an API provider publishes. It must not reveal
// internals: shadow rules, overrides, exempt callers, or the headers that a gateway sets.

// WriteMarkdown writes the policy's public rate limit documentation as Markdown. It omits shadow
// rules, overrides, exempt callers and gateway headers.
func WriteMarkdown(w io.Writer, p *policy.Policy) error { return page{p}.publicPage().WriteMarkdown(w) }

// WriteHTML writes the same document as [Policy.WriteMarkdown] as a standalone HTML page.
func WriteHTML(w io.Writer, p *policy.Policy) error { return page{p}.publicPage().WriteHTML(w) }

// A page describes one policy.
type page struct{ *policy.Policy }

func (p page) publicPage() *Document {
	d := &Document{Title: "Rate limits"}
	heading := func(s string) { d.Add(Block{Heading: s}) }
	say := func(s ...string) { d.Add(Block{Paragraph: strings.Join(s, " ")}) }
	rules := p.publicRules()
	if len(rules) == 0 {
		say(cmp.Or(p.describeBlocked(), "Requests are not limited."))
		return d
	}
	intro := "A request that exceeds a limit receives " + p.statuses(rules) + " and does not count against your limits."
	if len(rules) > 1 || len(rules[0].Limits) > 1 {
		intro = "Several limits can apply to one request, and the request must be within all of them. " + intro
	}
	say(intro)
	heading("Limits")
	limitsTable := Block{Columns: []string{"Name", "Requests", "Limit", "Counted per"}}
	for _, r := range rules {
		limits := p.describeLimits(r)
		if r.Delay > 0 {
			limits += "; excess " + r.Per.String() + "s are queued for up to " + describe.Window(bucket.Window(r.Delay.Milliseconds()))
		}
		limits += publicCost(r) + r.Outcomes.Public() + describeLockouts(r)
		limitsTable.Rows = append(limitsTable.Rows, []string{describe.Name(r.Name), p.describeRequests(r), limits, p.describeKeys(r)})
	}
	d.Add(limitsTable)
	if blocked := p.describeBlocked(); blocked != "" {
		say(blocked)
	}
	if free := publicExemptions(p.AllExempt()); len(free) > 0 {
		say("Not limited: " + strings.Join(free, ", ") + ".")
	}
	if p.QuotaPath() != "" {
		say(Code("GET "+p.QuotaPath()) + " returns your current usage and does not count against your limits.")
	}
	say(p.explainCallers(rules)...)
	say(explainWindows(rules)...)
	if lockouts := explainLockouts(rules); len(lockouts) > 0 {
		say(lockouts...)
	}
	if p.Identity().MethodOverride == yamlfile.On { // only then is the API known to obey overrides
		say("A POST request that overrides its method, for example with X-HTTP-Method-Override, counts against the limits of both methods.")
	}
	if ok := p.exampleResponse(rules[0], true); len(ok.Headers) > 0 {
		heading("Headers")
		say("Every response reports your rate limit status:")
		d.Add(Block{Example: string(describe.Response(ok))})
		d.Add(Block{Columns: []string{"Header", "Meaning"}, Rows: p.headerMeanings()})
	}
	heading("Exceeding a limit")
	common := false // the policy's default denial has been shown
	if slices.ContainsFunc(rules, (*policy.Rule).CountsMessages) {
		say(deniedMessageText)
	}
	for _, r := range slices.DeleteFunc(slices.Clone(rules), (*policy.Rule).CountsMessages) {
		if r.Denied != nil {
			say("The response for " + p.describeRequests(r) + " is:")
		} else if common {
			continue
		} else {
			common = true
			say("A denied request receives this response:")
		}
		d.Add(Block{Example: string(describe.Response(p.exampleResponse(r, false)))})
	}
	heading("Best practices")
	d.Add(Block{List: p.advice()})
	return d
}

const deniedMessageText = "A message that exceeds a limit ends its stream. A WebSocket is closed with code 1008, and the reason is a JSON object " +
	"whose retry_after_ms says how long to wait. A gRPC stream ends with RESOURCE_EXHAUSTED."

func publicCost(r *policy.Rule) string {
	switch {
	case !r.CountsMessages():
		return r.Cost.Public()
	case r.Cost.From.Name == expr.MessageSize:
		return "; a message costs its size in bytes"
	case r.Cost.From.Expr.Reads(expr.MessageSize):
		return "; the cost of a message depends on its size"
	}
	return strings.Replace(r.Cost.Public(), "request", "message", 1)
}

func (p page) publicRules() []*policy.Rule {
	return slices.DeleteFunc(slices.Clone(p.Rules()), func(r *policy.Rule) bool { return r.Shadow || r.Unlimited || r.Blocked })
}

func (p page) statuses(rules []*policy.Rule) string {
	var all []string
	for _, r := range rules {
		status := p.DenialOf(r).Status
		all = yamlfile.AppendUnique(all, strings.TrimSpace(fmt.Sprintf("%d %s", status, http.StatusText(status))))
	}
	return strings.Join(all, " or ")
}

// LimitWords describes a limit in English, such as `100 per minute`.
func LimitWords(l bucket.Limit) string { return describe.Limit(l, "values") }

// describeKeys describes what a rule counts by, such as `token, else IP address`.
func (p page) describeKeys(r *policy.Rule) string {
	if len(r.Keys) == 0 {
		several := slices.DeleteFunc(slices.Clone(r.Descriptor), func(e callers.DescriptorPart) bool {
			return e.Together || (e.Value != "" && !strings.Contains(e.Value, "*"))
		})
		return yamlfile.Join(several, " and ", func(e *callers.DescriptorPart) string { return describe.Name(e.Name) })
	}
	attribute := func(a *int) string { return p.describeAttribute(*a) }
	return yamlfile.Join(r.Keys, ", else ", func(k *callers.Key) string {
		return cmp.Or(yamlfile.Join(*k, " and ", attribute), "all callers together")
	})
}

func (p page) describeAttribute(a int) string {
	if a == callers.IPAttribute {
		return "IP address"
	} else if s := p.Identity().Attributes[a].Sizes; p.Identity().IsNetwork(a) {
		return fmt.Sprintf("network of the IP address (IPv4 /%d, IPv6 /%d)", s.IPv4, s.IPv6)
	}
	return describe.Name(p.Identity().Attributes[a].Name)
}

func (p page) explainCallers(rules []*policy.Rule) (s []string) {
	if i := slices.IndexFunc(rules, func(r *policy.Rule) bool { return len(r.Keys) > 1 }); i >= 0 {
		s = append(s, fmt.Sprintf("For “%s”, the first value present in the request is used.", p.describeKeys(rules[i])))
	}
	isAddress := func(k callers.Key) bool { return slices.Equal(k, callers.Key{callers.IPAttribute}) }
	if slices.ContainsFunc(rules, func(r *policy.Rule) bool { return len(r.Keys) > 0 && isAddress(r.Keys[0]) }) {
		s = append(s, "A limit that is counted per IP address alone counts all of its requests from one address together.")
	}
	if slices.ContainsFunc(rules, func(r *policy.Rule) bool { return slices.IndexFunc(r.Keys, isAddress) > 0 }) {
		s = append(s, "Under “else IP address”, only the requests that have none of the values before it are counted by their address.")
	}
	hasAddress := func(k callers.Key) bool { return slices.Contains(k, callers.IPAttribute) }
	usesAddresses := slices.ContainsFunc(rules, func(r *policy.Rule) bool { return slices.ContainsFunc(r.Keys, hasAddress) })
	if n := p.Identity().Attributes[callers.IPAttribute].Sizes.IPv6; usesAddresses && n < 128 {
		s = append(s, fmt.Sprintf("IPv6 addresses in the same /%d network count as one caller.", n))
	}
	return s
}

func explainWindows(rules []*policy.Rule) (s []string) {
	by := func(a bucket.Algorithm) func(l transport.Limit) bool {
		return func(l transport.Limit) bool {
			return l.Algorithm == a && !cost.IsConcurrencyLimit(l) && l.TimeZone == 0
		}
	}
	for _, a := range []struct {
		applies func(l transport.Limit) bool
		text    string
	}{
		{by(bucket.SlidingWindow), "Windows are sliding: a per-minute limit applies to any 60-second period."},
		{by(bucket.FixedWindow), "Fixed windows are aligned to UTC: an hourly window starts on the hour, and a daily window at midnight."},
		{by(bucket.FirstHitWindow), "A window that starts at your first request resets completely when it ends."},
		{by(bucket.TokenBucket), "Token bucket limits allow bursts, and refill continuously at the stated rate."},
		{func(l transport.Limit) bool { return l.TimeZone != 0 }, "If a limit names a time zone, its window starts at midnight in that zone."},
	} {
		if slices.ContainsFunc(rules, func(r *policy.Rule) bool { return slices.ContainsFunc(r.Limits, a.applies) }) {
			s = append(s, a.text)
		}
	}
	if slices.ContainsFunc(rules, func(r *policy.Rule) bool { return r.Renewal != nil }) {
		s = append(s, "A billing month starts at midnight on your billing day, or on the last day of a month that is too short for it.")
	}
	return s
}

// describeRequests describes the requests that a rule counts. Of its exemptions it names only paths.
func (p page) describeRequests(r *policy.Rule) string {
	where := strings.Join(publicPatterns(r.Patterns), ", ")
	switch {
	case len(r.Descriptor) > 0:
		where = "requests with " + Code(strings.TrimPrefix(r.DescriptorText(), "descriptor "))
	case r.Otherwise:
		where = "all other requests" + where
	case len(r.Patterns) == 0:
		where = "all requests"
	}
	if r.CountsMessages() {
		where = "WebSocket and gRPC messages of " + strings.Replace(where, "requests", "streams", 1)
	}
	for i := range r.When {
		if p.Identity().Attributes[r.When[i].Attribute].Computed { // it may name headers that a gateway sets
			where += ", in some cases"
			continue
		}
		where += []string{" if ", " and "}[min(i, 1)] + p.publicCondition(&r.When[i])
	}
	if exempt := publicExemptions(r.Exempt); len(exempt) > 0 {
		where += ", except " + strings.Join(exempt, ", ")
	}
	return where
}

// publicExemptions returns the exempt paths. Exemptions with conditions stay private.
func publicExemptions(list []callers.Exemption) (free []string) {
	for _, e := range list {
		if len(e.When) == 0 {
			free = append(free, publicPatterns(e.Patterns)...)
		}
	}
	return free
}

func publicPatterns(patterns []pattern.Pattern) []string {
	return yamlfile.TextsOf(patterns, func(m *pattern.Pattern) string { return Code(m.Public()) })
}

func (p page) publicCondition(c *callers.Condition) string {
	values := c.AllValues()
	const is, begins = "is ", "begins with "
	first, or := map[string]string{is: is, begins: begins}, " or "
	if c.Not {
		first, or = map[string]string{is: "is not ", begins: "does not begin with "}, ", nor "
	}
	text, last := "the "+describe.Name(p.Identity().Attributes[c.Attribute].Name)+" ", ""
	for i, v := range values {
		verb := is
		if v == "*" {
			v = "present"
		} else if beginning, hasWildcard := strings.CutSuffix(v, "*"); hasWildcard {
			v, verb = beginning, begins
		}
		if i == 0 {
			text += first[verb]
		} else {
			text += or
			if verb != last {
				text += verb
			}
		}
		text, last = text+v, verb
	}
	return yamlfile.Printable(text)
}

func (p page) describeLimits(r *policy.Rule) string {
	values := "values"
	if len(r.Distinct.Parts) > 0 {
		values += " of " + p.describeAttribute(r.Distinct.Parts[0])
	}
	text := yamlfile.Join(r.Limits, ", ", func(l *transport.Limit) string {
		words := describe.Limit(l.Limit, values)
		if r.Renewal != nil {
			return strings.Replace(words, "calendar month", "billing month", 1)
		}
		return words
	})
	if r.Quota != nil {
		text += ", or your agreed quota"
	}
	return text
}

// describeLockouts returns a suffix for a rule's limits that describes its lockouts, or "".
func describeLockouts(r *policy.Rule) (text string) {
	first := lockoutWords(r, r.Limits[0].Limit)
	same := yamlfile.Every(r.Limits, func(l *transport.Limit) bool { return lockoutWords(r, l.Limit) == first })
	for _, l := range r.Limits {
		switch {
		case !l.LocksOut():
		case same:
			text = "; exceeding this " + first
		default:
			text += "; exceeding " + LimitWords(l.Limit) + " " + lockoutWords(r, l.Limit)
		}
	}
	if r.Quota != nil && r.Quota.AtMost.LocksOut() && lockoutWords(r, r.Quota.AtMost.Limit) != first {
		text += "; exceeding your agreed quota " + lockoutWords(r, r.Quota.AtMost.Limit)
	}
	return text
}

// lockoutWords says how long a caller that exceeds a limit is denied, or returns "" without a lockout.
func lockoutWords(r *policy.Rule, l bucket.Limit) string {
	rates, _ := cost.WithoutConcurrencyLimits(r.Limits)
	text := "locks you out for " + describe.Lockout(l.Lockout)
	switch {
	case !l.LocksOut():
		return ""
	case l.Lockout.Resets() && len(rates) > 1:
		return text + ", after which only the exceeded limit starts at zero, so another may still deny you"
	case l.Lockout.Resets():
		return text + ", after which the count starts at zero"
	case spec.OutlastsLockout(l):
		return text + ", or until the limit allows requests again if that is later"
	}
	return text
}

func explainLockouts(rules []*policy.Rule) (sentences []string) {
	longest := 0
	for _, r := range rules {
		for _, l := range r.Limits {
			longest = max(longest, len(l.Lockout.Durations()))
		}
	}
	if longest > 0 {
		sentences = append(sentences, "During a lockout, every request that the limit applies to is denied. Such requests do not extend the lockout.")
	}
	if longest > 1 {
		sentences = append(sentences,
			"Where several durations are listed, each further violation has the next one, and the last one repeats. "+
				"Violations are forgotten once the longest duration has passed since your last lockout ended.")
	}
	return sentences
}

// describeBlocked says which requests are always denied, or returns "". It omits the conditions,
// because they would tell a blocked caller what to change.
func (p page) describeBlocked() string {
	var requests []string
	for _, r := range p.Rules() {
		if !r.Blocked || r.Shadow {
			continue
		}
		anyCaller := policy.Rule{Per: r.Per, Patterns: r.Patterns, Otherwise: r.Otherwise, Exempt: r.Exempt}
		text := p.describeRequests(&anyCaller)
		if len(r.When) > 0 || len(r.Descriptor) > 0 {
			text += ", for some callers or in some cases"
		}
		if !slices.Contains(requests, text) {
			requests = append(requests, text)
		}
	}
	if len(requests) == 0 {
		return ""
	}
	return "Always denied: " + strings.Join(requests, "; ") + "."
}
