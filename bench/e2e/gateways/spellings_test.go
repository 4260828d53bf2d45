//go:build e2e

package gateways

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// loginPolicy is a whole policy for a login. It has no option, and lists no spelling.
const loginPolicy = `name: api
key: [ip]
rules:
  all:   { limits: 100/1m }
  login: { match: POST /login, limits: 5/15m }
`

const routesPolicy = `name: api
key: [ip]
rules:
  items:   { match: GET /items, limits: 5/15m }
  exports: { match: POST /exports/, limits: 5/15m }
  orders:  { match: DELETE /orders, limits: 5/15m }
`

const formType = "Content-Type: application/x-www-form-urlencoded"

// overridesOfOrders are the ways in which a POST can ask for DELETE /orders.
var overridesOfOrders = []request{
	{target: "/orders", headers: []string{"X-HTTP-Method-Override: DELETE"}},
	{target: "/orders?_method=DELETE"},
	{target: "/orders", headers: []string{formType}, body: "token=a&_method=delete"},
	{target: "/orders", headers: []string{formType}, body: "_method=delete", chunked: true},
	{target: "/orders", body: "_method=delete"},
	{target: "/orders", headers: []string{"X-HTTP-Method-Override: DELETE, DELETE"}},
	{target: "/orders", headers: []string{"Content-Type: multipart/form-data; boundary=b"},
		body: "--b\r\nContent-Disposition: form-data; name=\"_method\"\r\n\r\ndelete\r\n--b--\r\n"},
}

// TestSpellingsOfRailsAndLaravel, with the tag long, has the frameworks that obey overrides.
func TestSpellings(t *testing.T) {
	t.Parallel()
	for _, f := range []framework{express, django} {
		t.Run(f.name, func(t *testing.T) { runSpellings(t, f, false) })
		t.Run(f.name+" with middleware", func(t *testing.T) {
			node := kit.StartCluster(t, 1, "--policy", kit.TempFile(t, "api.yaml", routesPolicy), "--drain", "0s").Nodes[0]
			expectRoutesHold(t, f.start(t, []string{node.Checks()}, withPolicy))
		})
	}
}

func runSpellings(t *testing.T, f framework, obeysOverrides bool) {
	app := f.start(t, nil)
	// Otherwise the denials below would prove nothing.
	expectHandled(t, app, request{target: f.alsoLogin}, "/login")
	if obeysOverrides {
		expectHandled(t, app, overridesOfOrders[0], "/orders")
		expectHandled(t, app, overridesOfOrders[2], "/orders")
	}

	proxy := startProxy(t, loginPolicy, app).address
	for range limit {
		expectHandled(t, proxy, request{target: "/login-help"}, "/login-help")
		expectHandled(t, proxy, request{method: http.MethodGet, target: "/items.js"}, "/items.js")
	}
	expectLimit(t, proxy, request{target: f.alsoLogin}, "/login")
	for _, target := range spellingsOf("/login") {
		expectUnhandled(t, proxy, request{target: target}, "/login")
	}
	for _, r := range []request{{target: "/login-help"}, {target: "/logins"}, {target: "/login/help"}, {method: http.MethodGet, target: "/login.js"}} {
		if got := sendTo(proxy, r); got.err != nil || got.status == http.StatusTooManyRequests {
			t.Errorf("%+v after the last login: %v, want the application's response", r, got)
		}
	}

	expectRoutesHold(t, startProxy(t, routesPolicy, app).address)
}

// expectRoutesHold takes the address of a shop under routesPolicy.
func expectRoutesHold(t *testing.T, address string) {
	t.Helper()
	for _, r := range []request{{method: http.MethodGet, target: "/items"}, {target: "/exports"}, {method: http.MethodDelete, target: "/orders"}} {
		path := r.target
		expectLimit(t, address, r, path)
		for _, r.target = range spellingsOf(path) {
			expectUnhandled(t, address, r, path)
		}
	}
	respelled := request{target: "//orders", headers: []string{formType}, body: "_method=delete"} // a node must ask middleware for it
	for _, r := range append([]request{respelled}, overridesOfOrders...) {
		if got := sendTo(address, r); got.status != http.StatusTooManyRequests {
			t.Errorf("%+v after the last deletion: %v, want 429", r, got)
		}
	}
	expectHandled(t, address, request{method: http.MethodGet, target: "/items.js"}, "/items.js")
	order := request{target: "/orders", headers: []string{formType}, body: "payment_method=delete"}
	if got := sendTo(address, order); !slices.Contains([]int{http.StatusNotFound, http.StatusMethodNotAllowed}, got.status) {
		t.Errorf("%+v: %v, want the application's refusal of a POST", order, got)
	}
}

func isHandledAs(got response, route string) bool {
	return strings.Trim(got.body, `"`) == fmt.Sprint("handled ", route) // Django REST framework responds in JSON
}

func expectHandled(t *testing.T, address string, r request, route string) {
	t.Helper()
	if got := sendTo(address, r); !isHandledAs(got, route) {
		t.Fatalf("%+v: %v, want it to reach the handler of %s", r, got, route)
	}
}

func expectUnhandled(t *testing.T, address string, r request, route string) {
	t.Helper()
	if got := sendTo(address, r); got.err != nil || isHandledAs(got, route) {
		t.Errorf("%+v past a spent limit: %v, want a response that is not from the handler of %s", r, got, route)
	}
}

// expectLimit spends a whole limit.
func expectLimit(t *testing.T, address string, r request, route string) {
	t.Helper()
	for range limit {
		expectHandled(t, address, r, route)
	}
	if got := sendTo(address, r); got.status != http.StatusTooManyRequests {
		t.Fatalf("%+v, after %d of them: %v, want 429", r, limit, got)
	}
}
