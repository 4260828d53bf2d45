package ticket

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

func TestARequestThatLacksWhatThePolicyReadsSpendsNothing(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		begin := func(version, user string) Verdict {
			headers := Headers{readsEntry: {version}, "X-User-Id": {user}, "Authorization": {""}}
			return c.begin(d, Request{Method: "GET", Path: "/plain", Peer: "127.0.0.1", Headers: headers, Peek: version == ""})
		}
		var current string
		for _, stale := range []string{"", "older"} {
			v := begin(stale, "")
			if v.Status != http.StatusNoContent || v.Reads == nil || !slices.Contains(v.Reads.Headers, "x-user-id") {
				t.Fatalf("a request without its user under the list %q got %+v, want 204 and the list", stale, v)
			}
			current = v.Reads.Version
		}
		for i, version := range []string{current, "", "older", "older " + current, nothingWithheld} {
			v := begin(version, "ann")
			if !v.Allowed || int(v.Remaining) != 4-i || (v.Reads.Version == "") != (version == current) {
				t.Errorf("a request with its user under the list %q got %+v and %+v, want %d remaining, and the list if it is new", version, v, v.Reads, 4-i)
			}
		}
	})
}

func TestReadsOfSeveralPolicies(t *testing.T) {
	policies := doortest.Policies(t, `name: shop
client_ip: { trusted_proxies: [10.0.0.1], headers: [X-Client] }
attributes: { email: { json: user.email }, session: { cookie: sid }, page: { query: page }, team: { expr: 'request.json.teams[0]' } }
rules:
  login: { match: "POST /orgs/{org}/login", key: [email], limits: 5/1h }
  teams: { match: "DELETE /teams/{id}", key: [team], limits: 5/1h }
  pages: { match: GET /, key: [session, page], limits: 5/1h }
`, `name: models
rules:
  chat: { key: [ip], limits: 500/1h, cost: { header: X-Estimate, max: 9, answer: { header: X-Cost } } }
`)()
	in := new(Door).inputsOf("", policies)
	beyond := func(all, own []string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(lowered(slices.Clone(own)), name) })
	}
	for want, got := range map[string][]string{
		"x-client x-estimate":        beyond(in.Headers, ownHeaders),
		"x-cost":                     beyond(in.responseHeaders, ownResponseHeaders),
		"sid":                        in.Cookies,
		"page":                       in.Parameters,
		"email teams":                in.Fields,
		"teams":                      in.NestedFields,
		"DELETE /teams/ POST /orgs/": in.FieldRoutes,
		"/ /teams/":                  in.MethodPaths,
	} {
		if strings.Join(got, " ") != want {
			t.Errorf("the policies read %q, want %q", got, want)
		}
	}
}

func TestAStaleListMayHaveWithheldTheQuery(t *testing.T) {
	for rule, want := range map[string]bool{
		`{ key: [ip], limits: 5/1h }`:                                             false,
		`{ key: [ip], limits: 5/1h, cost: { query: per_page, max: 5 } }`:          true,
		`{ key: [ip], limits: 5/1h, when: '"debug" in request.query' }`:           true,
		`{ key: [ip], limits: 5/1h, when: '` + expr.URI + `.endsWith("all=1")' }`: true,
	} {
		in := new(Door).inputsOf("", doortest.Policies(t, "name: shop\nrules: { pages: "+rule+" }")())
		stale := Headers{readsEntry: {"older"}}
		if got := in.areWithheldFrom(&Request{Path: "/?all=x", Headers: stale}); got != want {
			t.Errorf("under the rule %s, a request with a query lacks something: %t, want %t", rule, got, want)
		}
		if in.areWithheldFrom(&Request{Path: "/", Headers: stale}) {
			t.Errorf("under the rule %s, a request without a query lacks something", rule)
		}
	}
}

func TestOnlyAStaleListCanHaveWithheldSomething(t *testing.T) {
	in := &inputs{Version: "now", Headers: []string{"x-user-id"}, Cookies: []string{"sid"}}
	for _, sent := range []Headers{{"X-User-Id": {""}}, {"Cookie": {"sid="}}, {excerptEntry: {"1"}}} {
		for version, want := range map[string]bool{"older": true, "now": false, "older now": false, nothingWithheld: false} {
			sent[readsEntry] = []string{version}
			if got := in.areWithheldFrom(&Request{Headers: sent}); got != want {
				t.Errorf("areWithheldFrom(%v) = %t, want %t", sent, got, want)
			}
		}
	}
}
