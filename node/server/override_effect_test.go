package server

import "testing"

func TestAnOverrideThatCanHaveAnEffectIsAccepted(t *testing.T) {
	x := newSite(t, behindGateway+`attributes: { user: { header: X-User }, org: { header: X-Org }, app: { header: X-App } }
rules:
  slots: { match: /slots, key: [app], limits: 2 concurrent max=1m }
  some: { match: /some, key: [user], limits: 2 concurrent max=1m, overrides: [{ key: { user: a }, limits: 1/1h }] }
  orgs: { match: /orgs, key: [org], limits: 2 concurrent max=1m }
  big: { match: /big, key: [org], when: { org: big }, limits: 1/1h }`, "")
	x.order("PUT /v1/overrides", `{"key":"app=bad-1","limits":["9/1h"],"despite_blocks":true}`, "200 ", "only exempts")
	x.order("PUT /v1/blocks", `{"key":"app=bad-*"}`, "200 ")
	x.order("PUT /v1/overrides", `{"key":"app=bad-2","limits":["9/1h"]}`, "400 ", "no effect")
	x.order("PUT /v1/overrides", `{"key":"app=bad-2","limits":["9/1h"],"despite_blocks":true}`, "200 ")
	x.order("PUT /v1/overrides", `{"key":"app=bad-3","rule":"slots","limits":["9/1h"]}`, "400 ", "no effect")
	x.passes(1, 1, "GET /slots", "X-App: bad-1")
	x.passes(1, 1, "GET /slots", "X-App: bad-2")
	x.isDenied("GET /slots", "X-App: bad-3")

	x.order("PUT /v1/overrides", `{"key":"user=*","rule":"some","limits":["3/1h"]}`, "200 ", "only to some")
	x.passes(3, 4, "GET /some", "X-User: a")
	x.order("PUT /v1/overrides", `{"key":"org=*","policy":"api","limits":["3/1h"]}`, "200 ")
	x.passes(3, 4, "GET /big", "X-Org: big")
}

func TestAnOverrideOfAKeyAfterTheAddressHasANote(t *testing.T) {
	x := newSite(t, `attributes: { user: { header: X-User } }
rules:
  late: { key: [ip, user], limits: 2/1h }
  early: { key: [user, ip], limits: 2/1h }`, "")
	x.order("PUT /v1/overrides", `{"key":"user=42","limits":["9/1h"]}`, "200 ", `HTTP requests under rule \"late\": its key`)
	x.order("PUT /v1/overrides", `{"key":"user=42","rule":"early","limits":["9/1h"]}`, "200 ", "not no effect")
	x.order("PUT /v1/overrides", `{"key":"192.0.2.7","limits":["9/1h"]}`, "200 ", "not no effect")
}

func TestADryRunIsRefusedLikeItsChange(t *testing.T) {
	x := newSite(t, twoRules, "")
	for query, want := range map[string]string{
		"kind=override&key=user%3Da&limit=3/1h":                       "200 ",
		"kind=override&key=user%3Da&limit=3/1h&rule=typo":             "no rule",
		"kind=override&key=user%3Da&limit=3+concurrent&rule=search":   "no effect",
		"kind=override&key=user%3Da&limit=unlimited&keep_others=true": "keeps no others",
		"kind=override&key=user%3Da&limit=blocked":                    "use stint block",
		"kind=override&key=user%3Da&limit=0/1h":                       "use stint block",
		"kind=override&key=app%3Da&limit=3/1h":                        "no rule",
		"kind=block&key=app%3Da":                                      "200 ",
		"kind=block&key=*":                                            "every caller",
	} {
		x.order("GET /v1/reach?"+query, "", want)
	}
	x.passes(2, 3, "GET /search", "X-User: a")
}

func TestAnOverrideSaysWhatItDropsOfTheEarlierOne(t *testing.T) {
	x := newSite(t, twoRules, "")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["9/1d"],"keep_others":false}`, "200 ", "not drops")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["5/1h"],"keep_others":true}`, "200 ", `["5/1h","9/1d"]`, "not drops")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["6/1h"],"keep_others":true}`, "200 ", "not drops")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["4 concurrent"]}`, "200 ", `["4 concurrent","6/1h","9/1d"]`, "not drops")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["7/1d"],"keep_others":false}`, "200 ", `["7/1d","4 concurrent"]`)
	x.order("PUT /v1/overrides", `{"key":"user=b","limits":["6/1h","9/1d"],"keep_others":false,"for_ms":3600000}`, "200 ", "not drops")
	x.order("PUT /v1/overrides", `{"key":"user=b","limits":["7/1h"],"keep_others":true}`, "200 ", "drops 9/1d")
}

func TestAResetFindsCountersThatDecideNothingNow(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: 1/1h } }", "")
	spendAll := func() {
		t.Helper()
		x.passes(1, 2, "GET /", "X-User: a")
		for _, want := range []string{allowedCheck, deniedCheck} {
			x.direct(`"key":"a","limits":["1/1h"]`, want)
			x.inCode("login", "key=a", "1/1h", want)
		}
	}
	for range 2 {
		spendAll()
		x.order("PUT /v1/overrides", `{"key":"a","limits":["1/1w"]}`, "200 ")
		x.order("PUT /v1/reset", `{"key":"a"}`, "200 ")
		spendAll()
		x.order("DELETE /v1/overrides", `{"key":"a"}`, "200 ")
		spendAll()
		x.order("PUT /v1/reset", `{"key":"a"}`, "200 ")
		x.order("PUT /v1/overrides", `{"key":"a","limits":["1/1w"]}`, "200 ")
		spendAll()
		x.order("DELETE /v1/overrides", `{"key":"a"}`, "200 ")
	}
}

func TestATemporaryOverrideKeepsOthersOfTheOneBeneath(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: [1/1h, 2/1w] } }", "")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["3/1h","5/1d"],"keep_others":false}`, "200 ")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["9/1h"],"on_top":true}`, "400 ", "must expire")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["9/1h"],"for_ms":3600000}`, `"after":"9/1h, 5/1d"`)
	x.passes(5, 9, "GET /", "X-User: a")
	x.order("DELETE /v1/overrides", `{"key":"user=a","on_top":true}`, `"after":"3/1h, 5/1d"`)
	x.order("DELETE /v1/overrides", `{"key":"user=a","on_top":true}`, "400 ", "no such temporary")
}

func TestAChangeOfAGroupNamesItsExceptions(t *testing.T) {
	x := newSite(t, "rules: { all: { key: [ip], limits: 1/1h } }", "")
	x.order("PUT /v1/overrides", `{"key":"192.0.2.0","limits":["3/1h"],"despite_blocks":true}`, "200 ")
	x.order("PUT /v1/overrides", `{"key":"192.0.2.0/24","limits":["5/1h"]}`, "ip=192.0.2.0 keeps its override", "not overruled")
	x.order("PUT /v1/blocks", `{"key":"192.0.2.0/24"}`, "ip=192.0.2.0 is not blocked")
	x.order("PUT /v1/overrides", `{"key":"192.0.2.7","limits":["3/1h"],"despite_blocks":true}`, "exempts the key from the block of ip=192.0.2.0/24")
	x.order("PUT /v1/blocks", `{"key":"198.51.100.0/24"}`, "200 ", hasNoOtherNote)
}

func TestAnOverrideIsNotOverruledWhereItWouldChangeNothing(t *testing.T) {
	x := newSite(t, byUser+"rules: { rate: { limits: 1/1h }, slots: { limits: 2 concurrent max=1m } }", "")
	x.order("PUT /v1/overrides", `{"key":"user=a","rule":"slots","limits":["9 concurrent"]}`, "200 ")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["5/1h"]}`, "200 ", "not overruled")
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["5 concurrent"]}`, `"overruled":true`)
}

// hasNoOtherNote matches a response whose first note is the one that a single node without Data adds last.
const hasNoOtherNote = `"note":"this change ends when the node restarts`
