//go:build e2e

package oracle

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
)

var (
	// callerNames are those of the table, one that it lacks, and none.
	callerNames     = []string{"ann", "ann", "bob", "bob", "cy", "dee", "eve", "Ann", "", "", ""}
	clientAddresses = []string{"203.0.113.5", "203.0.113.5", "203.0.113.77", "198.51.100.7", "2001:db8:1:1::1", "2001:db8:1:2::1"}
	routes          = []string{
		"GET /", "GET /items/7", "GET /items/8", "GET /search", "GET /search", "POST /login", "POST /login", "POST /login",
		"POST /items/7", "HEAD /search", "GET /healthz", "GET /Search", "GET /items/a%20b", "GET /search/",
	}
)

func (g *generator) generateSteps() {
	g.addPolicyCommands()
	// A callback has one way of saying that there is no user.
	leavesOut := g.chance(50)
	for range 10 {
		r := g.request(leavesOut)
		for range g.between(1, 5) {
			again := *r
			again.headers, again.attributes, again.session = maps.Clone(r.headers), maps.Clone(r.attributes), maps.Clone(r.session)
			again.status, again.cost = pick(g, 200, 200, 200, 401, 401, 404, 500), g.between(1, 4)
			g.steps = append(g.steps, step{request: &again})
		}
		if g.chance(30) {
			g.addOperatorCommand()
		}
	}
	if !g.via.isMiddleware() {
		g.addDirectChecks()
	}
	g.addReports()
}

func (g *generator) request(leavesOut bool) *request {
	r := &request{headers: map[string]string{}, attributes: map[string]string{}}
	r.method, r.target, _ = strings.Cut(pick(g, routes...), " ")
	query := url.Values{}
	address := pick(g, clientAddresses...)
	r.attributes["ip"] = address
	if g.chance(85) {
		r.headers[pick(g, "X-Forwarded-For", "X-Forwarded-For", "X-Forwarded-For", "X-Real-Ip")] = address
	}
	name := pick(g, callerNames...)
	sent := name
	if len(g.supplied) > 0 {
		r.session = g.session(name, address, leavesOut)
		// The application knows the user. Whatever the client sends besides is forged.
		if sent = ""; g.chance(25) || (name == "" && g.chance(60)) {
			sent = pick(g, "ann", "bob")
		}
	}
	if sent != "" {
		g.sendCustomer(r, query, sent)
	}
	for _, attribute := range []string{"plan", "quota", "started"} {
		value := pick(g, map[string][]string{
			"plan":    {"pro", "pro", "free", "team"},
			"quota":   {"2", "4", "1200", "many"},
			"started": {"2020-01-31", "2090-03-15T00:00:00Z", "15"},
		}[attribute]...)
		// A header that the policy does not read must change nothing.
		source, _ := g.attributes()[attribute].(object)
		if (source["header"] != nil && g.chance(60)) || g.chance(5) {
			r.headers[headerOf[attribute]] = value
			r.attributes[attribute] = value
		}
	}
	if n := pick(g, "1", "3", "9", "1.5", "x"); g.chance(50) {
		query.Set("n", n)
		r.headers["X-Units"], r.attributes["X-Units"] = n, n
	}
	if g.chance(20) {
		r.headers["X-Agent"], r.attributes["x-agent"] = "a bot", "a bot"
	}
	if r.method == "POST" {
		n := fmt.Sprint(g.between(1, 5))
		r.headers["Content-Type"], r.body, r.attributes["n"] = "application/json", `{"n":`+n+`}`, n
	}
	if len(query) > 0 {
		r.target += "?" + query.Encode()
	}
	return r
}

// session returns what the callback gives for a user, or for a visitor without a name.
func (g *generator) session(name, address string, leavesOut bool) object {
	session := object{}
	for _, attribute := range g.supplied {
		switch {
		case attribute == "ip":
			session["ip"] = address
		case name != "":
			session[attribute] = map[string]string{"customer": name, "plan": pick(g, "pro", "free")}[attribute]
		case !leavesOut:
			session[attribute] = nil
		}
	}
	return session
}

// sendCustomer puts the name where the policy reads it.
func (g *generator) sendCustomer(r *request, query url.Values, name string) {
	r.attributes["customer"] = name
	source := g.attributes()["customer"]
	if alternatives, ok := source.([]any); ok {
		source = pick(g, alternatives...)
	}
	for _, kind := range slices.Sorted(maps.Keys(source.(object))) {
		switch place := fmt.Sprint(source.(object)[kind]); kind {
		case "header":
			r.headers[place] = name
		case "bearer":
			r.headers[place] = "Bearer " + name
		case "cookie":
			r.headers["Cookie"] = place + "=" + name
		case "query":
			query.Set(place, name)
		}
	}
}

// addDirectChecks adds checks with their own key and limits, over HTTP and with stint check.
func (g *generator) addDirectChecks() {
	limits := []string{g.limit(4, 10), pick(g, g.limit(5, 10), "20/day fixed_window", "20/month fixed_window renews_on=15")}
	for range 8 {
		check := object{"key": "account:42", "limits": limits}
		g.maybe(70, check, "hits", 0, 2, 3, 4, 11, -1)
		maps.Copy(check, pick(g, nil, nil, nil,
			object{"id": "once"},
			object{"id": "job", "reserve": true},
			object{"id": "job", "settle": true},
			object{"charge": true},
			object{"limits": []string{"10/60"}}))
		g.steps = append(g.steps, step{check: check})
	}
	g.addCommand(asJSON, slices.Concat([]string{"check", "account:42", "--json", "--timeout=10s", fmt.Sprint("--hits=", g.between(0, 4))}, limits)...)
}
