package policy

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/work"
)

// A spelling protects a route, and never changes a bill. This file finds what a plan owes to a spelling or to an
// unclear method. That is marked as assumed, and a spelling's hits are only reserved: see [work.Spelling].

// A ground is the reason why a rule or a price applies to a request.
type ground uint8

const (
	asSent          ground = iota
	byUnclearMethod        // a POST names another method, and Stint cannot tell which
	bySpelling
	byAssetSuffix // a spelling that is more likely a static file
)

// cause returns what a bill says about hits on this ground.
func (g ground) cause() lifetime.Cause {
	switch g {
	case asSent:
		return ""
	case byUnclearMethod:
		return lifetime.CostUnreadable
	}
	return lifetime.Spelling
}

// groundOf returns the ground of a rule that matches the request. exact has the targets that it fits exactly.
func (plan *Plan) groundOf(rule *Rule, exact pathSet) ground {
	l := &plan.lookup
	if exact&1 != 0 {
		return asSent
	}
	matched, found := l.Matched, bySpelling
	for i := range l.Targets {
		l.Matched = &l.Targets[i]
		fits := false
		l.Matched.AsSent(func() {
			_, fit := l.BestFit(rule.Patterns, rule.When, callers.Possibly)
			fits = fit == pattern.Exact
		})
		switch {
		case fits && l.Matched.IsMethodUnclear:
			found = min(found, byUnclearMethod)
		case fits:
			found = asSent
		}
	}
	l.Matched = matched
	return found
}

// assetSuffix returns the suffix of a static file that the request has, if the integration will see whether it is one.
func (plan *Plan) assetSuffix() string {
	if plan.seesResponse == 0 || plan.stream != nil {
		return ""
	}
	for i := range plan.lookup.Targets {
		if suffix := plan.lookup.Targets[i].AssetSuffix(); suffix != "" {
			return suffix
		}
	}
	return ""
}

func (plan *Plan) fitAssets(fit bool) {
	for i := range plan.lookup.Targets {
		plan.lookup.Targets[i].FitAssets(fit)
	}
}

// applyToAsset applies a rule that does not match the request, if it does so with the suffix of a static file.
func (plan *Plan) applyToAsset(rule *Rule, now bucket.Instant) (isApplied bool) {
	if plan.assetSuffix() == "" {
		return false
	}
	plan.fitAssets(true)
	defer plan.fitAssets(false)
	m, _, ok := plan.matchesAny(rule)
	if ok {
		plan.applyOn(byAssetSuffix, rule, m, 0, now)
	}
	return ok
}

// applyOn is apply for a rule that may not match the request as it was sent.
func (plan *Plan) applyOn(g ground, rule *Rule, m *pattern.Pattern, paths pathSet, now bucket.Instant) {
	plan.ground = g
	plan.apply(rule, m, paths, now)
	plan.ground = asSent
}

// A price is the ground of a contribution's cost, and what that is without spellings.
type price struct {
	ground     ground
	hitsAsSent uint32
}

// priceByPattern returns the cost of a rule that has prices for patterns.
func (plan *Plan) priceByPattern(rule *Rule) (hits uint32, p price) {
	l := &plan.lookup
	prices := rule.Cost.OfPath(l)
	hits, p.hitsAsSent = prices.Highest, prices.AsSent
	switch {
	case prices.Highest > prices.AsSent:
		p.ground = bySpelling
	case prices.AsSent > prices.Certain:
		p.ground = byUnclearMethod
	}
	if plan.ground != byAssetSuffix && plan.assetSuffix() != "" {
		plan.fitAssets(true)
		if asRoute := rule.Cost.OfPath(l).Highest; asRoute > hits {
			hits, p = asRoute, price{byAssetSuffix, hits}
		}
		plan.fitAssets(false)
	}
	return hits, p
}

// noteGrounds marks what a contribution assumes, and lets the response take back what a spelling has added.
func (plan *Plan) noteGrounds(c *contribution, m *pattern.Pattern, p price) {
	if plan.stream != nil || (c.limits[0].IsBlock() && plan.ground != byAssetSuffix) {
		return
	}
	c.choice = cmp.Or(c.choice, plan.ground.cause(), p.ground.cause())
	if plan.seesResponse == 0 || max(plan.ground, p.ground) < bySpelling {
		return
	}
	s := &work.Spelling{CountsNotFound: c.limitsGuesses() || plan.mayHaveGuess(m)}
	if r := plan.lookup.Request; !c.limitsGuesses() {
		s.Redirects = slices.Concat(work.RedirectsTo(r.Host, r.URI), work.RedirectsTo(r.Host, request.AliasOf(r)))
	}
	switch {
	case plan.ground == byAssetSuffix:
		s.Asset, s.ServedSuffixes = plan.assetSuffix(), &c.rule.servedSuffixes
		_, isServed := s.ServedSuffixes.Load(s.Asset)
		s.IsUnreserved = !isServed
	case plan.ground == bySpelling:
	case p.ground == byAssetSuffix:
		s.Asset, s.HitsAsSent, s.IsUnreserved = plan.assetSuffix(), int64(p.hitsAsSent), true
	default:
		s.HitsAsSent = int64(p.hitsAsSent)
	}
	own := *cmp.Or(c.settling, new(cost.SettlementRule))
	own.Spelling = s
	c.settling = &own
}

// limitsGuesses reports whether the rule counts failures or has a lockout. A 404 or a redirect may be such a failure.
func (c *contribution) limitsGuesses() bool {
	o := &c.rule.Outcomes
	countsFailures := o.Lists(http.StatusNotFound) || !o.Count(http.StatusOK) || len(o.Clear) > 0 || (o.Not && !o.Count(http.StatusFound))
	return countsFailures || slices.ContainsFunc(c.limits, func(l transport.Limit) bool { return l.LocksOut() })
}

// mayHaveGuess reports whether the request has a part that its caller chooses, as /Reset/TOKEN and /Verify?code=1 do.
// The route itself may answer such a request with 404.
func (plan *Plan) mayHaveGuess(m *pattern.Pattern) bool {
	l := &plan.lookup
	isInPath := plan.ground >= bySpelling && m != nil && m.LeavesChoice(l.Matched)
	return isInPath || strings.Contains(l.Request.URI, "?") || l.MayHaveBody()
}

// spareAsset keeps the last check from denying a static file for what its namesake has spent or costs.
//
// /app.js must load although /app is at its limit, and only the response shows that /search.css is no stylesheet. So
// a rule checks such requests only once this process has seen its route answer one with that suffix. That first one is
// charged afterward.
func (plan *Plan) spareAsset(last *transport.Check, s *work.Spelling) {
	switch {
	case s == nil || !s.IsUnreserved:
	case s.HitsAsSent > 0:
		if deferred := last.Hits - s.HitsAsSent; deferred > 0 {
			plan.settlings[len(plan.settlings)-1].deferredHits = deferred
			last.Hits = s.HitsAsSent
		}
	default:
		s.Lifted = last.Limits
		last.Limits = unlimitedInPlaceOf(last.Limits)
		for i := range last.Limits {
			last.Limits[i].Text = last.Limits[i].Limit.String() // a client sends the text
		}
		last.Unavailable, last.OnSplit, last.Tenant = transport.Allow, transport.SplitDefault, nil
	}
}

// IsForAsset reports whether a check limits nothing, and only waits to see whether the response is a static file.
func (plan *Plan) IsForAsset(check int) bool {
	s := plan.spellingAt(check)
	return s != nil && s.Lifted != nil
}

// spellingAt returns the spelling of a check, or nil.
func (plan *Plan) spellingAt(check int) *work.Spelling {
	if check >= len(plan.settlings) || plan.settlings[check].SettlementRule == nil {
		return nil
	}
	return plan.settlings[check].Spelling
}
