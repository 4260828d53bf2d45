package ticket

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/protocol/wire"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

func TestHoldersOfRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // no time passes, so the fourth check of a key is hot
		counter := doortest.New()
		counter.Answer = func(c *transport.Check, d *transport.Decision) {
			*d = transport.Decision{Holder: "of " + string(c.Key[c.Caller:])}
			d.Allowed = true
		}
		d := New(Config{Name: "a", Config: door.Config{Checker: counter, Policies: doortest.Policies(t, `name: api
rules:
  total: { match: /v1/, key: [everyone], limits: 900/1m }
  each:  { match: /v1/, key: [ip], limits: 9/1m }`)}})
		hints := func(path, asks string) string {
			var ctx fasthttp.RequestCtx
			ctx.Request.Header.SetMethod(fasthttp.MethodPost)
			ctx.Request.Header.Set(wire.HoldersHeader, asks)
			ctx.Request.SetBodyString(`{"requests":[{"method":"GET","path":"` + path + `","peer":"203.0.113.9"}]}`)
			d.handleBegin(&ctx)
			var got map[string]json.RawMessage
			if err := json.Unmarshal(ctx.Response.Body(), &got); err != nil || got["verdicts"] == nil {
				t.Fatalf("the response is %s (%v), want verdicts", ctx.Response.Body(), err)
			}
			return strings.TrimSpace(string(got["node"]) + " " + string(got["holders"]))
		}
		for _, step := range []struct{ what, path, asks, want string }{
			{"without the header", "/v1/a", "", ""},
			{"a request that no rule counts", "/health", "true", `"a" [null]`},
			{"the first request", "/v1/a", "true", `"a" ["of ip=203.0.113.9"]`},
			{"the second", "/v1/a", "true", `"a" ["of ip=203.0.113.9"]`},
			{"the third", "/v1/a", "true", `"a" ["of ip=203.0.113.9"]`},
			{"a hot key", "/v1/a", "true", `"a" [""]`},
		} {
			if got := hints(step.path, step.asks); got != step.want {
				t.Errorf("%s: the node and the holders are %s, want %s", step.what, got, step.want)
			}
		}
	})
}

func TestAPeekReachesTheKeyAndSpendsNothing(t *testing.T) {
	var checks []string
	counter := doortest.New()
	counter.Answer = func(c *transport.Check, _ *transport.Decision) {
		checks = append(checks, fmt.Sprintf("%s with %d hits", c.Key[c.Caller:], c.Hits))
	}
	policies := doortest.Policies(t, `name: api
attributes: { user: { header: X-User-Id } }
rules: { all: { key: [user], limits: [9/1m, 2 concurrent max=5m], outcomes: 401 } }`)
	d := New(Config{Config: door.Config{Checker: counter, Policies: policies}})
	_, response := post(d, BeginPath, `{"requests":[{"method":"GET","path":"/","peer":"127.0.0.1","headers":{"X-User-Id":"ann"},"peek":true}]}`)
	if want := `{"verdicts":[{"allowed":false,"status":204}]}`; strings.TrimSpace(string(response)) != want {
		t.Errorf("the response is %s, want %s", response, want)
	}
	if want := []string{"user=ann with 0 hits"}; !slices.Equal(slices.Compact(checks), want) {
		t.Errorf("the checks are %q, want %q", checks, want)
	}
}

func TestFingerprintHasWhatKeysAreMadeFrom(t *testing.T) {
	const attributes = `name: api
attributes:
  api_key: { header: X-Api-Key }
  plan:    { header: X-Plan }
  session: { cookie: sid }
  token:   { query: token }
  email:   { json: email }
  shop:    { path: shop }
  user:    { application: true }
  team:    { expr: "user + plan" }
`
	for rules, want := range map[string]string{
		"{ a: { key: [ip], limits: 5/1m, when: { plan: free } } }":                                "address",
		"{ a: { key: [api_key, ip], limits: 5/1m } }":                                             "attribute:api_key header:x-api-key",
		"{ a: { key: [session, token], limits: 5/1m } }":                                          "attribute:session attribute:token cookie:sid query:token",
		"{ a: { key: [email+ip], limits: 5/1m } }":                                                "address attribute:email",
		"{ a: { key: [team], limits: 5/1m } }":                                                    "attribute:team attribute:user header:x-plan",
		"{ a: { key: [everyone], limits: 5/1m } }":                                                "",
		"{ a: { key: [shop], match: '/{shop}/', limits: 5/1m } }":                                 "attribute:shop path",
		"{ a: { key: [ip], limits: 9/1m }, b: { key: [shop], match: '/{shop}/', limits: 5/1m } }": "address attribute:shop",
	} {
		p := doortest.Policy(t, attributes+"rules: "+rules)
		if got := fingerprintOf([]*policy.Policy{p}); !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("with the rules %s, the fingerprint has %q, want %s", rules, got, want)
		}
	}
}
