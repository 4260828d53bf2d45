package ledger

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
)

// A generator draws scenarios. They have few callers and small limits, so that requests meet.
type generator struct{ *rand.Rand }

func (g generator) between(low, high int) int { return low + g.IntN(high-low+1) }

func (g generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func pick[T any](g generator, from ...T) T { return from[g.IntN(len(from))] }

// trafficTime is how long clients keep arriving.
const trafficTime = 4000

func generate(seed uint64) *scenario {
	g := generator{rand.New(rand.NewPCG(seed, 0))}
	s := g.scenarioWithAllDoors()
	s.letApplicationsWait()
	if g.oneIn(3) {
		g.suspendLimits(s)
	}
	return s
}

// scenarioWithAllDoors draws a scenario in which some paths have the doors that a whole path must use.
func (g generator) scenarioWithAllDoors() *scenario {
	s := g.scenario(proxyDoor, proxyDoor, proxyDoor, embeddedDoor, ticketDoor, envoyDoor)
	doors := map[string]door{}
	for i := range s.Requests {
		q := &s.Requests[i]
		if _, isDrawn := doors[q.Path]; !isDrawn {
			doors[q.Path] = pick(g, clientDoor, wrappedDoor, proxyDoor, proxyDoor, proxyDoor)
		}
		if d := doors[q.Path]; d == clientDoor || (d == wrappedDoor && g.oneIn(2)) {
			q.Door = d
		}
	}
	if g.oneIn(2) {
		g.addItems(s)
	}
	return s
}

// scenario draws a scenario whose bursts each use one of the doors.
func (g generator) scenario(doors ...door) *scenario {
	s := &scenario{Nodes: pick(g, 1, 3, 3), Latency: pick[millis](g, 0, 1, 5)}
	if g.oneIn(4) {
		s.Midnight = millis(g.between(1, trafficTime))
	}
	for i := range g.between(2, 4) {
		path := fmt.Sprintf("/p%d", i)
		rules := g.rules(path)
		s.Rules = append(s.Rules, rules...)
		for range g.between(2, 5) {
			s.Requests = append(s.Requests, g.burst(s, rules, pick(g, doors...))...)
		}
	}
	for range g.IntN(4) {
		e := event{
			At:   millis(g.IntN(trafficTime)),
			Verb: pick(g, reset, reset, block, push, backendDown),
			Node: g.IntN(s.Nodes),
			User: g.user(),
			For:  millis(g.between(100, 1500)),
		}
		e.Slots = e.Verb == reset && e.At%2 == 0
		s.Events = append(s.Events, e)
	}
	if g.oneIn(2) {
		g.addSockets(s)
	}
	slices.SortStableFunc(s.Requests, func(a, b request) int { return cmp.Compare(a.At, b.At) })
	return s
}

func (g generator) user() string { return fmt.Sprintf("u%d", g.IntN(5)) }

func (g generator) ip() string { return fmt.Sprintf("198.51.100.%d", 1+g.IntN(3)) }

// rules returns the rules of one path. Their keys differ, so that their holders can.
func (g generator) rules(path string) []rule {
	keys := []string{"ip", "user", "everyone"}
	g.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	var rules []rule
	for _, key := range keys[:pick(g, 1, 1, 2, 2, 3)] {
		r := g.rule(key)
		r.Name, r.Path = path[1:]+"-"+key, path
		r.Shadow = len(rules) > 0 && r.Delay == 0 && g.oneIn(8)
		rules = append(rules, r)
	}
	return rules
}

func (g generator) rule(key string) rule {
	r := rule{Key: key, Count: g.between(2, 20), Lockout: key != "everyone" && g.oneIn(2)}
	switch g.IntN(10) {
	case 0:
		r.Outcome = pick(g, 200, 401)
	case 1:
		r.Outcome, r.NoReserve = 401, true
	case 2:
		r.Concurrent, r.Count, r.Lockout = g.between(1, 3), 100, false
		r.Renews, r.Delay = g.oneIn(2), pick[millis](g, 0, 0, 1000)
		r.OutwaitsClient = r.Concurrent != 2
	case 3:
		r.Estimate, r.Count = 100, 100*g.between(3, 30)
		r.Outcome = pick(g, 0, 200)
	case 4:
		if key != "user" {
			r.Distinct, r.Count, r.Outcome = true, g.between(2, 3), pick(g, 0, 401, 401)
		}
	case 5, 8:
		r.Delay, r.Count, r.Lockout = 1000, g.between(1, 4), false
	case 6:
		r.Count, r.Lockout = 100_000, false // large enough for leases
	case 7:
		r.BySize, r.Count = true, uploadSize*g.between(3, 30)
		r.Outcome = pick(g, 0, 200)
	}
	return r
}

// burst returns requests that arrive together, mostly from one caller.
func (g generator) burst(s *scenario, rules []rule, d door) []request {
	first := request{At: millis(g.IntN(trafficTime)), Path: rules[0].Path, IP: g.ip(), User: g.user(), Door: d, SignedIn: g.oneIn(2)}
	first.Uploads = slices.ContainsFunc(rules, func(r rule) bool { return r.BySize })
	spread, isCalm := pick(g, 1, 1, 20, 500), g.oneIn(2)
	size := pick(g, 1, 3, 3, 8, 24)
	if rules[0].Count > 10_000 {
		size *= 4
	}
	requests := make([]request, size)
	for i := range requests {
		q := first
		q.At += millis(g.IntN(spread))
		q.Node = g.IntN(s.Nodes)
		q.Status, q.Cost, q.Think = 200, g.between(1, 150), pick[millis](g, 0, 30, 300)
		if !isCalm {
			g.disturb(&q)
		}
		requests[i] = q
	}
	return requests
}

func (g generator) disturb(q *request) {
	q.Status = pick(g, 200, 200, 401, 500)
	if g.oneIn(4) {
		q.IP, q.User = g.ip(), g.user()
	}
	if g.oneIn(4) {
		q.Stream = pick[millis](g, 200, 4000) // the longer one must renew its slot
	}
	switch g.IntN(10) {
	case 0:
		q.ClientLeaves = beforeResponse
	case 1:
		q.ClientLeaves, q.Stream = duringResponse, 1000
	case 2:
		q.ClientLeaves, q.LeavesAfter = atAnyTime, pick[millis](g, 0, 3, 10, 30, 400)
	case 3:
		q.BackendFails = beforeResponse
	case 4:
		q.BackendFails, q.Stream = duringResponse, 200
	}
}
