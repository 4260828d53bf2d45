package server

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
)

func TestExplainShowsAPauseAndResetEndsIt(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: 3/1h } }", "")
	for _, key := range []string{"openai", "user=a"} {
		x.s.Check(&transport.Request{Checks: []transport.Check{transport.NewPause([]byte(key), time.Hour)}})
	}
	x.explain("openai", `"paused_key":"openai","paused_ms":`)
	x.order("GET /v1/explain?key=openai&limit=5/1h", "", `"spent":0`, `"paused":true`)
	x.order("PUT /v1/reset", `{"key":"openai"}`, "200 ", "the pause of openai has ended")
	x.explain("openai", "not paused")
	x.order("PUT /v1/reset", `{"key":"openai"}`, "not pause")

	x.passes(0, 2, "GET /", "X-User: a")
	x.passes(3, 4, "GET /", "X-User: b")
	x.explain("user=a", `"paused_ms":`, `"paused":true`)
	x.order("PUT /v1/reset", `{"key":"user=a"}`, "200 ", "the pause of user=a has ended")
	x.passes(3, 4, "GET /", "X-User: a")
}
