package server

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
)

const twoRules = `attributes: { user: { header: X-User }, app: { header: X-App } }
key: [user]
quota_page: /quota
rules:
  search: { match: /search, limits: 2/1h, when: { app: { not: none } } }
  export: { match: /export, limits: [1/1h, 1 concurrent max=5m], lockout: 1h }
  closed: { match: /admin, limits: blocked }`

// overAClient makes the site's API use the Go middleware on a client.
func (x *site) overAClient(t *testing.T) {
	remote := patientClient(t, x.s, client.Config{})
	own, problems := policy.Load(time.Now(), x.s.c.Policies...)
	if problems.Err() {
		t.Fatal(problems)
	}
	x.api = middleware.New(withoutDeadlines{remote}, own...)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
}

func (x *site) isDenied(line string, more ...string) {
	x.t.Helper()
	if got := x.request(line, more...).Code; got != http.StatusTooManyRequests {
		x.t.Errorf("%s %v has the status %d, want 429", line, more, got)
	}
}

// health checks that the node's warnings have all of want.
func (x *site) health(want ...string) {
	x.t.Helper()
	response, err := http.Get(x.admin + "/readyz?verbose")
	if err != nil {
		x.t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	x.has("the node's health", string(text), want...)
}

func TestShadowModeSwitchesOffWhatItNames(t *testing.T) {
	x := newSite(t, twoRules, "")
	x.order("PUT /v1/shadows", `{}`, "400 ", "always ends")
	x.order("PUT /v1/shadows", `{"rule":"serch","for_ms":3600000}`, "400 ", `these rules do: \"search\"`)
	x.order("DELETE /v1/shadows", `{}`, "400 ", "no rule is in shadow mode")

	x.order("PUT /v1/shadows", `{"rule":"search","for_ms":3600000,"reason":"load test"}`, "200 ")
	x.passes(9, 9, "GET /search", "X-User: a")
	x.passes(1, 3, "GET /export", "X-User: a")
	x.health(`shadow: Shadow mode is on for rule "search" until`, "load test")
	x.order("GET /v1/top", "", `"cause":"shadow"`)
	x.explain("user=a", `"shadow":true`, `"kind":"shadow"`)

	x.order("PUT /v1/shadows", `{"for_ms":3600000}`, "200 ")
	x.passes(3, 3, "GET /export", "X-User: a") // despite its lockout
	x.isDenied("GET /admin", "X-User: a")
	x.order("PUT /v1/blocks", `{"key":"user=b"}`, "200 ")
	x.order("PUT /v1/blocks", `{"key":"app=bad"}`, "200 ")
	x.isDenied("GET /search", "X-User: b")
	x.isDenied("GET /search", "X-User: c", "X-App: bad")

	x.order("DELETE /v1/shadows", `{"rule":"export"}`, "400 ", "every policy")
	x.order("DELETE /v1/shadows", `{"rule":"search"}`, "200 ", "still in shadow mode: every policy")
	x.order("DELETE /v1/shadows", `{}`, "200 ")
	x.passes(0, 1, "GET /search", "X-User: a")
	x.health("not shadow")
}

func TestSuspendedLimitsApplyToAMiddlewareOverAClient(t *testing.T) {
	x := newSite(t, twoRules, "")
	x.overAClient(t)
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["unlimited"]}`, "200 ")
	x.passes(5, 5, "GET /export", "X-User: a")
	x.order("PUT /v1/shadows", `{"rule":"search","for_ms":3600000}`, "200 ")
	x.passes(5, 5, "GET /search", "X-User: b")
	x.passes(1, 3, "GET /export", "X-User: b")
}

func TestAnUnlimitedCallerSpendsNothingAndCanBeBlocked(t *testing.T) {
	x := newSite(t, twoRules, "")
	x.passes(1, 1, "GET /search", "X-User: a")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["unlimited","5/1m"]}`, "400 ", "cannot be combined")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["unlimited"],"for_ms":3600000}`, "200 ", "not new count")
	x.passes(9, 9, "GET /search", "X-User: a")
	x.explain("user=a", `"limit":"unlimited"`, "not 4294967295/")
	x.has("the quota page", x.request("GET /quota", "X-User: a").Body.String(), "not 4294967295")
	if got := x.request("GET /search", "X-User: a").Header().Get("X-RateLimit-Limit"); got != "" {
		t.Errorf("an unlimited caller is told the limit %s, want none", got)
	}
	x.order("PUT /v1/blocks", `{"key":"app=bad"}`, "200 ")
	x.isDenied("GET /search", "X-User: a", "X-App: bad")
	x.order("PUT /v1/blocks", `{"key":"user=a"}`, "200 ")
	x.isDenied("GET /search", "X-User: a")
	x.order("DELETE /v1/blocks", `{"key":"user=a"}`, "200 ")
	x.order("DELETE /v1/overrides", `{"key":"user=a"}`, "200 ")
	x.passes(1, 3, "GET /search", "X-User: a")

	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["unlimited"]}`, "200 ")
	x.order("PUT /v1/reset", `{"key":"user=a"}`, "200 ")
	x.order("DELETE /v1/overrides", `{"key":"user=a"}`, "200 ")
	x.passes(2, 3, "GET /search", "X-User: a")
}

func TestAnOverrideNeedsALimitOfItsKind(t *testing.T) {
	x := newSite(t, byUser+`quota_page: /quota
rules:
  running: { key: everyone, limits: 2 concurrent max=5m }
  rate: { limits: 5/1h }`, "")
	x.order("PUT /v1/overrides", `{"key":"everyone","limits":["3/1h"]}`, "400 ", "no effect", `rule \"running\" has 2 concurrent max=5m`)
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["3 concurrent"]}`, "400 ", "no concurrency limit to replace")
	x.order("PUT /v1/overrides", `{"key":"everyone","limits":["7 concurrent max=1h"]}`, "200 ", "keeps max=5m")
	x.has("the quota page", x.request("GET /quota", "X-User: a").Body.String(), "7 concurrent max=5m")
	x.order("PUT /v1/overrides", `{"key":"everyone","limits":["1 concurrent"]}`, "200 ", "not keeps max")
	x.has("the quota page", x.request("GET /quota", "X-User: a").Body.String(), "1 concurrent max=5m")
}

func TestAnEditUnderAPushIsAWarning(t *testing.T) {
	x := newSite(t, twoRules, "")
	path := x.s.c.Policies[0]
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	reload := func(limit string, want string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(strings.Replace(string(text), "2/1h", limit, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		x.s.Reload()
		x.health(want)
	}
	x.push([]adminapi.PolicyFile{{Name: "p.yaml", Text: strings.Replace(string(text), "2/1h", "3/1h", 1)}}, "200 ")
	reload("2/1h", "not pushed") // as for a new certificate
	reload("3/1h", "not pushed")
	reload("4/1h", "pushed: This node's policy files have changed, but push 1 replaces them")
	reload("4/1h", "--own-files")
	x.order("DELETE /v1/policies", `{}`, "200 ")
	x.health("not pushed")
}

// A push that another release has accepted may not load, for example after a rollback.
func TestARejectedPushIsAWarning(t *testing.T) {
	x := newSite(t, twoRules, "")
	x.health("not pushed")
	unknown := []pushes.File{{Name: "p.yaml", Text: []byte("name: p\nrules: { all: { limits: 1/1h, later: true } }\n")}}
	storePush(t, x.s, unknown)
	x.health("pushed: This node has rejected the latest policy push", "stint members")
}

func TestABlockedRuleInShadowModeBooksOneHit(t *testing.T) {
	x := newSite(t, `attributes: { user: { header: X-User }, quota: { query: quota } }
key: [user]
rules:
  closed: { match: /closed, limits: blocked }
  dry: { match: /dry, limits: blocked, shadow: true }
  agreed: { match: /agreed, limits: { from: quota, at_most: 9/1h, else: 2/1h } }`, "")
	x.order("PUT /v1/shadows", `{"rule":"closed","for_ms":3600000}`, "200 ")
	x.order("PUT /v1/shadows", `{"rule":"agreed","for_ms":3600000}`, "200 ")
	for user, path := range map[string]string{"a": "/closed", "b": "/dry", "c": "/agreed?quota=0"} {
		x.passes(3, 3, "GET "+path, "X-User: "+user)
		x.order("GET /v1/usage?key=user%3D"+user, "", `"hits":3`, `not "hits":6`)
	}
}

func TestALockoutResetsNothingInShadowMode(t *testing.T) {
	x := newSite(t, byUser+"rules: { login: { limits: 3/1d, lockout: { for: 1h, reset: true } } }", "")
	x.order("PUT /v1/shadows", `{"for_ms":3600000}`, "200 ")
	x.passes(5, 5, "GET /", "X-User: a")
	x.order("DELETE /v1/shadows", `{}`, "200 ")
	x.isDenied("GET /", "X-User: a")
}

func TestHealthSaysThatARenamedRuleHasLeftShadowMode(t *testing.T) {
	x := newSite(t, twoRules, "")
	x.order("PUT /v1/shadows", `{"rule":"search","for_ms":3600000}`, "200 ")
	x.health("deny nothing")
	x.push([]adminapi.PolicyFile{{Name: "p.yaml", Text: "name: api\n" + strings.Replace(twoRules, "  search:", "  find:", 1)}}, "200 ")
	x.health("matches no rule", "not deny nothing")
}

func TestABlockedRuleInShadowModeOverAClient(t *testing.T) {
	x := newSite(t, twoRules, "")
	x.overAClient(t)
	x.order("PUT /v1/shadows", `{"rule":"closed","for_ms":3600000}`, "200 ")
	x.passes(3, 3, "GET /admin", "X-User: a")
	const ofUser = "GET /v1/usage?key=user%3Da"
	for end := time.Now().Add(time.Minute); time.Now().Before(end) && !strings.Contains(x.order(ofUser, ""), `"allowed":3`); {
		time.Sleep(20 * time.Millisecond) // the client reports in the background
	}
	x.order(ofUser, "", `"hits":3`)
	x.order("DELETE /v1/shadows", `{}`, "200 ")
	x.order("PUT /v1/shadows", `{"for_ms":3600000}`, "200 ")
	x.isDenied("GET /admin", "X-User: b")
}
