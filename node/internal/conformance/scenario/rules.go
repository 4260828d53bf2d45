package scenario

import (
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/conformance/model"
)

func (g *generator) generateRules() {
	for i := range g.between(1, 4) {
		g.Policy.Rules = append(g.Policy.Rules, g.rule(fmt.Sprintf("r%d", i+1)))
	}
	if g.chance(12) {
		g.generateDescriptorRules()
	}
}

func (g *generator) rule(name string) model.Rule {
	r := model.Rule{Name: name}
	g.selectRequests(&r)
	switch {
	case g.chance(4) && (r.Otherwise || len(r.Match) > 0 || len(r.When) > 0):
		r.Unlimited, r.Exempt = true, nil
		return r
	case g.chance(3) && len(r.Match) > 0:
		r.Blocked = true
	case g.chance(35) && g.has("quota"):
		atMost := g.limit()
		atMost.Count, atMost.Burst = 5, 0
		otherwise := atMost
		otherwise.Count = 2
		r.Quota = &model.Quota{From: "quota", AtMost: atMost, Else: otherwise}
	case g.chance(50) && g.has("day"):
		r.Limits, r.RenewsOn = []model.Limit{g.monthly()}, "day"
	default:
		r.Limits = g.limits()
	}
	if g.chance(45) {
		r.Key = g.key()
	}
	if g.has("item") && len(r.Match) == 1 && r.Match[0].Path == "/b/{id}" {
		r.Key = model.Key{"item"}
	}
	r.Shadow = g.chance(15)
	if g.chance(10) {
		r.Denied = g.denied()
		r.Denied.Headers = sometimes(g, 50, []model.Header{{Name: "Denied-By", Placeholder: "rule"}})
	}
	r.FailureMode = sometimes(g, 8, "allow", "deny")
	r.OnSplit = sometimes(g, 5, "full", "share", "deny")
	r.Regions = map[string]string{"full": "all", "share": "local"}[r.OnSplit] // another draw would change all seeds
	if !r.Blocked {
		g.addFeatures(&r)
	}
	return r
}

func (g *generator) selectRequests(r *model.Rule) {
	switch {
	case g.chance(15):
		r.Otherwise = true
	case g.chance(50):
		r.Match = slices.Compact(several(g, 1, 2, g.pattern))
	}
	switch {
	case g.chance(20):
		r.When = []model.Condition{g.condition()}
	case g.chance(12):
		expressions := []string{model.IsBigPage, model.IsWrite, model.IsFromOffice, model.IsOfOrgRed}
		if g.has("plan") {
			expressions = append(expressions, model.IsNotPro)
		}
		if g.has("token") {
			expressions = append(expressions, model.IsTestToken)
		}
		r.WhenCEL = pick(g, expressions...)
	}
	if g.chance(12) {
		r.Exempt = []model.Exemption{g.exemption()}
	}
}

// addFeatures adds what changes how a rule counts.
func (g *generator) addFeatures(r *model.Rule) {
	limits := r.Limits
	if r.Quota != nil {
		limits = []model.Limit{r.Quota.AtMost}
	}
	countsHits := slices.ContainsFunc(limits, func(l model.Limit) bool { return l.Unit == model.Hits })
	hasWindow := slices.ContainsFunc(limits, func(l model.Limit) bool { return l.Window > 0 })
	if countsHits && g.chance(40) {
		r.Cost = g.cost()
	}
	if hasWindow && g.chance(20) {
		r.Outcomes = pick(g,
			&model.Outcomes{Count: []string{"401"}},
			&model.Outcomes{Count: []string{"2xx"}},
			&model.Outcomes{Not: pick(g, []string{"5xx"}, []string{"5xx", "4xx"}, []string{"5xx", "499"})},
			&model.Outcomes{Count: []string{"401"}, Clear: []string{"200"}})
		if canDefer(limits) && g.chance(35) {
			r.Outcomes.NoReserve = true
		}
	}
	switch {
	case hasWindow && g.chance(25):
		r.Lockout = pick(g, seconds(3), seconds(20), seconds(2, 6), seconds(1, 4, 3600))
		r.LockoutResets = g.chance(40)
	case !r.Shadow && g.chance(20):
		r.Delay = pick(g, 500*time.Millisecond, 2*time.Second, 6*time.Second)
	}
	if g.chance(20) {
		r.Overrides = g.overrides(r)
	}
	if slices.ContainsFunc(r.Limits, func(l model.Limit) bool { return l.Unit == model.Concurrent }) {
		r.OnDisconnect = pick(g, "", "cancel", "wait", "wait")
	}
	r.Shared = !r.Shadow && g.chance(1)
}

// canDefer reports whether `reserve: false` is valid for the limits.
func canDefer(limits []model.Limit) bool {
	return !slices.ContainsFunc(limits, func(l model.Limit) bool { return l.Unit == model.Requests || l.Unit == model.Distinct })
}

func seconds(numbers ...int) []time.Duration {
	var durations []time.Duration
	for _, n := range numbers {
		durations = append(durations, time.Duration(n)*time.Second)
	}
	return durations
}

// limits returns limits with different counters.
func (g *generator) limits() []model.Limit {
	var limits []model.Limit
	for range pick(g, 1, 1, 2, 2, 3) {
		limit := g.limit()
		hasTwin := slices.ContainsFunc(limits, func(known model.Limit) bool {
			return known.Window == limit.Window || (known.Unit == model.Distinct && limit.Unit == model.Distinct)
		})
		if !hasTwin {
			limits = append(limits, limit)
		}
	}
	return limits
}

func (g *generator) limit() model.Limit {
	limit := g.rate()
	counted := g.defined("email", "user", "ip")
	switch {
	case g.chance(10):
		return model.Limit{Count: int64(g.between(1, 2)), Unit: model.Concurrent}
	case g.chance(10):
		return model.Limit{Count: int64(g.between(1, 2)), Window: pick(g, seconds(2, 10, 3600)...), Unit: model.Distinct, Of: counted[0]}
	case g.chance(12):
		limit.Unit = model.Requests
	}
	return limit
}

func (g *generator) rate() model.Limit {
	limit := model.Limit{
		Count:     pick[int64](g, 1, 2, 2, 3, 3, 4, 5, 8, 12),
		Window:    pick(g, seconds(1, 2, 2, 5, 5, 10, 3600)...),
		Algorithm: sometimes(g, 55, model.FixedWindow, model.FirstHitWindow, model.TokenBucket),
	}
	if limit.Algorithm == model.TokenBucket {
		limit.Burst = sometimes[int64](g, 50, 1, 2, 6)
	}
	if limit.Algorithm == model.FixedWindow && g.chance(35) {
		limit.Window = pick(g, model.Day, model.Week, model.Month)
		limit.TimeZone = sometimes(g, 20, append(TimeZones, "UTC")...)
	}
	return limit
}

func (g *generator) monthly() model.Limit {
	zone := sometimes(g, 20, append(TimeZones, "UTC")...)
	return model.Limit{Count: pick[int64](g, 1, 2, 3, 5), Window: model.Month, Algorithm: model.FixedWindow, TimeZone: zone}
}

func (g *generator) cost() *model.Cost {
	switch {
	case g.chance(25):
		return &model.Cost{Hits: int64(g.between(2, 3))}
	case g.chance(20):
		return &model.Cost{ByPattern: []model.PatternCost{
			{Pattern: model.Pattern{Path: "/a"}, Hits: 2},
			{Pattern: model.Pattern{Path: "/a.json"}, Hits: 1},
			{Pattern: model.Pattern{Method: pick(g, "POST", "DELETE"), Path: "/"}, Hits: 3}}}
	}
	sources := slices.Concat(from(model.FromHeader, "X-Cost"), from(model.FromQuery, "count"), from(model.FromJSON, "n"),
		from(model.FromForm, "amount"), from(model.FromExpression, model.TwiceN), from(model.FromExpression, model.PriceOfSize))
	if g.has("plan") {
		sources = append(sources, from(model.FromExpression, model.PriceOfPlan)...)
	}
	cost := &model.Cost{
		From:    new(pick(g, sources...)),
		Default: sometimes[int64](g, 50, 1, 2),
		Max:     sometimes[int64](g, 50, 2, 3),
		Answer:  sometimes(g, 50, "header", "json", "size", "expr"),
	}
	if cost.Answer != "" && g.chance(30) {
		cost.From, cost.Max = nil, 0
	}
	cost.IsFreeIfSilent = cost.Answer == "header" && cost.Default == 0 && g.chance(60)
	return cost
}

// overrides returns overrides for the attributes that the rule counts by.
func (g *generator) overrides(r *model.Rule) []model.Override {
	key := r.Key
	if len(key) == 0 {
		key = g.Policy.Key
	}
	var candidates, overrides []model.Override
	if slices.Contains(key, "user") || slices.Contains(key, "user+ip") {
		for _, user := range []string{"ann", "corp-*", "corp-7"} {
			candidates = append(candidates, model.Override{Attribute: "user", Value: user})
		}
	} else if slices.Contains(key, "ip") {
		for _, network := range []string{"203.0.113.0/24", "203.0.113.5"} {
			candidates = append(candidates, model.Override{Attribute: "ip", Value: network})
		}
	}
	for _, o := range candidates {
		if g.chance(85) {
			o.Limits = g.replacementFor(r)
		}
		if g.chance(25) {
			o.Until = g.start.Truncate(time.Second).Add(pick(g, seconds(3, 8)...))
		}
		if g.chance(60) {
			overrides = append(overrides, o)
		}
	}
	if len(overrides) == 1 { // the manual does not rank a negation against other overrides
		overrides[0].Not = g.chance(30)
	}
	return overrides
}

// replacementFor returns the limits of an override. Most keep the counter of one of the rule's.
func (g *generator) replacementFor(r *model.Rule) []model.Limit {
	limit := g.rate()
	own := r.Limits
	if r.Quota != nil {
		own = []model.Limit{r.Quota.Else}
	}
	if len(own) > 0 && g.chance(75) {
		if like := pick(g, own...); like.Window > 0 {
			limit = model.Limit{Count: limit.Count, Window: like.Window, Algorithm: like.Algorithm}
			if limit.Count%2 == 0 && like.Window != model.Month {
				limit.Algorithm = model.SlidingWindow // which names none, so it is inherited
			}
		}
	}
	return []model.Limit{limit}
}

func (g *generator) generateDescriptorRules() {
	descriptors := [][]model.DescriptorEntry{
		{{Name: "to"}},
		{{Name: "to", Value: "555*", Together: g.chance(50)}},
		{{Name: "kind", Value: "ads"}, {Name: "to"}},
	}
	for i, descriptor := range descriptors {
		r := model.Rule{Name: fmt.Sprintf("d%d", i+1), Descriptor: descriptor, EnvoyName: sometimes(g, 20, "messages")}
		r.Limits = []model.Limit{g.rate()}
		if i == 2 {
			r.Replaces = sometimes(g, 50, "d1")
		}
		if i == 0 || g.chance(60) {
			g.Policy.Rules = append(g.Policy.Rules, r)
		}
	}
}
