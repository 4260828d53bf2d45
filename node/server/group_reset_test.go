package server

import (
	"fmt"
	"testing"
)

// The report of the last minute has only 1,000 callers.
func TestAResetReachesEveryCallerOfAGroup(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: 1/1h, lockout: 1d } }", "")
	eachPassesOnce := func() {
		for i := 0; i < 1200 && !t.Failed(); i++ {
			x.passes(1, 2, "GET /", fmt.Sprint("X-User: corp-", i))
		}
	}
	eachPassesOnce()
	x.passes(1, 1, "GET /", "X-User: other")
	x.order("PUT /v1/reset", `{"key":"user=corp-*"}`, "200 ", `"callers":1200`)
	eachPassesOnce()
	x.passes(0, 1, "GET /", "X-User: other")
}

func TestCommandsNameARuleThatNeedsMoreOfTheKey(t *testing.T) {
	x := newSite(t, byUser+`rules:
  all: { limits: 5/1h }
  pair: { key: [user+ip], limits: 1/1h }
  others: { key: [user+ip], limits: 1/1h, when: { user: d } }`, "")
	x.passes(1, 2, "GET /", "X-User: c")
	const note = `rule \"pair\" still applies`
	x.order("PUT /v1/overrides", `{"key":"user=c","limits":["unlimited"]}`, "200 ", note, "not others")
	x.order("PUT /v1/reset", `{"key":"user=c"}`, "200 ", note)
	x.order("PUT /v1/reset", `{"key":"user=c","rule":"all"}`, "200 ", "not pair")
	x.explain("user=c", `"rule":"pair","key":"user+ip","needs":["ip"]`)
	x.explain("user=c,ip="+gatewayAddress, "not narrower")

	x.order("PUT /v1/reset", `{"key":"user=c,ip=*"}`, "200 ")
	x.passes(1, 2, "GET /", "X-User: c")
	x.order("PUT /v1/overrides", `{"key":"user=c,ip=*","limits":["unlimited"]}`, "200 ")
	x.passes(10, 10, "GET /", "X-User: c")
}
