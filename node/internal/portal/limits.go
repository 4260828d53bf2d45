package portal

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/billing"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// This file finds a customer's Standing. Its limits are the peeks that the policies plan for the
// customer's next request.

// maxCredentials is how many of a customer's credentials a page peeks at.
const maxCredentials = 100

// A counter is one limit of the customer under one key.
type counter struct {
	peek  transport.Check
	terms policy.Terms
	// per and isShared are as in UncountedLimit.
	per      string
	isShared bool
	// isCounted says that the page shows the state.
	isCounted bool
}

func (c *counter) limit() *transport.Limit { return &c.peek.Limits[0] }

func (c *counter) rule() usage.Rule { return usage.Rule{Policy: c.terms.Policy, Rule: c.terms.Rule} }

// Limits implements Config.Limits.
func (s *Backend) Limits(key string) (standing Standing) {
	now := time.Now()
	_, block := s.Manager.Find(key)
	standing.Blocked = block != nil
	for _, n := range s.Callers(key) {
		standing.Blocked = standing.Blocked || (slices.Contains(n.Keys, key) && n.BlockedBy != "")
	}
	for _, p := range s.Policies() {
		counters := countersOf(p, key, now)
		if len(counters) == 0 && !billing.KnowsKey(p, key) {
			continue
		}
		standing.Policies = append(standing.Policies, p.Name)
		for _, r := range p.Rules() {
			if r.Shadow {
				standing.Shadows = append(standing.Shadows, usage.Rule{Policy: p.Name, Rule: r.Name})
			}
		}
		for _, r := range billing.RulesOf(p, key) {
			id := usage.Rule{Policy: p.Name, Rule: r.Name}
			switch {
			case r.Unlimited:
				standing.Rules = append(standing.Rules, Terms{Rule: id, Unlimited: true, Conditional: !r.IsForAllRequests})
			case !r.Blocked:
				standing.Possible = append(standing.Possible, id)
			}
		}
		standing.Rules = append(standing.Rules, s.termsOf(counters, standing.Blocked)...)
	}
	return standing
}

// countersOf returns the counters that a policy has for a customer. It omits those by address, and
// those that all callers share.
func countersOf(p *policy.Policy, key string, now time.Time) []counter {
	if billing.IsUnlisted(p, key) {
		return nil
	}
	at := bucket.Instant(now.UnixMicro())
	var counters []counter
	for _, n := range policy.Callers([]*policy.Policy{p}, key, at) {
		if slices.Contains(n.Keys, key) {
			counters = appendCounters(counters, &n, n.Own, counter{isCounted: true})
			counters = appendCounters(counters, &n, n.Derived, counter{isShared: true})
		}
	}
	counters = withCredentials(counters, p, key, now)
	possible := billing.RulesOf(p, key)
	for _, narrower := range billing.NarrowerKeys(p, key) {
		isOfRule := func(c counter) bool { return c.terms.Rule == narrower.Rule }
		mayApply := slices.ContainsFunc(possible, func(r billing.PossibleRule) bool { return r.Name == narrower.Rule })
		if !mayApply || slices.ContainsFunc(counters, isOfRule) {
			continue
		}
		for _, n := range policy.Callers([]*policy.Policy{p}, narrower.Key, at) {
			all := appendCounters(nil, &n, n.Own, counter{per: narrower.Per})
			counters = append(counters, slices.DeleteFunc(all, func(c counter) bool { return !isOfRule(c) })...)
		}
	}
	if billing.HasUnlimitedPlan(p, key) { // its rule stands for all those that it switches off
		counters = slices.DeleteFunc(counters, func(c counter) bool { return c.limit().IsUnlimited() })
	}
	for i := range counters {
		c := &counters[i]
		c.terms.Conditional = c.terms.Conditional || closesRoutes(p, c.terms.Rule)
	}
	return slices.DeleteFunc(counters, func(c counter) bool {
		r := p.RuleNamed(c.terms.Rule)
		return r != nil && r.Shadow
	})
}

// closesRoutes reports whether a rule blocks some routes for every caller, and has no title. Such a rule is
// usually for scanners, and would only alarm a customer who has not met it.
func closesRoutes(p *policy.Policy, ruleName string) bool {
	_, hasLabel := p.CustomerPage().Rules[ruleName]
	r := p.RuleNamed(ruleName)
	return r != nil && r.Blocked && len(r.Patterns) > 0 && len(r.When) == 0 && !hasLabel
}

// appendCounters appends a copy of like for each of a caller's peeks.
func appendCounters(counters []counter, n *policy.Named, peeks []transport.Check, like counter) []counter {
	for _, peek := range peeks {
		like.peek, like.terms = peek, n.Terms.Of(&peek)
		like.terms.Conditional = like.terms.Conditional || like.terms.AfterAddress
		counters = append(counters, like)
	}
	return counters
}

// withCredentials adds what follows from each credential that a table lists for the customer: the rules
// that count by the credential, and those of its plan if the customer's rows differ.
func withCredentials(counters []counter, p *policy.Policy, key string, now time.Time) []counter {
	credentials := inspect.Credentials(p, key, now)
	var own []counter
	for _, credential := range credentials[:min(len(credentials), maxCredentials)] {
		attribute, _, _ := strings.Cut(credential, "=")
		for _, n := range policy.Callers([]*policy.Policy{p}, credential, bucket.Instant(now.UnixMicro())) {
			own = appendCounters(own, &n, n.Own, counter{per: attribute, isCounted: len(credentials) <= maxCredentials})
			for i := range counters {
				if c := &counters[i]; c.terms.Conditional {
					terms := n.Terms.Of(&c.peek)
					c.terms.Conditional = terms.Rule == "" || terms.Conditional || terms.AfterAddress
				}
			}
		}
	}
	// Each request of the customer has a credential, so a rule that prefers it never counts by the customer.
	counters = slices.DeleteFunc(counters, func(c counter) bool {
		return slices.ContainsFunc(own, func(o counter) bool { return o.rule() == c.rule() })
	})
	return append(counters, own...)
}

// termsOf peeks at the counters of one policy, and groups them by rule.
func (s *Backend) termsOf(counters []counter, isBlocked bool) (rules []Terms) {
	states := s.statesOf(counters)
	rulings := s.Directory.Rulings(checksOf(counters), nil)
	for i := range counters {
		c, l := &counters[i], counters[i].limit()
		at := slices.IndexFunc(rules, func(t Terms) bool { return t.Rule == c.rule() })
		if at < 0 {
			at = len(rules)
			rules = append(rules, Terms{Rule: c.rule(), Unlimited: true, Conditional: true})
		}
		t := &rules[at]
		t.Unlimited = t.Unlimited && l.IsUnlimited()
		t.Conditional = t.Conditional && c.terms.Conditional
		t.Suspended = rulings[i].InShadow && !isBlocked
		t.OverrideEnds = earlier(t.OverrideEnds, c.terms.Until.UTC())
		if override := rulings[i].Override; override != nil && override.Top().Expires != 0 {
			t.OverrideEnds = earlier(t.OverrideEnds, time.UnixMilli(override.Top().Expires).UTC())
		}
		switch state := states[i]; {
		case l.IsUnlimited():
		case l.IsBlock():
			t.add(Limit{Limit: l.Text, Per: c.per})
		case state == nil:
			t.addUncounted(c)
		case isBlocked:
			state.Left = 0
			t.add(*state)
		case t.Suspended:
			state.RetryMS, state.LockedOut = 0, false
			t.add(*state)
		default:
			t.add(*state)
		}
	}
	return rules
}

// checksOf returns each counter's check before operators' changes.
func checksOf(counters []counter) (checks []transport.Check) {
	for _, c := range counters {
		if len(c.terms.Limits) > 0 {
			c.peek.Limits = c.terms.Limits
		}
		checks = append(checks, c.peek)
	}
	return checks
}

// earlier returns the earlier of two times, of which zero means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// add adds a limit. Of the credentials that have the same limit, it keeps the one closest to it.
func (t *Terms) add(l Limit) {
	i := slices.IndexFunc(t.Limits, func(old Limit) bool { return l.Per != "" && old.Limit == l.Limit })
	if i < 0 {
		i = len(t.Limits)
		t.Limits = append(t.Limits, l)
	}
	kept := &t.Limits[i]
	if l.Per != "" {
		kept.Counters++
	}
	if cmp.Or(cmp.Compare(l.RetryMS, kept.RetryMS), cmp.Compare(l.Used, kept.Used)) > 0 {
		l.Counters = kept.Counters
		*kept = l
	}
}

func (t *Terms) addUncounted(c *counter) {
	l := UncountedLimit{Limit: c.limit().Text, Parsed: c.limit().Limit, Per: c.per, Shared: c.isShared}
	isKnown := l.Parsed.Count > 0 && c.terms.DependsOn == ""
	if isKnown && !slices.Contains(t.Uncounted, l) {
		t.Uncounted = append(t.Uncounted, l)
	}
}

// statesOf returns the state of each counter, or nil where the page has none to show.
func (s *Backend) statesOf(counters []counter) []*Limit {
	var peeks []transport.Check
	var indexes []int
	for i, c := range counters {
		if l := c.limit(); c.isCounted && l.Count > 0 && !l.IsUnlimited() && !l.IsBlock() {
			c.peek.Hits = c.terms.Cost
			peeks, indexes = append(peeks, c.peek), append(indexes, i)
		}
	}
	decisions := transport.Peek(s.Node, peeks, time.Now().Add(transport.DefaultTimeout))
	now := time.Now()
	states := make([]*Limit, len(counters))
	for i, d := range decisions {
		if d.By >= 0 {
			states[indexes[i]] = counters[indexes[i]].state(&d, now)
		}
	}
	return states
}

func (c *counter) state(d *transport.Decision, now time.Time) *Limit {
	l := c.limit()
	state := &Limit{
		Limit:     l.Text,
		Parsed:    l.Limit,
		Per:       c.per,
		ResetsAt:  resetTime(l, d, c.terms.UnknownRenewal, now),
		Max:       d.Limit,
		Used:      d.Current,
		Left:      d.Remaining,
		AtMost:    c.terms.DependsOn != "",
		RetryMS:   int64((d.Retry + time.Millisecond - 1) / time.Millisecond),
		LockedOut: d.LockedOut,
	}
	if l.Unit == bucket.Hits && c.terms.Cost > 1 {
		state.Cost = c.terms.Cost
	}
	return state
}

// resetTime returns when the count of a limit returns to zero, or the zero time if that is not
// known. Sliding windows and token buckets recover gradually, so they have no such time.
func resetTime(l *transport.Limit, d *transport.Decision, unknownRenewal bool, now time.Time) time.Time {
	// The counter knows its end, which stays when the billing day or the time zone changes.
	isCounting := d.Reset > 0 && !d.LockedOut && !d.Paused && !d.Blocked
	switch {
	case l.Algorithm == bucket.FixedWindow && isCounting && l.Window.Longest()%time.Minute == 0:
		return now.Add(d.Reset).UTC().Round(time.Minute) // removes the round trip to the holder
	case isCounting && (l.Algorithm == bucket.FixedWindow || l.Algorithm == bucket.FirstHitWindow):
		return now.Add(d.Reset).UTC().Round(time.Second)
	case l.Algorithm == bucket.FixedWindow && !(unknownRenewal && l.IsMonthly()):
		_, end := l.Aligned(now)
		return end.UTC()
	}
	return time.Time{}
}
