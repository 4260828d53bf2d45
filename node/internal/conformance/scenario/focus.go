package scenario

import (
	"net/netip"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/conformance/model"
)

// Some behavior shows only if several choices agree: the rules, the caller, the integration and the
// order of the steps. Chance finds it once in a thousand scenarios. A focus fixes those choices and
// leaves the others to chance, so that even a short run gets there.

// focusEvery is how many seeds there are for each one that has a focus. The focuses take turns.
const focusEvery = 3

// A focus sets the rules of a plain policy, and returns the function that makes each of its steps.
type focus func(*generator) (nextStep func() Step)

var focuses = []focus{
	(*generator).focusOnRollback,
	(*generator).focusOnOverriddenLockout,
	(*generator).focusOnUntrustedHeaders,
	(*generator).focusOnQueue,
	(*generator).focusOnDistinctValues,
	(*generator).focusOnResponses,
	(*generator).focusOnMessages,
	(*generator).focusOnLastAttempt,
	(*generator).focusOnOverlappingTokens,
	(*generator).focusOnSpellings,
}

// focusedClient is the address of the caller in a focused scenario.
const focusedClient = "203.0.113.5"

func (g *generator) generateFocused(f focus) {
	p := &g.Policy
	p.Name, p.Key, p.QuotaPage = "generated", model.Key{"ip"}, "/rate_limit"
	p.ClientIP = &model.ClientIP{TrustedProxies: []string{gatewayAddress}}
	p.CountDenied = g.chance(10)
	p.TimeZone = sometimes(g, 30, TimeZones...)
	g.define(100, "user", from(model.FromHeader, "X-User-Id"))
	g.define(100, "quota", from(model.FromHeader, "X-Quota"))
	g.define(100, "day", from(model.FromHeader, "X-Billing-Day"))
	nextStep := f(g)
	g.generateResponses()
	for range g.between(10, 16) {
		step := nextStep()
		step.Node = g.random.IntN(Nodes)
		g.Steps = append(g.Steps, step)
	}
}

// gatewayRequest returns a request of the focused client that has come through the gateway.
func gatewayRequest(path string, headers ...model.Field) model.Request {
	return model.Request{
		Method: "GET", Host: "api.example.com", Path: path, Peer: netip.MustParseAddr(gatewayAddress),
		Headers: append(model.Fields{{Name: "X-Forwarded-For", Value: focusedClient}}, headers...),
	}
}

// sendVia is like send, but takes an integration that sees the response.
func (g *generator) sendVia(r model.Request, integrations ...model.Integration) *Send {
	s := g.send(r)
	s.Via = pick(g, integrations...)
	s.StaysInFlight, s.InBurst = g.chance(15), g.chance(40)
	return s
}

func (g *generator) rateOf(count int64, windows ...int) model.Limit {
	algorithm := pick(g, model.SlidingWindow, model.FixedWindow, model.FirstHitWindow, model.TokenBucket)
	return model.Limit{Count: count, Window: pick(g, seconds(windows...)...), Algorithm: algorithm}
}

// focusOnRollback lets one rule deny requests for which another has spent several hits. Requests to
// another path then show what that rule has left.
func (g *generator) focusOnRollback() func() Step {
	tight := model.Rule{Name: "tight", Match: []model.Pattern{{Path: "/a"}}, Limits: []model.Limit{g.rateOf(1, 3600)}}
	tight.Key = sometimes(g, 70, model.Key{model.Everyone})
	tight.Limits[0].Unit = sometimes(g, 50, model.Requests)
	costly := model.Rule{Name: "costly", Limits: []model.Limit{g.rateOf(10, 3600)}, Cost: &model.Cost{Hits: int64(g.between(2, 3))}}
	if g.chance(25) {
		costly.Cost = &model.Cost{Default: costly.Cost.Hits, Answer: "header"}
	}
	g.Policy.Rules = []model.Rule{tight, costly}
	return func() Step { return Step{Send: g.send(gatewayRequest(pick(g, "/a", "/a", "/a", "/c")))} }
}

// focusOnSpellings sends each spelling of a route in turn, and requests that its rule skips. Another rule names /a.json.
func (g *generator) focusOnSpellings() func() Step {
	route := model.Rule{Name: "route", Match: []model.Pattern{{Method: "GET", Path: pick(g, "/a", "/a/")}}, Limits: []model.Limit{g.rateOf(4, 3600)}}
	route.Key = model.Key{"user"}
	g.Policy.Rules = []model.Rule{route, {Name: "rest", Otherwise: true, Limits: []model.Limit{g.rateOf(30, 3600)}}}
	own := model.Rule{Name: "own", Match: []model.Pattern{{Path: "/a.json"}}, Limits: []model.Limit{g.rateOf(20, 3600)}}
	g.Policy.Rules = append(g.Policy.Rules, own)
	user := model.Field{Name: "X-User-Id", Value: valuesOf["user"][0]}
	form := gatewayRequest("/a/", user)
	form.Method, form.Form = "POST", model.Fields{{Name: model.MethodOverrideParameter, Value: "GET"}}
	requests := []model.Request{form, gatewayRequest("/a/")}
	for _, path := range []string{"/a", "/A", "/a.json", "/a.xml", "/a.js", "/index.php/a"} {
		requests = append(requests, gatewayRequest(path, user))
	}
	first := g.random.IntN(len(requests))
	return func() Step {
		send := g.send(requests[(first+len(g.Steps))%len(requests)])
		if g.chance(30) {
			send.Response.Status = 404
		}
		return Step{Send: send}
	}
}

// focusOnOverriddenLockout lets a caller exceed an override, from the file or from an operator, of a
// rule with a lockout.
func (g *generator) focusOnOverriddenLockout() func() Step {
	own := g.rateOf(int64(g.between(3, 5)), 2, 5)
	replacement := own
	replacement.Count = int64(g.between(1, 2))
	if g.chance(30) {
		replacement = g.rateOf(replacement.Count, 1, 10)
	}
	rule := model.Rule{Name: "locking", Limits: []model.Limit{own}, Lockout: pick(g, seconds(20), seconds(7, 30))}
	rule.LockoutResets = g.chance(40)
	if g.chance(40) {
		rule.Overrides = []model.Override{{Attribute: "ip", Value: pick(g, focusedClient, "203.0.113.0/24"), Limits: []model.Limit{replacement}}}
	} else {
		set := &model.Command{Verb: model.SetOverride, Key: model.Field{Name: "ip", Value: focusedClient}, Limits: []model.Limit{replacement}}
		set.KeepOthers = g.chance(25)
		g.Steps = append(g.Steps, Step{Command: set})
	}
	g.Policy.Rules = []model.Rule{rule}
	return func() Step {
		if g.chance(15) {
			return Step{Pause: pick(g, seconds(1, 2)...)}
		}
		return Step{Send: g.send(gatewayRequest("/a"))}
	}
}

// focusOnUntrustedHeaders lets clients send the gateway's headers to the proxy themselves.
func (g *generator) focusOnUntrustedHeaders() func() Step {
	rule := model.Rule{Name: "plan", Limits: []model.Limit{g.monthly()}, RenewsOn: "day"}
	if g.chance(40) {
		atMost, otherwise := rule.Limits[0], rule.Limits[0]
		atMost.Count, otherwise.Count = 5, 2
		rule.Limits, rule.Quota = nil, &model.Quota{From: "quota", AtMost: atMost, Else: otherwise}
	}
	if g.chance(30) {
		rule.Cost = &model.Cost{From: &model.Source{Kind: model.FromHeader, Name: "X-Cost"}, Default: 2}
	}
	g.Policy.Rules = []model.Rule{rule}
	headers := []model.Field{
		{Name: "X-Billing-Day", Value: pick(g, "2", "15", "2026-03-20")},
		{Name: "X-Quota", Value: pick(g, "1", "3", "50")},
		{Name: "X-Cost", Value: "1"},
	}
	direct := gatewayRequest("/a", headers...)
	direct.Peer = netip.MustParseAddr("198.51.100.7")
	requests := []model.Request{direct, direct, gatewayRequest("/a", headers...)}
	return func() Step { return Step{Send: g.sendVia(pick(g, requests...), model.Proxy, model.BeginEnd)} }
}

// focusOnQueue sends more than a rule with delay allows, one by one and in bursts.
func (g *generator) focusOnQueue() func() Step {
	rule := model.Rule{Name: "queue", Limits: []model.Limit{g.rateOf(pick[int64](g, 1, 2, 4), 1)}}
	rule.Delay = pick(g, 500*time.Millisecond, 1500*time.Millisecond)
	if rule.Limits[0].Count > 1 && g.chance(30) {
		rule.Cost = &model.Cost{Hits: 2}
	}
	g.Policy.Rules = []model.Rule{rule}
	return func() Step {
		if g.chance(25) {
			return Step{Pause: pick(g, 100*time.Millisecond, 300*time.Millisecond)}
		}
		send := g.sendVia(gatewayRequest("/a"), model.Proxy, model.Middleware, model.BeginEnd)
		send.Obeys = false // the queue waits already
		return Step{Send: send}
	}
}

// focusOnDistinctValues fills a distinct limit, and looks at it with counted and with new values.
func (g *generator) focusOnDistinctValues() func() Step {
	limit := model.Limit{Count: int64(g.between(1, 2)), Window: time.Hour, Unit: model.Distinct, Of: "user"}
	rule := model.Rule{Name: "accounts", Limits: []model.Limit{limit}, Lockout: sometimes(g, 25, seconds(3))}
	rule.Outcomes = sometimes(g, 30, &model.Outcomes{Count: []string{"401"}})
	g.Policy.Rules = []model.Rule{rule}
	users := slices.Concat(valuesOf["user"], []string{""})
	return func() Step {
		var headers []model.Field
		if user := pick(g, users...); user != "" {
			headers = append(headers, model.Field{Name: "X-User-Id", Value: user})
		}
		send := g.send(gatewayRequest("/a", headers...))
		send.ChecksViews = g.chance(30)
		return Step{Send: send}
	}
}

// focusOnResponses lets requests overlap under a rule that counts by the response, with or without a
// reservation. An operator may reset the caller while it holds concurrency slots.
func (g *generator) focusOnResponses() func() Step {
	rule := model.Rule{Name: "errors", Limits: []model.Limit{g.rateOf(pick[int64](g, 2, 3, 5), 3600)}}
	rule.Outcomes = &model.Outcomes{Count: []string{pick(g, "401", "2xx")}, NoReserve: g.chance(75)}
	rule.Cost = sometimes(g, 60, &model.Cost{Hits: 2}, &model.Cost{Default: 2, Answer: "header"})
	rule.Lockout = sometimes(g, 25, seconds(3))
	g.Policy.Rules = []model.Rule{rule}
	hasSlots := g.chance(40)
	if hasSlots {
		slots := model.Rule{Name: "slots", Limits: []model.Limit{{Count: 2, Unit: model.Concurrent}}}
		g.Policy.Rules = append(g.Policy.Rules, slots)
	}
	return func() Step {
		switch {
		case g.chance(25):
			return Step{Finish: true}
		case hasSlots && g.chance(20):
			key := model.Field{Name: "ip", Value: focusedClient}
			return Step{Command: &model.Command{Verb: model.Reset, Key: key, Rule: "slots", Slots: g.chance(50)}}
		}
		send := g.sendVia(gatewayRequest("/a"), model.Proxy, model.Middleware)
		send.StaysInFlight, send.ChecksViews = g.chance(50), g.chance(25)
		return Step{Send: send}
	}
}

// focusOnLastAttempt uses up a limit that outlasts its lockout, which resets it. The caller may wait without
// being denied, and an operator may step in.
func (g *generator) focusOnLastAttempt() func() Step {
	limit := g.rateOf(pick[int64](g, 1, 2, 2), 3600)
	rule := model.Rule{Name: "login", Limits: []model.Limit{limit}, Lockout: pick(g, seconds(3), seconds(3, 5)), LockoutResets: true}
	rule.Outcomes = sometimes(g, 40, &model.Outcomes{Count: []string{"2xx"}, NoReserve: g.chance(30)})
	if limit.Count == 2 {
		rule.Cost = sometimes(g, 30, &model.Cost{Hits: 2})
	}
	g.Policy.Rules = []model.Rule{rule}
	raised := limit
	raised.Count += 2
	key := model.Field{Name: "ip", Value: focusedClient}
	return func() Step {
		switch {
		case g.chance(35):
			return Step{Pause: pick(g, seconds(2, 4)...)}
		case g.chance(15):
			raise := &model.Command{Verb: model.SetOverride, Key: key, Limits: []model.Limit{raised}}
			return Step{Command: pick(g, raise, &model.Command{Verb: model.Unblock, Key: key})}
		}
		send := g.send(gatewayRequest("/a"))
		send.ChecksViews = g.chance(30)
		return Step{Send: send}
	}
}

// focusOnOverlappingTokens lets a token bucket refill between reservations that are far above their costs.
func (g *generator) focusOnOverlappingTokens() func() Step {
	limit := model.Limit{Count: 300, Window: time.Minute, Algorithm: model.TokenBucket}
	g.Policy.Rules = []model.Rule{{Name: "tokens", Limits: []model.Limit{limit}, Cost: &model.Cost{Default: 40, Answer: "header"}}}
	return func() Step {
		switch {
		case g.chance(25):
			return Step{Pause: pick(g, 300*time.Millisecond, time.Second)}
		case g.chance(35):
			return Step{Finish: true}
		}
		send := g.sendVia(gatewayRequest("/a"), model.Proxy, model.Middleware)
		send.StaysInFlight = g.chance(80)
		return Step{Send: send}
	}
}
