package policy

import (
	"cmp"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// quotaElse returns the limit of a request that has no COUNT, under a rule with a Quota.
func (r *Rule) quotaElse() *transport.Limit { return &r.Limits[0] }

// applyQuota gives a contribution, which is one rule's part of a check, the limit that comes with the request.
// If there is none, the contribution keeps `else`.
func (plan *Plan) applyQuota(c *contribution, m *pattern.Pattern) {
	count, ok := plan.quotaCount(c.rule, m)
	if !ok {
		return
	}
	// c.limits is empty for a concurrency limit at an integration that does not see responses. Such an integration
	// can still enforce a quota of 0.
	if isEnforceable := len(c.limits) > 0 || count == 0; !isEnforceable {
		return
	}
	if count == 0 && plan.overridesZeroQuota(c) {
		return // the override replaces `else`, so the request keeps its cost and its unit
	}
	c.source = limitSource{kind: fromQuota, count: count}
	// The limits live in a combination, which is cached so that a request does not allocate them.
	plan.scratch = c.appendCacheKey(append(plan.scratch[:0], byte(plan.seesResponse)))
	c.combination = plan.policy.combinations.get(plan.scratch, func() *combination {
		return c.rule.newCombination(c.rule.quotaLimits(count))
	})
}

// quotaCount returns the COUNT that a request gets under a rule. ok is false if it names none.
func (plan *Plan) quotaCount(r *Rule, m *pattern.Pattern) (count uint32, ok bool) {
	l := &plan.lookup
	text, _ := l.PlainValue(r.Quota.From, m)
	if len(text) == 0 { // a failure to parse would allocate
		return 0, false
	}
	count, ok = cost.ParseHits(text)
	if !ok {
		return 0, false
	}
	count = min(count, r.Quota.AtMost.Count)
	if l.IsUntrusted(&l.Attributes[r.Quota.From]) { // a caller may lower its own limit, but not raise it
		count = min(count, r.quotaElse().Count)
	}
	return count, true
}

// overridesZeroQuota reports whether an operator's override replaces the rate limit of a caller
// whose quota is 0.
func (plan *Plan) overridesZeroQuota(c *contribution) bool {
	if plan.policy.applyOverrides == nil || cost.IsConcurrencyLimit(*c.rule.quotaElse()) {
		return false
	}
	probe := transport.Check{Key: plan.keys[c.key].text, Limits: c.rule.quotaLimits(0)}
	plan.policy.applyOverrides(&probe)
	return !hasBlocked(probe.Limits)
}

// quotaLimits returns the rule's limit with a COUNT from a request. A COUNT of 0 denies everything.
// The limit has the options of `at_most`, and the lockout of `else` if `at_most` has none. inheritOptions has
// already given `at_most` the time zone and the renewal day of `else`.
func (r *Rule) quotaLimits(count uint32) []transport.Limit {
	l, atMost := *r.quotaElse(), r.Quota.AtMost.Limit
	l.Count = max(count, 1)
	l.Lockout = cmp.Or(atMost.Lockout, l.Lockout)
	l.TimeZone = atMost.TimeZone
	l.RenewsOn = atMost.RenewsOn
	l.Burst = scaledBurst(atMost, count)
	l.Text = l.Limit.String()
	if count == 0 {
		// No limit has a COUNT of 0. This one allows 1 hit, and Plan.add makes the request cost 2.
		MakeBlock(&l)
		l.Unit = bucket.Hits
	}
	return []transport.Limit{l}
}

// scaledBurst returns the burst of a limit for another COUNT. It keeps its ratio: if 10000 has a burst of 500, then 2000
// has one of 100. Only a token bucket has a burst.
func scaledBurst(of bucket.Limit, count uint32) uint32 {
	if of.Algorithm != bucket.TokenBucket {
		return 0
	}
	scaled := uint64(of.Burst) * uint64(count) / uint64(of.Count)
	return uint32(min(max(scaled, 1), bucket.MaxHits))
}
