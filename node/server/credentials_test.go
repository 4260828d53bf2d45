package server

import (
	"net/http"
	"testing"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
)

// storeAsEarlierRelease stores records as a node does that takes no attribute for a secret.
func (x *site) storeAsEarlierRelease(records ...overrides.Record) {
	x.t.Helper()
	for _, r := range records {
		r.OfPolicy = true
		if _, err := x.s.manager.Put(r); err != nil {
			x.t.Fatal(err)
		}
	}
}

func hashOfKey(secret string) string { return policy.HashSecret(nil, []byte(secret)) }

func TestRecordsWithAPlainCredentialStillApply(t *testing.T) {
	x := newSite(t, `attributes: { api_key: { header: X-Api-Key }, model: { query: model } }
rules:
  all:    { match: /all, key: [api_key], limits: 2/1h }
  models: { match: /models, key: [api_key+model], limits: 2/1h }`, "")
	x.storeAsEarlierRelease(
		overrides.Record{Kind: overrides.Block, Key: "api_key=sk_leaked"},
		overrides.Record{Kind: overrides.Block, Key: `api_key="Key a,b"`},
		overrides.Record{Kind: overrides.Block, Key: "api_key=old_*", Group: true},
		overrides.Record{Kind: overrides.Override, Key: "api_key=old_kept", Limits: []string{"3/1h"}},
		overrides.Record{Kind: overrides.Override, Key: "api_key=test_*", Group: true, Limits: []string{"4/1h"}},
		overrides.Record{Kind: overrides.Override, Key: "api_key=sk_big", Limits: []string{"5/1h"}},
		overrides.Record{Kind: overrides.Override, Key: "api_key=sk_pair,model=large", Limits: []string{"6/1h"}},
	)
	for key, want := range map[string]int{"sk_leaked": 0, "Key a,b": 0, "old_1": 0, "old_kept": 3, "test_1": 4, "sk_big": 5, "sk_other": 2} {
		x.passes(want, 9, "GET /all", "X-Api-Key: "+key)
	}
	x.passes(6, 9, "GET /models?model=large", "X-Api-Key: sk_pair")
	x.passes(0, 1, "GET /models?model=large", "X-Api-Key: sk_leaked")
	x.passes(2, 9, "GET /all", "X-Api-Key: "+hashOfKey("sk_big"))

	x.order("GET /v1/steering", "", hashOfKey("sk_big"), "not sk_", "not unmatched")
	x.order("GET /v1/top", "", hashOfKey("sk_other"), "not sk_", "not old_1", "not test_1")
	x.explain("api_key="+hashOfKey("sk_big"), "5/1h", "not sk_")

	x.order("PUT /v1/overrides", `{"key":"api_key=`+hashOfKey("sk_big")+`","limits":["7/1h"]}`, "200 ", "not sk_")
	x.passes(2, 9, "GET /all", "X-Api-Key: sk_big")
	x.order("DELETE /v1/overrides", `{"key":"api_key=sk_big"}`, "200 ", "not sk_")
	x.order("GET /v1/explain?usage=false&key=api_key=sk_big", "", "2/1h", "not 5/1h", "not 7/1h") // without the earlier denials
	x.order("DELETE /v1/blocks", `{"key":"api_key=`+hashOfKey("sk_leaked")+`"}`, "200 ", "not sk_")
	x.passes(2, 9, "GET /all", "X-Api-Key: sk_leaked")
	x.order("DELETE /v1/blocks", `{"key":"api_key=old_*"}`, "200 ")
	x.passes(2, 9, "GET /all", "X-Api-Key: old_1")
}

func TestATableWithPlainCredentialsStillMatches(t *testing.T) {
	x := newSite(t, `tables: { customers: customers.csv }
attributes:
  api_key: [{ header: X-Api-Key }, { certificate: common_name }]
  model:   { query: model }
  plan:    { table: customers, by: api_key+model, column: plan }
key: [api_key]
rules:
  pro:  { when: { plan: pro }, limits: 5/1h }
  rest: { match: otherwise, limits: 1/1h }`, "api_key,model,plan\nsk_1,large,pro\n")
	x.passes(5, 9, "GET /?model=large", "X-Api-Key: sk_1")
	x.passes(1, 9, "GET /?model=large", "X-Api-Key: sk_2")
}

func TestCommandsReachACredentialInCode(t *testing.T) {
	x := newSite(t, "rules: { other: { key: [ip], limits: 1/1h } }", "")
	byAPIKey := func(r *http.Request) string { return r.Header.Get("X-Api-Key") }
	// Each client is new, because it caches denials.
	passes := func(want, of int, apiKey string) {
		t.Helper()
		remote := patientClient(t, x.s, client.Config{})
		defer remote.Close()
		x.api = middleware.LimitBy(withoutDeadlines{remote}, "api", byAPIKey, "2/1h")(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		x.passes(want, of, "GET /", "X-Api-Key: "+apiKey)
	}
	x.storeAsEarlierRelease(overrides.Record{Kind: overrides.Block, Key: "key=leaked"})
	passes(0, 1, "leaked")

	passes(2, 3, "sk_1")
	x.order("GET /v1/top", "", "key="+hashOfKey("sk_1"), "not sk_1")
	x.order("PUT /v1/reset", `{"key":"sk_1"}`, "200 ")
	x.order("PUT /v1/overrides", `{"key":"sk_1","rule":"api","limits":["4/1h"]}`, "200 ")
	passes(4, 9, "sk_1")
	x.order("GET /v1/steering", "", hashOfKey("sk_1"), "not sk_1")
	x.order("DELETE /v1/overrides", `{"key":"sk_1","rule":"api"}`, "200 ")
	x.order("DELETE /v1/blocks", `{"key":"leaked"}`, "200 ")
	passes(2, 3, "leaked")
}
