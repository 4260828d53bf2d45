package policy_test

import (
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
)

func TestRouteHasNoValues(t *testing.T) {
	p, problems := Parse("shop.yaml", []byte(`name: shop
attributes: { hook: { path: hook, secret: true } }
rules:
  all:   { match: /, key: [ip], limits: 9/1s }
  item:  { match: "GET /items/{id}", key: [ip], limits: 9/1s }
  new:   { match: "GET /items/new", key: [ip], limits: 9/1s }
  hooks: { match: "POST /hooks/{hook}", key: [hook], limits: 9/1s }
`))
	if p == nil {
		t.Fatal(problems)
	}
	for uri, want := range map[string]string{
		"/items/7?token=a":        "/items/{id}",
		"/items/new":              "/items/new",
		"/hooks/secret":           "/hooks/*",
		"/v2/users/42/orders?a=b": "/v2/users/*/orders",
		"/reset/Xk3fP9qLm2":       "/reset/*",
		"/u/ann@example.com":      "/u/*",
		"/a/b/c/d/e":              "/a/b/c/d/…",
		"//wp-login.php":          "/wp-login.php",
		"/":                       "/",
		"":                        "",
	} {
		var plan Plan
		if err := p.Plan(&request.Request{Method: "GET", URI: uri}, 0, &plan); err != nil {
			t.Fatal(err)
		}
		if _, got, _ := plan.Route(); got != want {
			t.Errorf("the route of %q is %q, want %q", uri, got, want)
		}
	}
}
