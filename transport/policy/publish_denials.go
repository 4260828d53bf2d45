package policy

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/internal/describe"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
)

// This file describes limits, lockouts and blocked rules on the public page. It reads the same limits that checks carry.

func (p *Policy) describeLimits(r *rule) string {
	values := "values"
	if len(r.distinct.Parts) > 0 {
		values += " of " + p.describeAttribute(r.distinct.Parts[0])
	}
	text := yamlfile.Join(r.limits, ", ", func(l *transport.Limit) string {
		words := describe.Limit(l.Limit, values)
		if r.renewal != nil {
			return strings.Replace(words, "calendar month", "billing month", 1)
		}
		return words
	})
	if r.quota != nil {
		text += ", or your agreed quota"
	}
	return text
}

// describeLockouts returns a suffix for a rule's limits that describes its lockouts, or "".
func describeLockouts(r *rule) (text string) {
	first := r.limits[0].Lockout
	same := yamlfile.Every(r.limits, func(l *transport.Limit) bool { return l.Lockout == first })
	for _, l := range r.limits {
		switch {
		case !l.LocksOut():
		case same:
			text = "; exceeding this locks you out for " + describe.Lockout(l.Lockout)
		default:
			text += "; exceeding " + LimitWords(l.Limit) + " locks you out for " + describe.Lockout(l.Lockout)
		}
	}
	if r.quota != nil && r.quota.atMost.LocksOut() && r.quota.atMost.Lockout != first {
		text += "; exceeding your agreed quota locks you out for " + describe.Lockout(r.quota.atMost.Lockout)
	}
	return text
}

func explainLockouts(rules []*rule) (sentences []string) {
	longest := 0
	for _, r := range rules {
		for _, l := range r.limits {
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

// describeBlocked says which requests are always denied, or returns "". It omits the conditions, because they would tell a blocked caller what to change.
func (p *Policy) describeBlocked() string {
	var requests []string
	for _, r := range p.rules {
		if !r.blocked || r.shadow {
			continue
		}
		anyCaller := rule{patterns: r.patterns, otherwise: r.otherwise, exempt: r.exempt}
		text := p.describeRequests(&anyCaller)
		if len(r.when) > 0 || len(r.descriptor) > 0 {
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
