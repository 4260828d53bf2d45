package policy_test

import (
	"slices"
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const rootPathPolicy = `name: api
ignore_case: true
quota_page: ROOT/quota
exempt: [GET ROOT/healthz]
attributes: { id: { path: id }, token: { path: token, secret: true } }
key: everyone
rules:
  login:   { match: ROOT/login, limits: 9/1h, cost: { ROOT/login: 3 } }
  item:    { match: "ROOT/items/{id}", key: [id], limits: 9/1h }
  repo:    { match: "ROOT/{org}/{id}/{file}", key: [id], limits: 9/1h }
  version: { match: "/{version}/signup", limits: 9/1h }
  hook:    { match: "PUT ROOT/hooks/{token}", key: [token], limits: 9/1h }
  admin:   { when: 'request.path.matches("^ROOT/admin")', limits: 9/1h }
  search:  { when: 'request.headers[":path"] == "ROOT/search?q"', limits: 9/1h }
  rest:    { match: otherwise, limits: 9/1h }
`

func TestPoliciesMeanTheSameWithAndWithoutTheRootPath(t *testing.T) {
	type count struct {
		rule, key string
		hits      int64
	}
	for _, root := range []string{"", "/api"} {
		p, problems := Parse("api.yaml", []byte(strings.ReplaceAll(rootPathPolicy, "ROOT", root)))
		if p == nil {
			t.Fatal(problems)
		}
		var plan Plan
		for path, want := range map[string][]count{
			"/healthz":      nil,
			"/login":        {{"login", "everyone", 3}},
			"/items/7":      {{"item", "id=7", 1}},
			"/ITEMS/7":      {{"item", "id=7", 1}},
			"/acme/web/a":   {{"repo", "id=web", 1}},
			"/signup":       {{"version", "everyone", 1}},
			"/admin":        {{"admin", "everyone", 1}},
			"/search?q":     {{"search", "everyone", 1}},
			"/quota?q":      {{"rest", "everyone", 1}},
			"/hooks/hidden": {{"rest", "everyone", 1}},
			"/healthz;x":    {{"rest", "everyone", 1}}, // only one of its interpretations is exempt
		} {
			for uri, alias := range map[string]string{path: "/api" + path, "/api" + path: path} {
				r := &request.Request{Method: "GET", URI: uri}
				request.SetAlias(r, alias)
				if err := p.Plan(r, 1, &plan); err != nil {
					t.Fatal(err)
				}
				var got []count
				for _, c := range plan.Checks {
					for _, l := range c.Limits {
						got = append(got, count{l.Rule, string(c.Key), c.Hits})
					}
				}
				if !slices.Equal(got, want) {
					t.Errorf("with patterns below %q, %s counts as %v, want %v", root, uri, got, want)
				}
				if got, want := p.ShowsQuota(r), path == "/quota?q"; got != want {
					t.Errorf("with patterns below %q, ShowsQuota(%s) = %t, want %t", root, uri, got, want)
				}
				if _, route, _ := plan.Route(); strings.Contains(route, "hidden") {
					t.Errorf("with patterns below %q, the route of %s is %s, want no secret", root, uri, route)
				}
			}
		}
	}
}

func TestOtherPatternsShowWhetherWildcardsAndIndexesIncludeTheRootPath(t *testing.T) {
	const short, long = "/acme/login", "/api/acme/login"
	segment := func(n string) string {
		return `attributes: { t: { expr: 'request.path.split("/")[` + n + `]' } }` + "\n"
	}
	const wildcard = "attributes: { t: { path: t } }\n"
	for _, c := range []struct {
		policy string
		sent   []string
		want   string
	}{
		{segment("1") + "rules: { a: { key: [t], limits: 9/1h } }", []string{short}, "t=acme"},
		{segment("2") + "rules: { a: { match: /api/, key: [t], limits: 9/1h } }", []string{short, long}, "t=acme"},
		{segment("2") + "rules: { a: { match: /acme/, key: [t], limits: 9/1h } }", []string{short, long}, "t=login"},
		{segment("2") + "rules: { a: { key: [t], limits: 9/1h } }", []string{long}, "t=acme"},
		{wildcard + `rules: { a: { match: "/{t}/{b}", key: [t], limits: 9/1h } }`, []string{short}, "t=acme"},
		{wildcard + `rules: { a: { match: "/{a}/{t}/{b}", key: [t], limits: 9/1h } }`, []string{long}, "t=acme"},
		{`exempt: ["/{a}/{b}"]` + "\nrules: { a: { match: /api/, key: everyone, limits: 9/1h } }", []string{short, long}, "everyone"},
		// Without a rule that tells, the path is the one that the middleware sends first.
		{segment("1") + "rules: { a: { key: [t], limits: 9/1h } }", []string{long}, "t=api"},
		{segment("2") + "exempt: [/healthz]\nrules: { a: { key: [t], limits: 9/1h } }", []string{long}, "t=acme"},
		{wildcard + `rules: { a: { match: "/{a}/{t}/", key: [t], limits: 9/1h } }`, []string{long}, "t=acme"},
		{`attributes: { t: { expr: 'request.path.endsWith("/login") ? request.path.split("/")[2] : "none"' } }` +
			"\nrules: { a: { key: [t], limits: 9/1h } }", []string{long}, "t=acme"},
	} {
		p, problems := Parse("api.yaml", []byte("name: api\n"+c.policy))
		if p == nil {
			t.Fatal(problems)
		}
		for _, uri := range c.sent {
			r := &request.Request{Method: "GET", URI: uri}
			request.SetAlias(r, map[string]string{short: long, long: short}[uri])
			var plan Plan
			if err := p.Plan(r, 1, &plan); err != nil || len(plan.Checks) != 1 || string(plan.Checks[0].Key) != c.want {
				t.Errorf("%s\n%s is planned as %q with the error %v, want one check of %s", c.policy, uri, policytest.PlanText(&plan), err, c.want)
			}
		}
	}
}
