package server

import (
	"context"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
)

const (
	withCustomers = `tables: { customers: customers.csv }
attributes:
  api_key: { header: X-Api-Key, secret: true }
  org: { table: customers, by: api_key, column: org }
  quota: { table: customers, by: api_key, column: quota }
`
	byCustomer = withCustomers + `exempt: GET /healthz
rules:
  all: { match: /v1/, key: [org, ip], limits: { from: quota, at_most: 1000/1h, else: 3/1h } }
`
	customerRows = "api_key,org,quota\nsk_one,acme,8\nsk_two,acme,8\nsk_three,initech,5\n"
)

func hashed(secret string) string { return policy.HashSecret(nil, []byte(secret)) }

func TestViewsReadTables(t *testing.T) {
	x := newSite(t, byCustomer, customerRows)
	x.passes(5, 5, "GET /v1/a", "X-Api-Key: sk_one")
	for _, name := range []string{"org=acme", "acme", "api_key=sk_one", "sk_two", "api_key=" + hashed("sk_one")} {
		x.explain(name, `"key":"org=acme"`, `"limit":"8/1h","allowed":true,"spent":5,"remaining":3`, "not sk_")
	}
	x.customerPage("org=acme", `"limit":"8/1h","most":8,"used":5,"left":3`)
	x.passes(3, 5, "GET /v1/a", "X-Api-Key: sk_two")
	x.explain("sk_one", `"allowed":false`)

	x.order("PUT /v1/overrides", `{"key":"sk_one","limits":["9/1h"]}`, "400 ", "but by org=acme")
	x.order("PUT /v1/reset", `{"key":"sk_one"}`, "400 ", "stint reset org=acme")
	x.isDenied("GET /v1/a", "X-Api-Key: sk_two")
	x.order("PUT /v1/reset", `{"key":"org=acme"}`, `200 {"key":"org=acme"`)
	x.passes(8, 9, "GET /v1/a", "X-Api-Key: sk_two")
}

func TestViewsComputeNetworksAndExpressions(t *testing.T) {
	x := newSite(t, `attributes:
  net: { ip: 24/48 }
  user: { header: X-User }
  team: { expr: 'user.split("-")[0]' }
rules:
  nets: { match: /login, key: [net], limits: 2/1h, lockout: 1d }
  teams: { match: /a, key: [team], limits: 2/1h }
  office: { match: /b, when: 'cidr("203.0.113.0/24").containsIP(source.address)', key: [ip], limits: blocked }
`, "")
	x.passes(2, 3, "GET /login", "from 198.51.100.1")
	x.explain("198.51.100.9", `"key":"net=198.51.100.0/24"`, `"locked_out":true`, `not "rule":"office","limit"`, `"rule":"office","applies":false`)
	x.explain("203.0.113.9", "office", "not conditional")
	x.order("DELETE /v1/blocks", `{"key":"198.51.100.9"}`, "200 ")
	x.explain("198.51.100.9", `"spent":2`, "not locked_out")

	x.passes(2, 2, "GET /a", "X-User: red-ann")
	x.explain("user=red-bob", `"key":"team=red"`, `"allowed":false`)
}

func TestViewsDoNotGuessAQuotaFromAHeader(t *testing.T) {
	x := newSite(t, behindGateway+`attributes: { user: { header: X-User }, quota: { header: X-Quota } }
rules: { all: { key: [user], limits: { from: quota, at_most: 1000/1h, else: 3/1h } } }
`, "")
	x.passes(5, 5, "GET /", "X-User: a", "X-Quota: 500")
	x.explain("user=a", `"depends_on":"quota"`, `"allowed":true`, "not 3/1h")
	x.explain("user=a,quota=500", `"limit":"500/1h","allowed":true,"spent":5,"remaining":495`, "not depends_on")
	x.explain("user=a,quota=", `"limit":"3/1h","allowed":false`)
	x.customerPage("user=a", `"used":5`, `"at_most":true`, `"retry_ms":0`)
}

func TestViewsCountTheCostOfARequest(t *testing.T) {
	x := newSite(t, behindGateway+byUser+"quota_page: /quota\nrules: { all: { limits: 12/1h, cost: 5 } }", "")
	x.passes(2, 3, "GET /", "X-User: a")
	x.explain("user=a", `"allowed":false,"spent":10,"remaining":2`, `"cost":5`)
	x.customerPage("user=a", `"left":2,"cost":5`, `not "retry_ms":0`)
	x.has("the quota page", x.request("GET /quota", "X-User: a").Body.String(), `"remaining":2,"current":10`, `"cost":5`)
}

func TestAnyAttributeCanBeBlocked(t *testing.T) {
	x := newSite(t, byCustomer, customerRows)
	for _, name := range []string{"sk_one", "api_key=sk_one", "api_key=" + hashed("sk_one")} {
		x.order("PUT /v1/blocks", `{"key":"`+name+`"}`, `200 {"record":{"kind":"block","key":"api_key=`+hashed("sk_one"), "not sk_one")
		for _, line := range []string{"GET /v1/a", "GET /healthz", "GET /unlimited"} {
			x.passes(0, 1, line, "X-Api-Key: sk_one")
			x.passes(0, 1, line, "X-Api-Key: sk_two", "X-Api-Key: sk_one")
			x.passes(1, 1, line, "X-Api-Key: sk_two")
		}
		x.explain("sk_one", `"kind":"block"`, `"allowed":false`)
		x.explain("sk_two", `not "kind":"block"`, `"allowed":true`)
		x.order("DELETE /v1/blocks", `{"key":"`+name+`"}`, "200 ")
		x.passes(1, 1, "GET /v1/a", "X-Api-Key: sk_one")
	}
	x.explain("acme", `"spent":6`) // blocked requests have spent nothing

	x.order("PUT /v1/blocks", `{"key":"quota=5,ip=198.51.100.0/24"}`, "200 ")
	x.passes(0, 1, "GET /v1/a", "X-Api-Key: sk_three", "from 198.51.100.7")
	x.passes(1, 1, "GET /v1/a", "X-Api-Key: sk_three")

	x.order("PUT /v1/blocks", `{"key":"org=initech"}`, "200 ")
	x.explain("sk_three", `"kind":"block"`, `"allowed":false`)
	x.customerPage("initech", `"blocked":true`, `"left":0`)
}

// One block must not make the node read every upload.
func TestABlockReadsOnlyTheBodiesThatRulesRead(t *testing.T) {
	x := newSite(t, `attributes: { email: { json: email }, id: { path: id } }
rules:
  login: { match: POST /login, key: [email+ip], limits: 9/1h }
  items: { match: "/items/{id}", key: [id+ip], limits: 9/1h }
`, "")
	x.order("PUT /v1/blocks", `{"key":"email=ann@example.com"}`, "200 ")
	x.order("PUT /v1/blocks", `{"key":"id=7"}`, "200 ")
	const body = `body {"email":"ann@example.com"}`
	x.passes(0, 1, "POST /login", "Content-Type: application/json", body)
	x.passes(1, 1, "POST /invite", "Content-Type: application/json", body)
	x.passes(0, 1, "GET /items/7")
	x.passes(1, 1, "GET /items/8")
}

func TestNoCommandStoresASecret(t *testing.T) {
	x := newSite(t, `attributes:
  api_key: { header: X-Api-Key, secret: true }
  token: [{ bearer: Authorization }, { query: token }]
rules: { keys: { key: [api_key], limits: 9/1h }, tokens: { key: [token], limits: 2/1h } }
`, "")
	allowed(t, x.s, "account:7", "9/1h") // now a bare value may also be the key of a check
	link := x.link("api_key=sk_linked")
	x.order("DELETE /v1/links", `{"key":"api_key=sk_linked"}`, "200 ")
	if response, err := http.Get(link); err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusNotFound {
		t.Errorf("GET of a revoked link = %v, %v, want 404", response, err)
	}
	http.DefaultClient.CloseIdleConnections()
	x.order("DELETE /v1/links", `{"key":"removed_attribute=sk_old"}`, "200 ")
	x.order("DELETE /v1/links", `{"key":"sk_bare"}`)
	x.order("PUT /v1/blocks", `{"key":"token=sk_blocked"}`, "200 ")
	x.order("PUT /v1/blocks", `{"key":"sk_unseen"}`, "200 ")
	x.order("PUT /v1/overrides", `{"key":"token=sk_raised","limits":["5/1h"]}`, "200 ")

	path := t.TempDir() + "/records"
	if err := x.s.manager.State().Save(path, time.Now()); err != nil {
		t.Fatal(err)
	}
	stored, _ := os.ReadFile(path)
	x.has("the data file", string(stored), "sha256:", "not sk_")

	x.passes(0, 1, "GET /", "Authorization: Bearer sk_blocked")
	x.passes(0, 1, "GET /?token=sk_blocked")
	x.passes(5, 6, "GET /?token=sk_raised")
	x.passes(0, 1, "GET /", "X-Api-Key: sk_unseen")
	if allowed(t, x.s, "sk_unseen", "9/1h") {
		t.Error("a check with the blocked key is allowed")
	}
	x.order("DELETE /v1/blocks", `{"key":"sk_unseen"}`, "200 ")
	if !allowed(t, x.s, "sk_unseen", "9/1h") {
		t.Error("a check with the unblocked key is denied")
	}
}

func TestTheQuotaPageHasCorrectNumbers(t *testing.T) {
	x := newSite(t, withCustomers+`quota_page: /quota
rules:
  all: { key: [org], limits: { from: quota, at_most: 1000/1h, else: 3/1h } }
  writes: { when: 'request.method == "POST"', key: [org], limits: 2/1h }
  others: { when: 'org == "other" && request.path == "/a"', key: [org], limits: 2/1h }
`, customerRows+"sk_zero,broke,0\n")
	page := func(more ...string) string { return x.request("GET /quota", more...).Body.String() }
	x.passes(1, 1, "POST /", "X-Api-Key: sk_one")
	x.has("the page", page("X-Api-Key: sk_one"), `"rule":"writes","conditional":true,"by":"2/1h","limit":2,"remaining":1`, "not others")
	x.has("the page for quota 0", page("X-Api-Key: sk_zero"), `"by":"blocked","limit":0,"remaining":0`)
	x.order("PUT /v1/blocks", `{"key":"198.51.100.7"}`, "200 ")
	x.has("the page for a blocked address", page("X-Api-Key: sk_one", "from 198.51.100.7"), `"blocked":true`, `"limit":8,"remaining":0`)
}

func TestTheQuotaPageShowsOnlyTrustedIdentities(t *testing.T) {
	x := newSite(t, `client_ip: { trusted_proxies: [10.0.0.1] }
attributes: { user: { header: X-User } }
quota_page: /quota
rules: { all: { key: [user, ip], limits: 9/1h } }
`, "")
	x.passes(4, 4, "GET /", "X-User: 42", "from 10.0.0.1")
	x.passes(1, 1, "GET /")
	x.has("the page through the gateway", x.request("GET /quota", "X-User: 42", "from 10.0.0.1").Body.String(), `"current":4`)
	x.has("the page for a spoofed header", x.request("GET /quota", "X-User: 42").Body.String(), `"current":1`, `not "current":4`)
}

func TestAMiddlewareOverAClientEnforcesEveryBlock(t *testing.T) {
	x := newSite(t, byCustomer, customerRows)
	x.order("PUT /v1/blocks", `{"key":"sk_one"}`, "200 ")
	x.order("PUT /v1/blocks", `{"key":"198.51.100.0/24"}`, "200 ")
	remote := withoutDeadlines{patientClient(t, x.s, client.Config{})}
	own, problems := policy.Load(time.Now(), x.s.c.Policies...)
	if problems.Err() {
		t.Fatal(problems)
	}
	x.api = middleware.New(remote, own...)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	hasLearned := func() bool { return x.request("GET /healthz", "X-Api-Key: sk_one").Code == http.StatusTooManyRequests }
	if !wait.Until(ctx, 10*time.Millisecond, hasLearned) {
		t.Fatal("an exempt request with the blocked key still passes after a minute")
	}
	x.passes(0, 1, "GET /v1/a", "X-Api-Key: sk_one")
	x.passes(0, 1, "GET /v1/a", "X-Api-Key: sk_two", "from 198.51.100.7")
	x.passes(8, 9, "GET /v1/a", "X-Api-Key: sk_two")
}

func TestPlanningAllocatesNothingForBlocksOfOthers(t *testing.T) {
	x := newSerialSite(t, byCustomer, customerRows)
	key := []string{"sk_two"}
	r := request.Request{Method: "GET", URI: "/v1/a", Peer: netip.MustParseAddr("192.0.2.1"), Header: func(string) []string { return key }}
	p := x.s.Policies()[0]
	var plan policy.Plan
	for _, blocked := range []string{"", "sk_one", "198.51.100.7"} {
		if blocked != "" {
			x.order("PUT /v1/blocks", `{"key":"`+blocked+`"}`, "200 ")
		}
		// The count includes the node's background work, which only ever adds to it.
		var counts [10]float64
		for i := range counts {
			counts[i] = testing.AllocsPerRun(1000, func() { _ = p.Plan(&r, 1, &plan) })
		}
		if n := slices.Min(counts[:]); n > 0 {
			t.Errorf("after the block of %q, Plan allocates %v times, want 0", blocked, n)
		}
	}
}

func TestAnExemptCallerCanBeBlocked(t *testing.T) {
	x := newSite(t, "exempt: [{ ip: 203.0.113.0/24 }]\nrules: { all: { key: [ip], limits: 2/1h } }\n", "")
	x.order("PUT /v1/blocks", `{"key":"203.0.113.6"}`, "200 ")
	x.passes(0, 1, "GET /", "from 203.0.113.6")
	x.passes(3, 3, "GET /", "from 203.0.113.7")
}

func TestExplainDecidesTheValueOfADistinctLimit(t *testing.T) {
	x := newSite(t, `attributes: { user: { query: user, secret: true } }
rules: { accounts: { key: [ip], limits: 2/1h distinct user } }`, "")
	for _, query := range []string{"?user=ann", ""} {
		x.passes(1, 1, "GET /"+query, "from 192.0.2.7")
	}
	x.explain("ip=192.0.2.7", `"allowed":false,"spent":2`, `"new_value":true`)
	x.explain("ip=192.0.2.7,user=ann", `"allowed":true,"spent":2,"remaining":0`, `"retry_ms":0`, "not new_value")
	x.explain("ip=192.0.2.7,user=", `"allowed":true,"spent":2`)
	x.explain("ip=192.0.2.7,user=eve", `"allowed":false,"spent":2`, "not new_value")
	x.passes(1, 1, "GET /?user=ann", "from 192.0.2.7")
	x.passes(0, 1, "GET /?user=eve", "from 192.0.2.7")
}

func TestExplainNeedsOneHitWithoutAReservation(t *testing.T) {
	x := newSite(t, "rules: { all: { key: [ip], limits: 4/1h, cost: 3, outcomes: { count: 200, reserve: false } } }", "")
	x.passes(1, 1, "GET /", "from 192.0.2.7")
	x.explain("ip=192.0.2.7", `"allowed":true,"spent":3,"remaining":1`)
	x.passes(1, 2, "GET /", "from 192.0.2.7")
	x.explain("ip=192.0.2.7", `"allowed":false,"spent":6`)
}
